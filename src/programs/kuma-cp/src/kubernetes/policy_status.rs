//! Keeps the `Ready` condition of each policy up to date, for `kubectl wait`, Argo CD and Flux.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::UnappliedList;
use api_types::checks::CheckSeverity;
use diagnostics::Inspector;
use futures::{StreamExt, stream};
use kubernetes_store::{KubernetesStore, PolicyObject, StatusWriteError};
use model::Key;
use model::kinds::conditions::{Condition, ConditionStatus, READY};
use model::registry::{MESH_FAULT_INJECTION, MESH_RATE_LIMIT};
use status::{PolicyGeneration, ReadinessTracker};
use tokio::sync::watch;

/// The most writes for one kind in one update. The others are evaluated again first, so that no outdated result is written.
const WRITES_MAX: usize = 200;
/// How many kinds are written at the same time.
const CONCURRENCY: usize = 4;
/// For so many seconds after the write of a policy, the calls of its mesh are evaluated with each update.
const WATCHED_S: i64 = 300;
const CALLS_FAILING: &str = "CallsFailing";

/// Why the status of policies cannot be written; `None` while it can.
pub(crate) type StatusProblem = watch::Sender<Option<String>>;

/// A policy, and the condition that it lacks.
type StatusWrite = (Arc<PolicyObject>, Condition);

/// Writes the conditions for as long as this replica leads.
pub(super) struct PolicyStatusWriter<'a> {
    store: &'a KubernetesStore,
    problem: &'a StatusProblem,
    tracker: ReadinessTracker,
    /// The policies whose last write was refused, with the reason.
    refused: BTreeMap<Key, String>,
}

impl<'a> PolicyStatusWriter<'a> {
    pub(super) fn new(store: &'a KubernetesStore, problem: &'a StatusProblem) -> Self {
        Self { store, problem, tracker: ReadinessTracker::default(), refused: BTreeMap::new() }
    }

    /// Writes the conditions that differ. `list` is what all replicas report.
    pub(super) async fn update(&mut self, inspector: &Inspector, list: UnappliedList) {
        let mut writes = self.evaluate(inspector, list).await;
        let mut refused = std::mem::take(&mut self.refused);
        // Errors and recent changes come first. A policy whose writes are refused keeps no other back.
        writes.sort_by_key(|(policy, ready)| {
            let is_refused = refused.contains_key(&policy.key);
            (policy.key.kind, is_refused, ready.status != ConditionStatus::False, Reverse(policy.version))
        });
        self.refused = writes.iter().filter_map(|(policy, _)| refused.remove_entry(&policy.key)).collect();
        let kinds = writes.chunk_by(|(a, _), (b, _)| a.key.kind == b.key.kind);
        let kinds: Vec<_> = kinds.map(|writes| write_until_error(self.store, writes)).collect();
        let results: Vec<_> = stream::iter(kinds).buffer_unordered(CONCURRENCY).collect().await;
        for (key, result) in results.into_iter().flatten() {
            match result {
                Ok(()) => drop(self.refused.remove(key)),
                // The store reports an API server that is unavailable.
                Err(StatusWriteError::Api(error)) if error.is_transient() => {
                    tracing::debug!(policy = %key, %error, "could not write the status of a policy, will retry");
                }
                Err(error) => drop(self.refused.insert(key.clone(), error.to_string())),
            }
        }
        let problem =
            self.refused.first_key_value().map(|(key, why)| format!("could not write the status of {key}: {why}"));
        if let (None, Some(problem)) = (self.problem.send_replace(problem.clone()), problem) {
            tracing::warn!(problem, "could not set the Ready condition of policies, will retry");
        }
    }

    async fn evaluate(&mut self, inspector: &Inspector, list: UnappliedList) -> Vec<StatusWrite> {
        let mut objects = self.store.policy_objects();
        objects.retain(|object| object.key.kind.is_policy);
        let generation = |it: &PolicyObject| PolicyGeneration {
            key: it.key.clone(),
            uid: it.uid.clone(),
            generation: it.generation,
        };
        let policies: Vec<_> = objects.iter().map(|object| (generation(object), object.ready())).collect();
        let mut conditions = self.tracker.evaluate(&inspector.status.propagation, list, &policies).await;
        let mut failing = list_failing(inspector, &objects).await;
        for (object, condition) in
            objects.iter().zip(&mut conditions).filter(|(_, it)| it.status == ConditionStatus::True)
        {
            if let Some(failure) = failing.remove(&object.key) {
                *condition = failure;
            }
        }
        let all = objects.into_iter().zip(conditions).zip(policies);
        all.filter(|((_, wanted), (_, stored))| stored.as_ref() != Some(wanted)).map(|(write, _)| write).collect()
    }
}

impl Drop for PolicyStatusWriter<'_> {
    /// The next leader reports its own problem.
    fn drop(&mut self) {
        self.problem.send_replace(None);
    }
}

/// The conditions of the policies whose recent change has made calls fail. Policies that are meant to refuse calls stay ready.
async fn list_failing(inspector: &Inspector, objects: &[Arc<PolicyObject>]) -> BTreeMap<Key, Condition> {
    let state = inspector.status.store.snapshot();
    let now = clock::now();
    let is_recent = |key: &Key| {
        state.get(key).is_some_and(|it| now.as_second() - it.meta.modification_time.as_second() < WATCHED_S)
    };
    let watched =
        objects.iter().filter(|it| is_recent(&it.key) || it.ready().is_some_and(|ready| ready.reason == CALLS_FAILING));
    let mut failing = BTreeMap::new();
    for mesh in BTreeSet::from_iter(watched.map(|object| &*object.key.mesh)) {
        let problems = inspector.traffic.list_call_problems(&state, mesh).await;
        for problem in problems.iter().filter(|it| it.severity == CheckSeverity::Error) {
            let cause =
                problem.scope.as_ref().filter(|scope| !scope.is_denial).and_then(|scope| scope.cause.as_ref()?.key());
            let Some(key) = cause.filter(|key| ![MESH_RATE_LIMIT, MESH_FAULT_INJECTION].contains(&key.kind)) else {
                continue;
            };
            let message =
                format!("calls to {} fail since its last change: see `kumactl check`", problem.service.display_name);
            failing.entry(key).or_insert_with(|| Condition::fails(READY, CALLS_FAILING, message));
        }
    }
    failing
}

/// Writes policies of one kind. A missing permission or an outdated CRD would fail all of them.
async fn write_until_error<'a>(
    store: &KubernetesStore,
    writes: &'a [StatusWrite],
) -> Vec<(&'a Key, Result<(), StatusWriteError>)> {
    let mut results = Vec::new();
    for (policy, ready) in writes.iter().take(WRITES_MAX) {
        results.push((&policy.key, store.set_ready(policy, ready).await));
        if results.last().is_some_and(|(_, result)| result.is_err()) {
            break;
        }
    }
    results
}
