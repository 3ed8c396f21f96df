//! Delays changes while the former resources of an Envoy fill its memory.
//!
//! Envoy keeps a replaced or removed listener until it is drained, and removed clusters until the listeners have changed. So whoever keeps
//! changing his services can exhaust a proxy, although each configuration fits. Only listeners and clusters of services wait. Permissions,
//! certificates and endpoints never do, nor the first few changes of each namespace and zone.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::{Kri, registry};

use super::ResourceType::{self, Cluster, Endpoint, Listener, Secret};
use super::{ProxyConfig, TypeConfig, VersionedResource};
use crate::encode::listener_address;
use crate::names::{ENVOY_ADMIN, PASSTHROUGH_INBOUND, PASSTHROUGH_OUTBOUND, has_permissions};
use crate::session::DeltaResponse;
use crate::view::{Namespace, ViewSettings};

/// The default drain time of `kuma-dp`, and some time for Envoy to apply a change.
const DRAIN_TIME: Duration = Duration::from_secs(35);
/// What begins to drain within this time is one entry.
const TIME_STEP: Duration = Duration::from_secs(1);

/// This part of the memory may always drain.
const DRAINING_PART: usize = 16;
/// While changes wait, all owners together may still change this part. It is smaller, so that the wait ends.
const SMALL_CHANGES_PART: usize = 32;
/// The same for one owner: about 20 ports in a sidecar of 512 MiB.
const OWNER_PART: usize = 128;

/// Who can change a resource.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Owner {
    OfService(Namespace),
    /// The listener of this name lists the services of all, as that of a zone ingress does.
    Everybody(Arc<str>),
}

/// Decides which configuration one proxy is offered. All sizes are in bytes.
#[derive(Debug)]
pub struct DrainLimit {
    memory: usize,
    /// When former resources are gone, and their size.
    draining: VecDeque<(Instant, usize)>,
    offered: Arc<ProxyConfig>,
    /// The revision of the last configuration that was offered as a whole.
    revision: u64,
    /// The listeners at the time of the last response with listeners.
    sent_listeners: TypeConfig,
    /// What each owner has changed since the wait began.
    small_changes: BTreeMap<Owner, usize>,
    is_waiting: bool,
}

impl DrainLimit {
    /// For a proxy with so much memory.
    pub fn new(memory: usize) -> Self {
        Self {
            memory,
            draining: VecDeque::new(),
            offered: Arc::default(),
            revision: 0,
            sent_listeners: TypeConfig::default(),
            small_changes: BTreeMap::new(),
            is_waiting: false,
        }
    }

    /// The revision and configuration to offer: the wanted ones, or what need not wait of it, with a former revision.
    pub fn next(
        &mut self,
        revision: u64,
        wanted: Arc<ProxyConfig>,
        settings: &ViewSettings,
        now: Instant,
    ) -> (u64, Arc<ProxyConfig>) {
        self.draining.retain(|(end, _)| *end > now);
        let part = if self.has_room_for(&wanted) {
            self.small_changes.clear();
            None
        } else {
            Some(self.without_large_changes(&wanted, settings))
        };
        let part = part.filter(|part| [Cluster, Listener].into_iter().any(|ty| part.of(ty) != wanted.of(ty)));
        self.is_waiting = part.is_some();
        if !self.is_waiting {
            self.revision = revision;
        }
        let former = std::mem::replace(&mut self.offered, part.map_or(wanted, Arc::new));
        self.count(removed_bytes(&former, &self.offered), now);
        (self.revision, Arc::clone(&self.offered))
    }

    /// When to call [`Self::next`] again, if changes wait.
    pub fn retry_at(&self) -> Option<Instant> {
        self.draining.front().filter(|_| self.is_waiting).map(|(end, _)| *end)
    }

    /// Counts the listeners that a response replaces. Versions that were offered and never sent take no memory.
    pub fn sent(&mut self, response: &DeltaResponse, now: Instant) {
        if response.ty == Listener {
            let former = std::mem::replace(&mut self.sent_listeners, self.offered.of(Listener).clone());
            let names =
                response.upserts.iter().map(|entry| &entry.resource.name).filter(|name| may_wait(Listener, name));
            self.count(size(names.filter_map(|name| former.get(name))), now);
        }
    }

    fn count(&mut self, bytes: usize, now: Instant) {
        match self.draining.back_mut() {
            _ if bytes == 0 => {}
            Some((end, sum)) if now + DRAIN_TIME < *end + TIME_STEP => *sum += bytes,
            _ => self.draining.push_back((now + DRAIN_TIME, bytes)),
        }
    }

    /// During a change Envoy can have both configurations. Half of the rest is left for connections.
    fn has_room_for(&self, wanted: &ProxyConfig) -> bool {
        let draining: usize = self.draining.iter().map(|(_, bytes)| bytes).sum();
        let excess = draining.saturating_sub(self.memory / DRAINING_PART);
        excess == 0 || excess <= self.memory.saturating_sub(size(self.offered.iter().chain(wanted.iter()))) / 2
    }

