//! Creates the automatic rollouts for stored changes that ask for stages, and replaces them when their policies change again.
//!
//! The API does that in the transaction of a write. On Kubernetes the leader does it afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_rollout::{
    CREATED_BY_WRITE, MeshRollout, POLICIES_KIB_MAX, RolloutPhase, RolloutPolicy, RolloutStatus, RolloutStrategy,
    StagedPolicy, StagingRequest, is_automatic, is_same_for_proxies, is_staging_label,
};
use model::registry::MESH_ROLLOUT;
use model::{Fault, Key, Labels, Resource, Spec, Timestamp};
use store::{Op, Put, StatusChange, Txn};

use crate::policies::{RolloutHome, RolloutWriteError};
use crate::queue::is_incomplete;

/// An estimate of the names and labels of one version of a policy in a rollout.
const METADATA_BYTES: usize = 1024;

/// A write of a user that is not itself a rollout.
#[derive(Clone, Copy)]
pub struct DirectWrite<'a> {
    /// The resources that it names, even if it does not change them.
    pub keys: &'a [Key],
    pub author: &'a str,
    /// Whether its policies reach all proxies at once, although they ask for stages.
    pub skips_stages: bool,
}

/// Why a policy needs a rollout.
enum Attempt {
    First,
    /// The previous rollout of the policy has another version.
    Rewritten,
    /// The policy is tried again with a rewritten one, because both were part of one change with this strategy.
    Unchanged(RolloutStrategy),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchMode {
    Staged,
    /// For rewritten policies that accept failures. Their authors may have no rights to the other policies of the first attempt.
    Accepting,
    Skipped,
}

/// Policies that get one rollout.
struct Batch {
    mesh: Arc<str>,
    request: StagingRequest,
    mode: BatchMode,
    keys: Vec<Key>,
    bytes: usize,
    /// The rollout that has not begun yet, and gets these policies too.
    waiting: Option<Key>,
}

/// A direct write with what follows from it for rollouts.
pub struct CompletedWrite {
    pub txn: Txn,
    /// A warning for each of its policies that ends a rollout.
    pub warnings: Vec<(Key, String)>,
    /// The written policies that are held back, each with its automatic rollout.
    pub holds: Vec<(Fault, Key)>,
}

impl CompletedWrite {
    /// The warnings and the holds, each with its policy.
    pub fn list_warnings(&self) -> Vec<(Key, String)> {
        let holds = self.holds.iter().map(|(hold, _)| (hold.key.clone(), hold.message.clone()));
        self.warnings.iter().cloned().chain(holds).collect()
    }
}

impl RolloutHome<'_> {
    /// Adds to the transaction of a direct write what follows for rollouts: it ends those that would write the same policies, and
    /// creates those for changes that ask for stages.
    ///
    /// # Errors
    /// If a rollout cannot be encoded.
    pub fn complete_write(
        self,
        write: DirectWrite<'_>,
        txn: Txn,
        now: Timestamp,
    ) -> Result<CompletedWrite, RolloutWriteError> {
        let txn = self.supersede(write.keys, txn, now)?;
        let mut completed = CompletedWrite { txn, warnings: Vec::new(), holds: Vec::new() };
        for key in write.keys {
            let ended = self
                .list_writing(key)
                .map(|it| format!("this ends rollout {}, and takes back all its changes", it.key.name));
            completed.warnings.extend(ended.map(|warning| (key.clone(), warning)));
        }
        if !write.keys.iter().any(|key| key.kind.is_policy || key.kind == MESH_ROLLOUT) {
            return Ok(completed);
        }
        // A guard that fails here also fails in the store, which reports it.
        let Ok(mut after) = self.state.predict_holds(&completed.txn, now, self.site.origin()) else {
            return Ok(completed);
        };
        // An urgent write of a whole directory must not release a policy that it does not change.
        let written = BTreeSet::from_iter(completed.txn.ops.iter().map(Op::key));
        let meant =
            Vec::from_iter(write.keys.iter().filter(|key| write.keys.len() == 1 || written.contains(key)).cloned());
        let added =
            RolloutHome { state: &after, ..self }.plan_rollouts(Some(DirectWrite { keys: &meant, ..write }), now)?;
        for op in &added.ops {
            completed.txn = completed.txn.require_as_in(self.state, op.key().clone());
        }
        if after.apply(&Txn { guards: Vec::new(), ..added.clone() }, now, 0).is_ok() {
            let describe = |key| after.describe_hold(key).zip(after.find_held(key)?.rollout.clone());
            completed.holds.extend(write.keys.iter().filter_map(describe));
        }
        completed.txn.ops.extend(added.ops);
        Ok(completed)
    }

