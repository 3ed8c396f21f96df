//! Runs the controllers on the leader: at the start of a term, after changes that affect them, and at
//! their deadlines.

mod commit;
pub(crate) mod forecast;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{
    CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, HOSTNAME_GENERATOR, MESH, MESH_ACCESS_LOG,
    MESH_EXTERNAL_SERVICE, MESH_IDENTITY, MESH_METRIC, MESH_MULTI_ZONE_SERVICE, MESH_OPEN_TELEMETRY_BACKEND,
    MESH_ROLLOUT, MESH_SERVICE, MESH_SUSPENSION, MESH_TLS, MESH_TRACE, MESH_TRUST, MESH_ZONE_ADDRESS, SECRET, WORKLOAD,
    ZONE,
};
use model::transition::Transition;
use model::{Change, Key, Kind};
use store::{CommitError, Event, KindFilter, MonotonicClock, ReconnectPeriod, Revision, State, Store, Txn, Watch};
use tokio::time::Instant;

use self::commit::RefusedResources;
use self::forecast::IndexCache;
use super::index::Index;
use super::index::work_set::WorkSet;
use super::pass::Pass;
use super::reconcile::{ReconcileState, reconcile_all};
use super::settings::ControllerSettings;

/// The kinds that controllers read.
const KINDS: &[Kind] = &[
    DATAPLANE,
    DATAPLANE_INSIGHT,
    GLOBAL_SECRET,
    HOSTNAME_GENERATOR,
    MESH,
    MESH_ACCESS_LOG,
    MESH_EXTERNAL_SERVICE,
    MESH_IDENTITY,
    MESH_METRIC,
    MESH_MULTI_ZONE_SERVICE,
    MESH_OPEN_TELEMETRY_BACKEND,
    MESH_ROLLOUT,
    MESH_SERVICE,
    MESH_SUSPENSION,
    MESH_TLS,
    MESH_TRACE,
    MESH_TRUST,
    MESH_ZONE_ADDRESS,
    SECRET,
    WORKLOAD,
    ZONE,
];

/// Delay before a retry when there was no leader to commit the changes.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The pause after a pass that has computed for so long. During a burst of changes, passes would otherwise follow each other and
/// write the status of the same services again and again, with CPU time that the API and the proxies need.
fn pause_after(computed: Duration, indexed: &IndexedState) -> Option<Duration> {
    const SHORT_PASS: Duration = Duration::from_millis(2);
    const PAUSE_MAX: Duration = Duration::from_millis(50);
    /// While so many proxies come or go for each pass, the controllers take a tenth of a core.
    const STORM_LEN: usize = 64;
    const STORM_PAUSE_MAX: Duration = Duration::from_secs(2);
    if !indexed.work_set.is_everything && indexed.work_set.came.len() + indexed.work_set.presences.len() >= STORM_LEN {
        return Some((9 * computed).min(STORM_PAUSE_MAX));
    }
    (computed > SHORT_PASS).then(|| (3 * computed).min(PAUSE_MAX))
}

/// Runs the controllers during one term of the leader. Returns when the store stops.
pub async fn run(store: Arc<dyn Store>, settings: ControllerSettings, cache: IndexCache, term: u64) {
    Leader { cache, ..Leader::new(store, settings, term) }.run().await;
}

/// The controllers during one term.
struct Leader {
    store: Arc<dyn Store>,
    settings: ControllerSettings,
    term: u64,
    clock: MonotonicClock,
    clock_jumps: tokio::sync::watch::Receiver<()>,
    reconcile_state: ReconcileState,
    /// The indexed state; `None` before the first pass.
    indexed: Option<IndexedState>,
    cache: IndexCache,
    refused: RefusedResources,
}

/// An indexed revision, and the pending work.
#[derive(Clone)]
pub(crate) struct IndexedState {
    pub(crate) revision: Revision,
    pub(crate) index: Index,
    pub(crate) work_set: WorkSet,
}

impl IndexedState {
    /// Indexes a whole state.
    pub(crate) fn anew(state: &State, settings: &ControllerSettings) -> Self {
        let mut work_set = WorkSet { is_everything: true, ..WorkSet::default() };
        let index = Index::from_state(state, settings, &mut work_set);
        Self { revision: state.revision(), index, work_set }
    }

