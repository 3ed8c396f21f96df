//! The changes that a proxy gets although much drains. Each owner has a share, so one who changes much delays mostly himself.

use std::collections::BTreeMap;
use std::time::Instant;

use super::DRAIN_TIME;
use super::changes::{Change, Owner};
use super::partial::Postponed;
use crate::proxy_config::ClosedAddresses;
use crate::proxy_config::ResourceType::{Cluster, Endpoint};

/// All owners together may use this part of the memory for each [`Purpose`].
const TOTAL_PART: usize = 32;
/// The same for one owner: about 20 ports or 200 endpoints in a sidecar of 512 MiB.
const OWNER_PART: usize = 128;
/// The two listeners of the passthrough without closed addresses.
const PASSTHROUGH_BYTES: usize = 100 << 10;

/// Each has its own share: a policy that changes all listeners of an owner must not keep his new ports waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    NewPorts,
    Endpoints,
    Other,
}

/// The bytes that were used during one drain time.
#[derive(Debug, Default)]
pub(super) struct Shares {
    memory: usize,
    by_owner: BTreeMap<(Purpose, Owner), usize>,
    total: BTreeMap<Purpose, usize>,
    renewed_at: Option<Instant>,
    next_passthrough: Option<Instant>,
}

impl Shares {
    /// For a proxy with so many bytes of memory.
    pub(super) fn new(memory: usize) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Counts the changes that fit, the smallest first, and returns the others. The ports of a service change together, because
    /// they can swap their numbers. A cluster without a listener comes alone: a route of another service may need it.
    pub(super) fn take<'a>(&mut self, changes: Vec<Change<'a>>, now: Instant) -> Postponed<'a> {
        if self.renewed_at.is_none_or(|at| at + DRAIN_TIME <= now) {
            (self.renewed_at, self.by_owner, self.total) = (Some(now), BTreeMap::new(), BTreeMap::new());
        }
        let mut services = BTreeMap::<_, Vec<_>>::new();
        for change in changes {
            let service = change.service.clone().filter(|_| change.types != [Cluster]);
            let key = (change.owner.clone(), service.ok_or(change.name), change.types == [Endpoint]);
            services.entry(key).or_default().push(change);
        }
        let bytes = |ports: &[Change<'_>]| ports.iter().map(|port| port.bytes.max(port.former_bytes)).sum::<usize>();
        let mut services: Vec<_> = services.into_iter().collect();
        services.sort_by_cached_key(|(_, ports)| bytes(ports));

        let mut postponed = Postponed::default();
        for ((owner, _, are_endpoints), ports) in services {
            let is_open = ports.iter().any(|port| port.is_open);
            let purpose = match (are_endpoints, is_open) {
                (true, _) => Purpose::Endpoints,
                (false, true) => Purpose::NewPorts,
                (false, false) => Purpose::Other,
            };
            if !self.try_use(purpose, &owner, bytes(&ports)) {
                ports.into_iter().for_each(|port| postponed.add(port));
            }
        }
        postponed
    }

    /// Counts a new version of the passthrough. It is one listener for all owners, so its size decides when the next one may come.
    ///
    /// # Errors
    /// That time, if it is too early.
    pub(super) fn change_passthrough(&mut self, closed: &ClosedAddresses, now: Instant) -> Result<(), Instant> {
        if let Some(at) = self.next_passthrough.filter(|at| now < *at) {
            return Err(at);
        }
        let versions = self.memory / TOTAL_PART / (PASSTHROUGH_BYTES + closed.envoy_bytes());
        self.next_passthrough = Some(now + DRAIN_TIME / u32::try_from(versions).unwrap_or(u32::MAX).max(1));
        Ok(())
    }

    fn try_use(&mut self, purpose: Purpose, owner: &Owner, bytes: usize) -> bool {
        let own = self.by_owner.entry((purpose, owner.clone())).or_default();
        let total = self.total.entry(purpose).or_default();
        let fits = *own + bytes <= self.memory / OWNER_PART && *total + bytes <= self.memory / TOTAL_PART;
        if fits {
            *own += bytes;
            *total += bytes;
        }
        fits
    }
}