    /// The writes after which each held policy has a rollout for its stored version. A policy that is written again unchanged
    /// keeps its rollout, so a reverted change is not repeated.
    pub(crate) fn plan_rollouts(
        self,
        write: Option<DirectWrite<'_>>,
        now: Timestamp,
    ) -> Result<Txn, RolloutWriteError> {
        let skipped = BTreeSet::from_iter(write.iter().filter(|it| it.skips_stages).flat_map(|it| it.keys));
        let awaited = self.list_awaiting_status();
        let unrecorded = self.state.list_held().filter(|(key, held)| held.rollout.is_none() && !awaited.contains(key));
        let mut pending = BTreeMap::from_iter(unrecorded.map(|(key, _)| (key.clone(), Attempt::First)));
        let mut replaced = Txn::new();
        for rollout in self.state.list_kind(MESH_ROLLOUT) {
            let attempts = self.list_attempts(rollout, &skipped);
            let rewritten = attempts.iter().find(|(_, attempt)| !matches!(attempt, Attempt::Unchanged(_)));
            let Some((written, _)) = rewritten.filter(|_| attempts.iter().all(|(key, _)| !awaited.contains(key)))
            else {
                continue;
            };
            let mut status = Arc::unwrap_or_clone(RolloutStatus::from_rollout(rollout));
            if !status.phase.has_ended() {
                status.end(
                    RolloutPhase::Superseded,
                    format!("{} {} was written again", written.kind, written.name),
                    now,
                );
            }
            status.release_policies();
            replaced = replaced
                .require_as_in(self.state, rollout.key.clone())
                .put_status(rollout.key.clone(), Spec::from_typed(status)?);
            // Its successor can already exist, because Kubernetes writes one object at a time.
            let is_own =
                |key: &Key| self.state.find_held(key).is_some_and(|held| held.rollout.as_ref() == Some(&rollout.key));
            pending.extend(attempts.into_iter().filter(|(key, _)| is_own(key)));
        }
        // The changes of one commit arrive one by one on Kubernetes, and the API has them in one transaction.
        let mut batches = if write.is_none() && !pending.is_empty() { self.list_waiting(&pending) } else { Vec::new() };
        for (key, attempt) in pending {
            let is_skipped = skipped.contains(&key);
            self.add_to_batch(&mut batches, key, attempt, is_skipped);
        }
        let mut txn = Txn::new();
        for (batch, offset) in batches.into_iter().zip(0..) {
            // The name of a rollout ends with the time.
            let now = now.checked_add(Duration::from_micros(offset)).unwrap_or(now);
            txn = self.add_rollout(txn, batch, write.map(|it| it.author), now)?;
        }
        // Kubernetes writes in this order, and a policy must be held all the time.
        txn.guards.append(&mut replaced.guards);
        txn.ops.append(&mut replaced.ops);
        Ok(txn)
    }

    /// The policies of the rollouts whose status Kubernetes has not stored. They get no other rollout until that one is deleted.
    fn list_awaiting_status(self) -> BTreeSet<Key> {
        let incomplete = self.list_open().filter(|(rollout, _)| is_incomplete(rollout));
        let keys = incomplete.flat_map(|(rollout, spec)| {
            spec.policies.iter().filter_map(|it| it.key(&rollout.key.mesh, self.system_namespace))
        });
        keys.collect()
    }

