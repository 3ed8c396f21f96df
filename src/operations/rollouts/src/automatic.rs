//! Creates the automatic rollouts for stored changes that ask for stages, and replaces them when their policies change again.
//!
//! The API does that in the transaction of a write. On Kubernetes the leader does it afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_rollout::{
    CREATED_BY_WRITE, MeshRollout, POLICIES_KIB_MAX, RolloutPhase, RolloutPolicy, RolloutStatus, StagedPolicy,
    StagingRequest, is_automatic, is_same_for_proxies, is_staging_label,
};
use model::registry::MESH_ROLLOUT;
use model::{Fault, Key, Labels, Resource, Spec, Timestamp};
use store::{Put, StatusChange, Txn};

use crate::policies::{RolloutHome, RolloutWriteError};

/// A write of a user that is not itself a rollout.
#[derive(Clone, Copy)]
pub struct DirectWrite<'a> {
    /// The resources that it names, even if it does not change them.
    pub keys: &'a [Key],
    pub author: &'a str,
    /// Whether its policies reach all proxies at once, although they ask for stages.
    pub skips_stages: bool,
}

/// Policies that get one rollout.
struct Batch {
    mesh: Arc<str>,
    request: StagingRequest,
    is_skipped: bool,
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
    /// Its policies that are held back, each with its automatic rollout.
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
        let added = RolloutHome { state: &after, ..self }.plan_rollouts(Some(write), now)?;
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
        let unrecorded = self.state.list_held().filter(|(_, held)| held.rollout.is_none());
        let mut pending = BTreeSet::from_iter(unrecorded.map(|(key, _)| key.clone()));
        let mut replaced = Txn::new();
        for rollout in self.state.list_kind(MESH_ROLLOUT) {
            let Some(written) = self.find_rewritten(rollout, &skipped) else { continue };
            let mut status = Arc::unwrap_or_clone(RolloutStatus::from_rollout(rollout));
            // The other policies are tried again with it, because they were part of one change.
            let held = status.policies.iter().filter(|policy| policy.held);
            pending.extend(held.filter_map(|policy| policy.key(&rollout.key.mesh)));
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
        }
        // The changes of one commit arrive one by one on Kubernetes, and the API has them in one transaction.
        let mut batches = if write.is_none() && !pending.is_empty() { self.list_waiting(&pending) } else { Vec::new() };
        for key in pending {
            let is_skipped = skipped.contains(&key);
            self.add_to_batch(&mut batches, key, is_skipped);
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

    /// A policy that this rollout holds, and whose stored version it no longer has.
    fn find_rewritten(self, rollout: &Resource, skipped: &BTreeSet<&Key>) -> Option<Key> {
        let (spec, status) = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>())?;
        status.policies.iter().enumerate().filter(|(_, staged)| staged.held).find_map(|(index, staged)| {
            let key = staged.key(&rollout.key.mesh)?;
            let stored = self.state.get(&key);
            let version = spec.policies.get(index).and_then(|policy| policy.read_version(&key, &staged.labels).ok());
            let is_current = version.is_some_and(|version| is_same_for_proxies([version.as_ref(), stored]))
                && stored.is_none_or(|stored| {
                    list_staging_labels(&stored.meta.labels).eq(list_staging_labels(&staged.labels))
                })
                && self.state.find_held(&key).is_some_and(|held| held.rollout.as_ref() == Some(&rollout.key));
            (!is_current || skipped.contains(&key)).then_some(key)
        })
    }

    /// The automatic rollouts that have not begun, and hold none of the `pending` policies.
    fn list_waiting(self, pending: &BTreeSet<Key>) -> Vec<Batch> {
        let waiting = self.list_open().filter(|(rollout, _)| is_automatic(rollout)).filter_map(|(rollout, spec)| {
            let status = RolloutStatus::from_rollout(rollout);
            let keys = Vec::from_iter(status.policies.iter().filter_map(|policy| policy.key(&rollout.key.mesh)));
            let is_untouched = status.phase == RolloutPhase::Pending
                && status.requeue_time.is_none()
                && spec.promoted.is_none()
                && !spec.abort;
            let request = self
                .find_request(keys.first()?)
                .filter(|_| is_untouched && keys.iter().all(|it| !pending.contains(it)))?;
            Some(Batch {
                mesh: Arc::clone(&rollout.key.mesh),
                request: StagingRequest { accept: spec.accept.clone(), ..request },
                is_skipped: false,
                keys,
                bytes: rollout.spec.json().len(),
                waiting: Some(rollout.key.clone()),
            })
        });
        waiting.collect()
    }

    fn find_request(self, key: &Key) -> Option<StagingRequest> {
        let versions = [self.state.find_held(key)?.in_effect.as_ref(), self.state.get(key)];
        StagingRequest::find(versions, self.site.origin(), |key| self.state.get(key))
    }

    /// A policy that no longer asks for stages gets no rollout, and so takes effect.
    fn add_to_batch(self, batches: &mut Vec<Batch>, key: Key, is_skipped: bool) {
        let Some(request) = self.find_request(&key) else { return };
        let bytes = serde_json::to_vec(&self.to_policy(&key)).map_or(0, |json| json.len() + 1);
        let fits = |batch: &&mut Batch| {
            (&batch.mesh, &batch.request.namespace, &batch.request.strategy, batch.is_skipped)
                == (&key.mesh, &request.namespace, &request.strategy, is_skipped)
                && batch.bytes + bytes < POLICIES_KIB_MAX << 10
        };
        if let Some(batch) = batches.iter_mut().find(fits) {
            batch.request.accept.extend(request.accept);
            batch.bytes += bytes;
            batch.keys.push(key);
        } else {
            batches.push(Batch {
                mesh: Arc::clone(&key.mesh),
                request,
                is_skipped,
                keys: vec![key],
                bytes,
                waiting: None,
            });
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
        if batch.is_skipped {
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