    /// Nothing that may wait is removed: that would free no memory yet, and the passthrough would get its calls.
    fn without_large_changes(&mut self, wanted: &ProxyConfig, settings: &ViewSettings) -> ProxyConfig {
        let small = self.take_small_changes(wanted, settings);
        let former = &self.offered;
        let address = |listener: &VersionedResource| listener_address(&listener.resource.body).to_vec();
        let holders: BTreeMap<_, _> = wanted.of(Listener).iter().map(|e| (address(e), &e.resource.name)).collect();
        // A listener must not take the calls of a service that has its address now.
        let keeps_address = |e: &&VersionedResource| {
            e.resource.ty != Listener || holders.get(&address(e)).is_none_or(|name| **name == e.resource.name)
        };
        let [clusters, listeners] = [Cluster, Listener].map(|ty| {
            let kept = former.of(ty).iter().filter(|e| may_wait(ty, &e.resource.name)).filter(keeps_address);
            let urgent = wanted.of(ty).iter().filter(|e| !may_wait(ty, &e.resource.name));
            kept.chain(urgent)
                .chain(small.iter().copied().filter(|e| e.resource.ty == ty))
                .cloned()
                .collect::<TypeConfig>()
        });
        let newest = |name| wanted.get(Endpoint, name).or_else(|| former.get(Endpoint, name));
        let endpoints = clusters.iter().filter_map(|cluster| newest(&cluster.resource.name)).cloned().collect();
        let secrets = former.of(Secret).iter().chain(wanted.of(Secret).iter()).cloned().collect();
        let types = [(Cluster, clusters), (Endpoint, endpoints), (Listener, listeners), (Secret, secrets)];
        ProxyConfig::new(types, wanted.faults.clone())
    }

    /// The new versions of those owners who change little. They are counted for them.
    fn take_small_changes<'a>(
        &mut self,
        wanted: &'a ProxyConfig,
        settings: &ViewSettings,
    ) -> Vec<&'a VersionedResource> {
        let mut by_owner: BTreeMap<Owner, (usize, Vec<_>)> = BTreeMap::new();
        for ty in [Cluster, Listener] {
            let changed = wanted.of(ty).differences(self.offered.of(ty)).into_iter();
            // The passthrough closes the addresses that have no listener, so it changes only together with all of them.
            for name in changed.filter(|name| may_wait(ty, name) && !name.starts_with(PASSTHROUGH_OUTBOUND)) {
                let Some(new) = wanted.get(ty, name) else { continue };
                let of_service = service(name).map(|kri| Owner::OfService(settings.owner_of(&kri)));
                let (bytes, entries) =
                    by_owner.entry(of_service.unwrap_or_else(|| Owner::Everybody(Arc::clone(name)))).or_default();
                let endpoints = wanted.get(Endpoint, name).filter(|_| ty == Cluster);
                *bytes += size(endpoints.into_iter().chain([new])).max(size(self.offered.get(ty, name)));
                entries.push(new);
            }
        }
        let mut left = self.memory / SMALL_CHANGES_PART - self.small_changes.values().sum::<usize>();
        let mut small = Vec::new();
        for (owner, (bytes, entries)) in by_owner {
            let used = self.small_changes.get(&owner).unwrap_or(&0) + bytes;
            if bytes <= left && used <= self.memory / OWNER_PART {
                self.small_changes.insert(owner, used);
                left -= bytes;
                small.extend(entries);
            }
        }
        small
    }
}

/// The service in the name of a listener or a cluster.
fn service(name: &str) -> Option<Kri> {
    Kri::parse(name).filter(|kri| [registry::MESH_SERVICE, registry::MESH_MULTI_ZONE_SERVICE].contains(&kri.kind))
}

/// Whether changes of a listener or a cluster may wait. Those that decide who can call the proxy may not.
fn may_wait(ty: ResourceType, name: &str) -> bool {
    if ty == Listener {
        !has_permissions(name) && !name.starts_with(PASSTHROUGH_INBOUND) && name != ENVOY_ADMIN
    } else {
        service(name).is_some()
    }
}

fn size<'a>(entries: impl IntoIterator<Item = &'a VersionedResource>) -> usize {
    entries.into_iter().map(|entry| entry.resource.envoy_bytes).sum()
}

/// The size of the listeners and clusters that `next` lacks, with their endpoints.
fn removed_bytes(former: &ProxyConfig, next: &ProxyConfig) -> usize {
    let removed = |ty| {
        let mut of_next = next.of(ty).get_in_order();
        former.of(ty).listed_differently(next.of(ty)).into_iter().filter(move |name| of_next(name).is_none())
    };
    let clusters = removed(Cluster).flat_map(|name| [Cluster, Endpoint].map(|ty| former.get(ty, name)));
    size(clusters.chain(removed(Listener).map(|name| former.get(Listener, name))).flatten())
}
