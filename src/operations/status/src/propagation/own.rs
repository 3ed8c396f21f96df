//! Which proxies of this replica run a revision.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::{Impact, NamedResource, PropagationStatus, ProxyName};
use model::Key;
use model::labels::Site;
use serde::{Deserialize, Serialize};
use store::{KindFilter, ReadPosition, Revision, State, Store};
use tokio::time::{Instant, timeout, timeout_at};

use super::awaited::Awaited;
use super::impact;
use crate::ask::PeerClient;
use crate::blocking::run_blocking;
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
    /// The revision, if there is one. Without it and `revisions`, the question is about the newest configuration.
    pub(super) revision: Option<u64>,
    /// The revisions, if there are several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) revisions: Vec<u64>,
    /// The resources that they wrote.
    pub(crate) resources: Vec<NamedResource>,
    /// The newest revision of the replica that asks. A replica with an older one is not done.
    pub(crate) newest: u64,
    /// Replaces the revisions if each replica counts its own.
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
    /// The offline proxies that may not have noticed yet that this replica is back.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) returning: BTreeSet<ProxyName>,
}

impl ReplicaPropagationQuestion {
    pub(super) fn new(store: &dyn Store, awaited: &Awaited) -> Self {
        let (keys, revisions) = awaited.resolve(store);
        let resources = keys.iter().map(NamedResource::from).collect();
        let mut question = Self { resources, newest: store.snapshot().revision().0, ..Self::default() };
        question.set_revisions(revisions);
        question
    }

    fn list_revisions(&self) -> BTreeSet<Revision> {
        self.revision.iter().chain(&self.revisions).copied().map(Revision).collect()
    }

    fn set_revisions(&mut self, revisions: BTreeSet<Revision>) {
        self.revisions = revisions.into_iter().map(|revision| revision.0).collect();
        self.revision = if self.revisions.len() == 1 { self.revisions.pop() } else { None };
    }

    /// Asks for the last step of the transitions that have followed a write of these resources. Returns whether there are any.
    pub(super) fn include_last_steps(&mut self, state: &State, keys: &[Key]) -> bool {
        let mut revisions = self.list_revisions();
        let Some(first) = revisions.first() else { return false };
        let steps = unsettled::list_last_steps(state, keys, *first);
        revisions.extend(steps.iter().map(|(revision, _)| revision));
        self.set_revisions(revisions);
        self.resources.extend(steps.iter().map(|(_, record)| NamedResource::from(record)));
        !steps.is_empty()
    }

    /// Answers when the proxies of this replica have answered, one has rejected something, or the wait is over.
    pub(crate) async fn answer(
        self,
        faults: &Arc<FaultCollector>,
        running: &Arc<dyn RunningControlPlane>,
    ) -> PropagationReport {
        let wait = Duration::from_millis(self.wait_ms).min(2 * WAIT_MAX);
        let deadline = Instant::now() + wait;
        let keys = Vec::from_iter(BTreeSet::from_iter(self.resources.iter().filter_map(NamedResource::key)));
        let caught_up = timeout(wait.max(CATCH_UP_MIN), self.list_own_revisions(&*faults.store, &keys)).await;
        let mut revisions = caught_up.as_ref().map_or_else(|_| self.list_revisions(), Clone::clone);
        let state = faults.store.snapshot();
        let awaits_status = keys.iter().any(|key| written::awaits_status(&state, key));
        if !revisions.is_empty() {
            revisions.extend(written::list_issuer_revisions(&state, &keys));
        }
        let revisions = Vec::from_iter(revisions);
        drop(state);
        if !wait.is_zero() {
            drop(timeout_at(deadline, running.settled(&revisions)).await);
        }
        let list_connected = || {
            let proxies = (self.with_impact || self.filter.is_some()).then(|| running.proxies(self.filter.as_ref()));
            proxies.iter().flatten().map(|it| ProxyName::new(&it.id.mesh, &it.id.name)).collect()
        };
        let (mut propagation, connected) = read_while_connected(list_connected, || running.propagation(&revisions));
        let reconnecting = running.list_reconnecting().iter().map(|id| ProxyName::new(&id.mesh, &id.name)).collect();
        propagation.folded &= caught_up.is_ok() && !awaits_status;
        if !self.with_impact {
            propagation.acknowledged_by.clear();
        }
        if let Some(filter) = &self.filter {
            propagation.pending.retain(|proxy| filter.has_proxy(&proxy.mesh, &proxy.name));
            propagation.rejected.retain(|proxy| filter.has_proxy(&proxy.mesh, &proxy.name));
        }
        let collector = Arc::clone(faults);
        let running = Arc::clone(running);
        let impact = match self.filter {
            Some(filter) => {
                run_blocking(move || impact::measure_proxies(&collector, &*running, &filter, &connected)).await
            }
            None if self.with_impact => {
                run_blocking(move || impact::measure(&collector, &*running, &keys, &connected)).await
            }
            None => Impact::default(),
        };
        let returning = impact::list_returning(&faults.store.snapshot(), &impact.offline, faults.started, clock::now());
        PropagationReport { propagation, impact, reconnecting, returning }
    }

    /// Waits until this replica has the writes, and returns their revisions here; none for the newest configuration.
    async fn list_own_revisions(&self, store: &dyn Store, keys: &[Key]) -> BTreeSet<Revision> {
        let Some(position) = &self.position else {
            let revisions = self.list_revisions();
            until_revision(store, revisions.last().copied().unwrap_or(Revision(self.newest))).await;
            return revisions;
        };
        store.reach(position).await;
        let revisions = written::list_last_revisions(&store.snapshot(), keys);
        // The newest configuration also has a deletion that this replica does not remember.
        if revisions.len() == keys.len() { revisions.into_iter().collect() } else { BTreeSet::new() }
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
