//! Which proxies of this replica run a revision.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::{Impact, NamedResource, PropagationStatus, ProxyName};
use model::Key;
use model::labels::Site;
use rbac::MeshFilter;
use serde::{Deserialize, Serialize};
use store::{KindFilter, ReadPosition, Revision, State, Store};
use tokio::time::{Instant, timeout, timeout_at};

use super::impact;
use crate::ask::PeerClient;
use crate::components::running::RunningControlPlane;
use crate::faults::own::FaultCollector;
use crate::propagation::unsettled;
use crate::questions::filter::StatusFilter;
use crate::questions::question::Question;
use crate::written;

/// The longest wait for proxies that a client can ask for.
pub const WAIT_MAX: Duration = Duration::from_secs(25);

/// The pause before a replica or zone that did not answer is asked again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// How long a replica waits at least for changes that the asking one already has.
const CATCH_UP_MIN: Duration = Duration::from_millis(500);

/// A write of more resources counts as one of all resources.
const RESOURCES_MAX: usize = 256;

/// The change that a client waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The newest configuration.
    Newest,
    /// The write with this revision.
    Revision(Revision),
    /// The last change of a resource, with its revision.
    Resource(Key, Revision),
}

impl Awaited {
    /// The last change of a resource that can affect proxies.
    pub fn last_change(state: &State, key: Key) -> Self {
        let revision = written::last_change(state, &key, state.revision()).map_or(state.revision(), |(at, _)| at);
        Self::Resource(key, revision)
    }

    /// Whether it has written in other meshes than these. A report without their proxies would read as success.
    pub fn reaches_beyond(&self, state: &State, meshes: &MeshFilter) -> bool {
        let is_hidden = |key: &Key| {
            let mesh = if key.kind == model::registry::MESH { &key.name } else { &key.mesh };
            !mesh.is_empty() && !meshes.contains(mesh)
        };
        match self {
            Self::Newest => false,
            Self::Resource(key, _) => is_hidden(key),
            Self::Revision(revision) => {
                *meshes != MeshFilter::All && written::keys(state, *revision).iter().any(is_hidden)
            }
        }
    }

    pub(crate) fn revision(&self) -> Option<Revision> {
        match self {
            Self::Newest => None,
            Self::Revision(revision) | Self::Resource(_, revision) => Some(*revision),
        }
    }

    /// The written resources, and the revision that proxies must acknowledge for them. No resources stand for all.
    pub(crate) fn resolve(&self, store: &dyn Store) -> (Vec<Key>, Option<Revision>) {
        match self {
            Self::Newest => (Vec::new(), None),
            Self::Resource(key, revision) => (vec![key.clone()], Some(*revision)),
            Self::Revision(revision) => {
                let state = store.snapshot();
                let keys = written::keys(&state, *revision);
                let changed_at = match &keys[..] {
                    // The revision may be that of another replica, which means nothing here.
                    [] if store.epoch().is_some() => None,
                    [key] => Some(written::last_change(&state, key, *revision).map_or(*revision, |(at, _)| at)),
                    _ => Some(*revision),
                };
                (if keys.len() <= RESOURCES_MAX { keys } else { Vec::new() }, changed_at)
            }
        }
    }
}

/// Finds out which proxies run a revision: on this replica, on the others, and in the zones.
#[derive(Clone)]
pub struct PropagationCollector {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) peers: PeerClient,
    pub(crate) faults: Arc<FaultCollector>,
}

/// Asks a replica which of its proxies run a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ReplicaPropagationQuestion {
    /// The revision; `None` means the newest configuration.
    pub(crate) revision: Option<u64>,
    /// The resources that it wrote.
    pub(crate) resources: Vec<NamedResource>,
    /// The newest revision of the replica that asks. A replica with an older one is not done.
    pub(crate) newest: u64,
    /// Replaces both revisions if each replica counts its own.
    pub(crate) position: Option<ReadPosition>,
    /// How long to wait for proxies, in milliseconds.
    pub(crate) wait_ms: u64,
    /// Whether to report the [`Impact`], which visits the whole mesh, and the names of all proxies.
    pub(crate) with_impact: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) filter: Option<StatusFilter>,
}

impl Question for ReplicaPropagationQuestion {
    type Answer = PropagationReport;
    const NAME: &'static str = "propagation";
    const TIMEOUT: Duration = Duration::from_secs(2);

    fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }
}

/// The answer of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PropagationReport {
    pub(crate) propagation: PropagationStatus,
    pub(crate) impact: Impact,
    /// The proxies that have just left this replica.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) reconnecting: BTreeSet<ProxyName>,
}