    /// The policies that a rollout holds, and whether it still has their stored versions.
    fn list_attempts(self, rollout: &Resource, skipped: &BTreeSet<&Key>) -> Vec<(Key, Attempt)> {
        let Some((spec, status)) = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>()) else {
            return Vec::new();
        };
        let attempts =
            status.policies.iter().enumerate().filter(|(_, staged)| staged.held).filter_map(|(index, staged)| {
                let key = staged.key(&rollout.key.mesh)?;
                let stored = self.state.get(&key);
                let version =
                    spec.policies.get(index).and_then(|policy| policy.read_version(&key, &staged.labels).ok());
                let is_current = version.is_some_and(|version| is_same_for_proxies([version.as_ref(), stored]))
                    && stored
                        .is_none_or(|it| list_staging_labels(&it.meta.labels).eq(list_staging_labels(&staged.labels)))
                    && self.state.find_held(&key).is_some_and(|held| held.rollout.as_ref() == Some(&rollout.key))
                    && !skipped.contains(&key);
                Some((key, if is_current { Attempt::Unchanged(spec.strategy.clone()) } else { Attempt::Rewritten }))
            });
        attempts.collect()
    }

    /// The automatic rollouts that have not begun, and hold none of the `pending` policies.
    fn list_waiting(self, pending: &BTreeMap<Key, Attempt>) -> Vec<Batch> {
        let waiting = self.list_open().filter(|(rollout, _)| is_automatic(rollout)).filter_map(|(rollout, spec)| {
            let status = RolloutStatus::from_rollout(rollout);
            let keys = Vec::from_iter(status.policies.iter().filter_map(|policy| policy.key(&rollout.key.mesh)));
            let is_untouched = status.phase == RolloutPhase::Pending
                && status.requeue_time.is_none()
                && spec.promoted.is_none()
                && !spec.abort;
            let request = self
                .find_request(keys.first()?)
                .filter(|_| is_untouched && keys.iter().all(|it| !pending.contains_key(it)))?;
            Some(Batch {
                mesh: Arc::clone(&rollout.key.mesh),
                request: StagingRequest { accept: spec.accept.clone(), ..request },
                mode: BatchMode::Staged,
                keys,
                bytes: [&rollout.spec].into_iter().chain(&rollout.status).map(|it| it.json().len()).sum(),
                waiting: Some(rollout.key.clone()),
            })
        });
        waiting.collect()
    }

    fn find_request(self, key: &Key) -> Option<StagingRequest> {
        let versions = [self.state.find_held(key)?.in_effect.as_ref(), self.state.get(key)];
        StagingRequest::find(versions, self.site.origin(), |key| self.state.get(key))
    }

    /// A rewritten policy that no longer asks for stages gets no rollout, and so takes effect.
    fn add_to_batch(self, batches: &mut Vec<Batch>, key: Key, attempt: Attempt, is_skipped: bool) {
        let is_rewritten = matches!(attempt, Attempt::Rewritten);
        let request = match (self.find_request(&key), attempt) {
            (Some(request), _) => request,
            (None, Attempt::Unchanged(strategy)) => StagingRequest { strategy, accept: Vec::new(), namespace: None },
            (None, _) => return,
        };
        let mode = match (is_skipped, is_rewritten && !request.accept.is_empty()) {
            (true, _) => BatchMode::Skipped,
            (false, true) => BatchMode::Accepting,
            (false, false) => BatchMode::Staged,
        };
        let versions = self.state.get(&key).into_iter().chain(self.state.get_in_effect(&key));
        let bytes = versions.map(|version| version.spec.json().len() + METADATA_BYTES).sum();
        let fits = |batch: &&mut Batch| {
            (&batch.mesh, &batch.request.namespace, &batch.request.strategy, batch.mode)
                == (&key.mesh, &request.namespace, &request.strategy, mode)
                && batch.bytes + bytes < POLICIES_KIB_MAX << 10
        };
        if let Some(batch) = batches.iter_mut().find(fits) {
            batch.request.accept.extend(request.accept);
            batch.bytes += bytes;
            batch.keys.push(key);
        } else {
            batches.push(Batch { mesh: Arc::clone(&key.mesh), request, mode, keys: vec![key], bytes, waiting: None });
        }
    }

    fn to_policy(self, key: &Key) -> RolloutPolicy {
        RolloutPolicy::from_stored(key, self.state.get(key).map(Arc::as_ref), self.system_namespace.is_some())
    }

    fn add_rollout(
        self,
        txn: Txn,
        batch: Batch,
        author: Option<&str>,
        now: Timestamp,
    ) -> Result<Txn, RolloutWriteError> {
        let waiting = batch.waiting.as_ref().and_then(|key| self.state.get(key));
        if waiting.and_then(|it| it.spec::<MeshRollout>()).is_some_and(|it| it.policies.len() == batch.keys.len()) {
            return Ok(txn);
        }
        let hold = |key: &Key| {
            let baseline = self.state.get_in_effect(key);
            let labels = self.state.get(key).or(baseline).map(|it| it.meta.labels.clone()).unwrap_or_default();
            StagedPolicy { held: true, ..StagedPolicy::new(key, labels, baseline.map(Arc::as_ref)) }
        };
        let mut status = RolloutStatus {
            policies: batch.keys.iter().map(hold).collect(),
            author: author.map(str::to_owned),
            ..RolloutStatus::default()
        };
        if batch.mode == BatchMode::Skipped {
            status.end(RolloutPhase::Completed, "its author skipped the stages", now);
        }
        let rollout = MeshRollout {
            policies: batch.keys.iter().map(|key| self.to_policy(key)).collect(),
            strategy: batch.request.strategy,
            accept: Vec::from_iter(BTreeSet::from_iter(batch.request.accept)),
            ..MeshRollout::default()
        };
        let mut put = self.build_creation(&batch.mesh, rollout, CREATED_BY_WRITE, now)?;
        if let Some(waiting) = waiting {
            put = Put { key: waiting.key.clone(), labels: waiting.meta.labels.clone(), ..put };
        }
        let txn = txn.require_as_in(self.state, put.key.clone());
        Ok(txn.put_with(Put { status: StatusChange::Set(Spec::from_typed(status)?), ..put }))
    }
}

fn list_staging_labels(labels: &Labels) -> impl Iterator<Item = (&String, &String)> {
    labels.iter().filter(|(key, _)| is_staging_label(key))
}