    /// Applies the changes up to `state`. Everything is indexed again when a Mesh or a HostnameGenerator
    /// changed, or when the changes are no longer available.
    pub(crate) fn follow(self, state: &State, settings: &ControllerSettings) -> Self {
        let Some(batches) = state.since(self.revision) else { return Self::anew(state, settings) };
        let Self { mut index, mut work_set, .. } = self;
        for change in batches.flat_map(|batch| &batch.changes) {
            if change.key.kind == HOSTNAME_GENERATOR || change.key.kind == MESH {
                return Self::anew(state, settings);
            }
            index.follow(change, state, &mut work_set);
        }
        Self { revision: state.revision(), index, work_set }
    }

    /// Adds the work for a resource, as if it had been deleted and created again.
    fn repeat(&mut self, key: &Key, state: &State) {
        let Some(resource) = state.get(key) else { return };
        for (before, after) in [(Some(resource), None), (None, Some(resource))] {
            let change = Change { key: key.clone(), before: before.cloned(), after: after.cloned() };
            self.index.follow(&change, state, &mut self.work_set);
        }
    }
}

/// Whether a change can affect the controllers.
fn concerns(change: &Change) -> bool {
    KINDS.contains(&change.key.kind) && !keeps_connection_state(change)
        || change.key == ReconnectPeriod::key()
        || Transition::find_any_mesh(&change.key).is_some()
}

/// Whether an insight changed although the proxy neither connected nor disconnected.
fn keeps_connection_state(change: &Change) -> bool {
    let online = |resource: &Option<Arc<model::Resource>>| {
        resource.as_ref().and_then(|r| r.spec::<DataplaneInsight>()).is_some_and(DataplaneInsight::is_online)
    };
    change.key.kind == DATAPLANE_INSIGHT && online(&change.before) == online(&change.after)
}

/// Why a pass runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PassReason {
    /// It does not run.
    No,
    /// Resources changed.
    Changed,
    /// A deadline passed: also check for expired resources.
    Timed,
}

impl PassReason {
    fn changed(self) -> Self {
        if self == Self::Timed { self } else { Self::Changed }
    }
}

impl Leader {
    fn new(store: Arc<dyn Store>, settings: ControllerSettings, term: u64) -> Self {
        let (clock, reconcile_state, cache, refused) = Default::default();
        let clock_jumps = background::watch_clock_jumps();
        Self { store, settings, term, clock, clock_jumps, reconcile_state, indexed: None, cache, refused }
    }

    async fn run(mut self) {
        let mut watch = self.store.watch(None, KindFilter::Only([KINDS, &[CONFIG]].concat()));
        let mut due = PassReason::Timed;
        let mut deadline: Option<Timestamp> = None;
        loop {
            if due != PassReason::No {
                // Passes that follow each other without a pause must not keep back what is due.
                if deadline.is_some_and(|at| at <= self.clock.now()) {
                    due = PassReason::Timed;
                }
                let (outcome, next) = self.pass(due == PassReason::Timed).await;
                // Only a timed pass knows all deadlines.
                let known = deadline.filter(|_| due != PassReason::Timed);
                deadline = known.into_iter().chain(next).min();
                match outcome {
                    PassOutcome::Done => due = PassReason::No,
                    // The state changed during the pass; the watch reports the change.
                    PassOutcome::Conflict => {
                        if watch.next().await.is_none() {
                            return;
                        }
                    }
                    PassOutcome::Unavailable => tokio::time::sleep(RETRY_PAUSE).await,
                    PassOutcome::Stopped => return,
                }
            }
            if !self.gather(&mut watch, &mut due, deadline).await {
                return;
            }
        }
    }

    /// Waits until a pass is due, then takes all events that are ready.
    async fn gather(&mut self, watch: &mut Watch, due: &mut PassReason, deadline: Option<Timestamp>) -> bool {
        loop {
            let waits = *due == PassReason::No;
            let next =
                async { if waits { Some(watch.next().await) } else { futures::FutureExt::now_or_never(watch.next()) } };
            let event = tokio::select! {
                event = next => event,
                // A CA may have expired, or be valid again.
                _ = self.clock_jumps.changed() => {
                    (self.indexed, *due) = (None, PassReason::Timed);
                    return true;
                }
                () = until(self.clock, deadline), if waits => {
                    *due = PassReason::Timed;
                    return true;
                }
            };
            match event {
                None => return true,
                Some(None) => return false,
                Some(Some(Event::Snapshot(_))) => *due = due.changed(),
                Some(Some(Event::Batch(batch))) => {
                    if batch.changes.iter().any(concerns) {
                        *due = due.changed();
                    }
                }
            }
        }
    }

