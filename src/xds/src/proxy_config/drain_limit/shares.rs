//! The changes that a proxy gets although much drains. Each owner has a share, so one who changes much delays mostly himself.

use std::collections::BTreeMap;
use std::time::Instant;

use super::DRAIN_TIME;
use super::changes::{Change, Owner};
use super::partial::Postponed;
use crate::encode::envoy_size::LISTENER_BYTES;
use crate::proxy_config::ResourceType::Endpoint;

/// All owners together may use this part of the memory for each [`Purpose`].
const TOTAL_PART: usize = 32;
/// The same for one owner: about 20 ports, 100 closed ones or 200 endpoints in a sidecar of 512 MiB.
const OWNER_PART: usize = 128;

/// Each has its own share: a policy that changes all listeners of an owner must not keep his new ports waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    NewPorts,
    /// Listeners that close the calls to further new ports, which would take the passthrough without mTLS.
    ClosedPorts,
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
}

impl Shares {
    /// For a proxy with so many bytes of memory.
    pub(super) fn new(memory: usize) -> Self {
        Self { memory, ..Self::default() }
    }

    /// Counts the changes that fit, the smallest first, and returns the others. The ports of a service change together, because
    /// they can swap their numbers.
    pub(super) fn take<'a>(&mut self, changes: Vec<Change<'a>>, now: Instant) -> Postponed<'a> {
        if self.renewed_at.is_none_or(|at| at + DRAIN_TIME <= now) {
            *self = Self { renewed_at: Some(now), ..Self::new(self.memory) };
        }
        let mut services = BTreeMap::<_, Vec<_>>::new();
        for change in changes {
            let key = (change.owner.clone(), change.service.clone().ok_or(change.name), change.types == [Endpoint]);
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
            if self.try_use(purpose, &owner, bytes(&ports)) {
                continue;
            }
            ports.iter().for_each(|port| postponed.add(port));
            let closed_bytes = ports.iter().filter(|port| port.at_new_address.is_some()).count() * LISTENER_BYTES;
            if is_open && self.try_use(Purpose::ClosedPorts, &owner, closed_bytes) {
                ports.iter().for_each(|port| postponed.close_meanwhile(port));
            }
        }
        postponed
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
