//! Delays changes while the former resources of an Envoy fill its memory.
//!
//! Envoy keeps a replaced or removed listener until it is drained, and removed clusters until the listeners have changed. So whoever keeps
//! changing his services can exhaust a proxy, although each configuration fits. Only listeners and clusters of services wait. Permissions,
//! certificates and endpoints never do, nor the first few changes of each namespace and zone.

mod small_changes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::{Kri, registry};

use self::small_changes::SmallChanges;
use super::ResourceType::{self, Cluster, Endpoint, Listener, Secret};
use super::{ProxyConfig, TypeConfig, VersionedResource, closed_listener};
use crate::encode::listener_address;
use crate::names::{ENVOY_ADMIN, PASSTHROUGH_INBOUND, has_permissions};
use crate::session::DeltaResponse;
use crate::view::ViewSettings;

/// The default drain time of `kuma-dp`, and some time for Envoy to apply a change.
const DRAIN_TIME: Duration = Duration::from_secs(35);
/// What begins to drain within this time is one entry.
const TIME_STEP: Duration = Duration::from_secs(1);

/// This part of the memory may always drain.
const DRAINING_PART: usize = 16;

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
    small_changes: SmallChanges,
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
            small_changes: SmallChanges::default(),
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
        if !self.is_waiting && [Cluster, Listener].into_iter().all(|ty| wanted.of(ty).is_same(self.offered.of(ty))) {
            (self.revision, self.offered) = (revision, Arc::clone(&wanted));
            return (revision, wanted);
        }
        self.draining.retain(|(end, _)| *end > now);
        let part = if self.has_room_for(&wanted) {
            self.small_changes = SmallChanges::default();
            None
        } else {
            Some(self.without_large_changes(&wanted, settings))
        };
        let part = part.filter(|part| [Cluster, Listener].into_iter().any(|ty| part.of(ty) != wanted.of(ty)));
        self.is_waiting = part.is_some();
        let former = std::mem::replace(&mut self.offered, part.map_or(wanted, Arc::new));
        // During a wait nothing takes the place of what is removed, so that does not prolong it.
        if !self.is_waiting {
            self.revision = revision;
            self.count(removed_bytes(&former, &self.offered), now);
        }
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
        let both = self.offered.types.iter().chain(&wanted.types).map(TypeConfig::envoy_bytes);
        excess == 0 || excess <= self.memory.saturating_sub(both.sum()) / 2
    }

    /// Only wanted clusters stay, so their endpoints fit. But no address loses its listener: the passthrough would get its calls.
    fn without_large_changes(&mut self, wanted: &ProxyConfig, settings: &ViewSettings) -> ProxyConfig {
        let former = &self.offered;
        let small = self.small_changes.take(former, wanted, settings, self.memory);
        let is_due = |e: &VersionedResource| {
            !may_wait(e.resource.ty, &e.resource.name) || small.contains(&(e.resource.ty, &e.resource.name))
        };
        let cluster = |e| if is_due(e) { Some(e) } else { former.get(Cluster, &e.resource.name) };
        let clusters: TypeConfig = wanted.of(Cluster).iter().filter_map(cluster).cloned().collect();
        let endpoints = clusters.iter().filter_map(|e| wanted.get(Endpoint, &e.resource.name)).cloned().collect();

        let successors: BTreeMap<_, _> =
            wanted.of(Listener).iter().map(|e| (listener_address(&e.resource.body), e)).collect();
        let owner = |e: &VersionedResource| service(&e.resource.name).map(|kri| settings.owner_of(&kri));
        let kept = |e: &VersionedResource| match successors.get(listener_address(&e.resource.body)) {
            Some(successor) if is_due(successor) => None,
            Some(successor) if owner(successor) != owner(e) => closed_listener(e),
            Some(_) | None => Some(e.clone()),
        };
        let kept = former.of(Listener).iter().filter(|e| may_wait(Listener, &e.resource.name)).filter_map(kept);
        let listeners = kept.chain(wanted.of(Listener).iter().filter(|e| is_due(e)).cloned()).collect();

        let secrets = former.of(Secret).iter().chain(wanted.of(Secret).iter()).cloned().collect();
        let types = [(Cluster, clusters), (Endpoint, endpoints), (Listener, listeners), (Secret, secrets)];
        ProxyConfig::new(types, wanted.faults.clone())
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