    /// Runs one pass, and says when the next one is due without a change. Its work set is kept until the changes are committed.
    async fn pass(&mut self, timed: bool) -> (PassOutcome, Option<Timestamp>) {
        let snapshot = self.store.snapshot();
        let settings = self.settings.clone();
        let cache = self.cache.clone();
        let mut reconcile_state = std::mem::take(&mut self.reconcile_state);
        let indexed = self.indexed.take();
        let now = self.clock.now();
        let system_time = clock::now();
        let retried = self.refused.due(now);
        let started = Instant::now();
        let computed = tokio::task::spawn_blocking(move || {
            let mut indexed = match indexed {
                Some(indexed) => indexed.follow(&snapshot, &settings),
                None => IndexedState::anew(&snapshot, &settings),
            };
            retried.iter().for_each(|key| indexed.repeat(key, &snapshot));
            cache.store(&snapshot, &indexed.index);
            let mut pass =
                Pass::new(snapshot, indexed.index.clone(), indexed.work_set.clone(), now).with_system_time(system_time);
            reconcile_all(&mut pass, timed, &settings, &mut reconcile_state);
            (pass, reconcile_state, indexed)
        })
        .await;
        let (pass, reconcile_state, indexed) = match computed {
            Ok(computed) => computed,
            Err(error) => {
                tracing::error!(%error, "the controllers panicked");
                metrics::counter!("actor_panics_total", "actor" => "controllers").increment(1);
                return (PassOutcome::Unavailable, None);
            }
        };
        let pause = pause_after(started.elapsed(), &indexed);
        self.reconcile_state = reconcile_state;
        let (txn, deadline, errors) = pass.finish(self.term);
        for error in errors {
            tracing::warn!(fault = error, "a controller could not update a resource");
        }
        let outcome = self.commit(txn, now).await;
        let done = matches!(outcome, PassOutcome::Done);
        self.indexed = Some(if done { IndexedState { work_set: WorkSet::default(), ..indexed } } else { indexed });
        if let Some(pause) = pause.filter(|_| done) {
            tokio::time::sleep(pause).await;
        }
        (outcome, deadline.into_iter().chain(self.refused.deadline()).min())
    }

    async fn commit(&mut self, txn: Txn, now: Timestamp) -> PassOutcome {
        let store = &*self.store;
        let state = self.store.snapshot();
        let committed = self.refused.commit_pass(txn, &state, now, store.atomicity(), |part| store.commit(part)).await;
        match committed {
            Ok(()) => PassOutcome::Done,
            Err(CommitError::Guard(failure)) => {
                tracing::debug!(%failure, "resources changed during a pass of the controllers, retrying");
                PassOutcome::Conflict
            }
            Err(error @ (CommitError::NoLeader { .. } | CommitError::Unavailable(_) | CommitError::Unknown)) => {
                tracing::warn!(%error, "changes of the controllers could not be committed");
                PassOutcome::Unavailable
            }
            Err(error @ CommitError::Refused(_)) => {
                tracing::error!(%error, "changes of the controllers could not be committed");
                PassOutcome::Done
            }
            Err(CommitError::Stopped(_)) => PassOutcome::Stopped,
        }
    }
}

enum PassOutcome {
    Done,
    /// A guard failed: the state had changed.
    Conflict,
    /// The store is temporarily unavailable.
    Unavailable,
    /// The store has stopped.
    Stopped,
}

/// Sleeps until a deadline; forever without one.
async fn until(clock: MonotonicClock, deadline: Option<Timestamp>) {
    match deadline {
        None => std::future::pending().await,
        Some(at) => {
            let left = at.duration_since(clock.now());
            tokio::time::sleep(Duration::try_from(left).unwrap_or(Duration::ZERO)).await;
        }
    }
}