impl ReplicaPropagationQuestion {
    pub(super) fn new(store: &dyn Store, awaited: &Awaited) -> Self {
        let (keys, revision) = awaited.resolve(store);
        Self {
            revision: revision.map(|revision| revision.0),
            resources: keys.iter().map(NamedResource::from).collect(),
            newest: store.snapshot().revision().0,
            ..Self::default()
        }
    }

    /// Asks for the last step of the transitions that have followed a write of these resources. Returns whether there are any.
    pub(super) fn include_last_steps(&mut self, state: &State, keys: &[Key]) -> bool {
        let steps = unsettled::list_last_steps(state, keys, Revision(self.revision.unwrap_or(u64::MAX)));
        self.revision = steps.last().map(|(revision, _)| revision.0).or(self.revision);
        self.resources.extend(steps.iter().map(|(_, record)| NamedResource::from(record)));
        !steps.is_empty()
    }

    /// Answers when the proxies of this replica have answered, one has rejected something, or the wait is over.
    pub(crate) async fn answer(self, faults: &FaultCollector, running: &dyn RunningControlPlane) -> PropagationReport {
        let wait = Duration::from_millis(self.wait_ms).min(2 * WAIT_MAX);
        let deadline = Instant::now() + wait;
        let keys: Vec<_> = self.resources.iter().filter_map(NamedResource::key).collect();
        let caught_up = timeout(wait.max(CATCH_UP_MIN), self.own_revision(&*faults.store, &keys)).await;
        let revision = caught_up.as_ref().map_or(self.revision.map(Revision), |revision| *revision);
        let state = faults.store.snapshot();
        let awaits_status = keys.iter().any(|key| written::awaits_status(&state, key));
        let revision = revision.map(|revision| written::include_issuer_keys(&state, &keys, revision));
        drop(state);
        if !wait.is_zero() {
            drop(timeout_at(deadline, running.settled(revision)).await);
        }
        let list_connected = || {
            let proxies = (self.with_impact || self.filter.is_some()).then(|| running.proxies(self.filter.as_ref()));
            proxies.iter().flatten().map(|it| ProxyName::new(&it.id.mesh, &it.id.name)).collect()
        };
        let (mut propagation, connected) = read_while_connected(list_connected, || running.propagation(revision));
        let reconnecting = running.list_reconnecting().iter().map(|id| ProxyName::new(&id.mesh, &id.name)).collect();
        propagation.folded &= caught_up.is_ok() && !awaits_status;
        if !self.with_impact {
            propagation.acknowledged_by.clear();
        }
        let impact = if let Some(filter) = &self.filter {
            propagation.pending.retain(|proxy| filter.has_proxy(&proxy.mesh, &proxy.name));
            propagation.rejected.retain(|proxy| filter.has_proxy(&proxy.mesh, &proxy.name));
            impact::measure_proxies(faults, running, filter, &connected)
        } else if self.with_impact {
            impact::measure(faults, running, &keys, &connected)
        } else {
            Impact::default()
        };
        PropagationReport { propagation, impact, reconnecting }
    }

    /// Waits until this replica has the write, and returns its revision here.
    async fn own_revision(&self, store: &dyn Store, keys: &[Key]) -> Option<Revision> {
        let Some(position) = &self.position else {
            until_revision(store, Revision(self.revision.unwrap_or(self.newest))).await;
            return self.revision.map(Revision);
        };
        store.reach(position).await;
        // Several resources arrive here in several revisions. The newest configuration has them all.
        let ([key], state) = (keys, store.snapshot()) else { return None };
        written::last_change(&state, key, state.revision()).map(|(revision, _)| revision)
    }
}

/// The result of `read`, and the proxies that were connected both before and after it. Another one would count as online
/// without being pending, which reads as success.
fn read_while_connected<T>(
    list: impl Fn() -> BTreeSet<ProxyName>,
    read: impl FnOnce() -> T,
) -> (T, BTreeSet<ProxyName>) {
    let mut connected = list();
    let result = read();
    let after = list();
    connected.retain(|proxy| after.contains(proxy));
    (result, connected)
}

/// Waits until the store has applied a revision; forever if it has stopped.
pub(super) async fn until_revision(store: &dyn Store, revision: Revision) {
    let mut changes = store.watch(None, KindFilter::All);
    while store.snapshot().revision() < revision {
        if changes.next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_proxy_that_connects_or_leaves_during_a_report_is_not_online() {
        let names = Cell::new(["stays", "leaves"]);
        let list = || names.get().map(|name| ProxyName::new("default", name)).into();
        let ((), connected) = read_while_connected(list, || names.set(["stays", "connects"]));
        assert_eq!(connected, [ProxyName::new("default", "stays")].into());
    }
}
