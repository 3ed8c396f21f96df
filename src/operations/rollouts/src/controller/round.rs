//! Moves each rollout one step further.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::{HistoryReader, RecordedCommitError, WriteOrigin};
use model::kinds::mesh_rollout::{
    MeshRollout, RolloutPhase, RolloutStatus, StagedPolicy, UnstagedPolicy, is_automatic, is_same_for_proxies,
};
use model::kri::display_name;
use model::registry::MESH_ROLLOUT;
use model::{Change, Document, Key, Resource, Spec};
use store::{CommitError, Store, Txn};

use crate::observation::{StageObservation, StageRequest, ZoneResults};
use crate::policies::{RolloutHome, RolloutWriteError, build_undo, build_write};
use crate::progress::{Progress, Step};
use crate::queue::is_incomplete;
use crate::selection::ZoneCandidates;

/// How often new numbers of calls are written, while a rollout progresses and while it is paused.
const REFRESH_S: [u32; 2] = [5, 30];
/// In a longer rollout, calls of this age count as those from before it, which replicas no longer have.
pub(super) const COMPARED_AGE_MAX_S: u32 = call_stats::RETENTION_S * 3 / 4;
/// On Kubernetes, an automatic rollout waits this long for the other policies of the same commit.
const COLLECTION_S: u32 = 3;

/// Asks the zones of a global control plane, or this zone.
pub trait RolloutZones: Sync {
    /// The proxies that these policies would change, and the calls that they would break.
    fn list_candidates(
        &self,
        mesh: &str,
        spec: &MeshRollout,
        policies: &[StagedPolicy],
    ) -> impl Future<Output = ZoneResults<ZoneCandidates>> + Send;

    /// How the proxies of a stage fare.
    fn observe_stage(&self, request: StageRequest) -> impl Future<Output = ZoneResults<StageObservation>> + Send;
}

/// Why a step was not stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error(transparent)]
    Commit(#[from] CommitError),
    #[error(transparent)]
    Build(#[from] RolloutWriteError),
}

impl From<serde_json::Error> for RoundError {
    fn from(error: serde_json::Error) -> Self {
        Self::Build(error.into())
    }
}

impl RoundError {
    /// Whether another write came first. That write starts the next round.
    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::Commit(CommitError::Guard(_)))
    }
}

pub(super) struct Round<'a, Z> {
    pub(super) store: &'a dyn Store,
    pub(super) term: u64,
    pub(super) home: RolloutHome<'a>,
    pub(super) history: &'a HistoryReader,
    pub(super) zones: &'a Z,
}

impl<'a, Z: RolloutZones> Round<'a, Z> {
    pub(super) async fn record_holds(&self) -> Result<(), RoundError> {
        let txn = self.home.plan_rollouts(None, clock::now())?;
        if !txn.is_empty() {
            self.store.commit(txn.require_term(self.term)).await?;
        }
        Ok(())
    }

    /// Gives all proxies the policies of the reverted or aborted rollouts that an operator has promoted nevertheless.
    pub(super) async fn release_promoted(&self) -> Result<(), RoundError> {
        for rollout in self.home.state.list_kind(MESH_ROLLOUT) {
            let Some((spec, status)) = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>()) else {
                continue;
            };
            if status.phase.has_ended()
                && status.holds_policies()
                && spec.is_promoted(spec.strategy.stages.len())
                && !spec.abort
            {
                let mut status = status.clone();
                status.end(RolloutPhase::Completed, "a user promoted it after it was taken back", clock::now());
                let keys = status.policies.iter().filter_map(|policy| policy.key(&rollout.key.mesh));
                self.release_policies(rollout, keys.collect(), status).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn advance(&self, rollout: &'a Resource, spec: &MeshRollout) -> Result<(), RoundError> {
        if is_incomplete(rollout) {
            return Ok(());
        }
        let stored = RolloutStatus::from_rollout(rollout);
        let status = RolloutStatus::clone(&stored);
        let mut progress = Progress { spec, status, now: clock::now(), is_automatic: is_automatic(rollout) };
        let changes = self.prepare(rollout, &mut progress);
        if progress.status.author.is_none() {
            let write = self.home.find_write(self.history, rollout, &progress.status);
            progress.status.author = write.and_then(|write| write.author);
        }
        // Kubernetes can store the final write without the status that belongs to it.
        let is_written =
            |changes: &&Vec<Change>| !stored.members.is_empty() && !changes.iter().any(Change::alters_content);
        if let Some(changes) = changes.as_ref().filter(is_written) {
            return self.complete(rollout, progress, changes).await;
        }
        if let Some(changes) = changes
            && let Step::Begin(index) = self.observe(rollout, &mut progress).await
        {
            if index >= spec.strategy.stages.len() || spec.is_promoted(spec.strategy.stages.len()) {
                return self.complete(rollout, progress, &changes).await;
            }
            let zones = self.zones.list_candidates(&rollout.key.mesh, spec, &progress.status.policies).await;
            progress.now = clock::now();
            let may_change_proxies = |it: &Change| !is_same_for_proxies([it.before.as_ref(), it.after.as_ref()]);
            progress.begin(index, &zones, |at| changes.get(at).is_some_and(may_change_proxies));
        }
        if self.home.must_give_way(rollout, &progress.status, progress.now) {
            progress.requeue();
        }
        // Numbers and messages change all the time, and each write starts another round.
        let essence = |it: &RolloutStatus| {
            let stage = it.stages.last().map(|it| (it.start_time, it.accept_time, it.covering));
            (it.phase, it.stages.len(), stage, Vec::from_iter(it.policies.iter().map(|it| it.evidence)))
        };
        let refresh_s = REFRESH_S[usize::from(stored.phase == RolloutPhase::Paused)];
        let age_s = progress.age_s(stored.update_time.unwrap_or_default());
        if essence(&progress.status) != essence(&stored) || age_s >= refresh_s && progress.status != *stored {
            self.store.commit(self.add_status(Txn::new(), rollout, progress.status)?).await?;
        }
        Ok(())
    }

    /// The changes of a rollout; `None` if it ends here, or has to wait.
    fn prepare(&self, rollout: &'a Resource, progress: &mut Progress<'_>) -> Option<Vec<Change>> {
        let spec = progress.spec;
        let mesh = &*rollout.key.mesh;
        if !progress.is_automatic && progress.status.policies.len() != spec.policies.len() {
            self.resolve(rollout, progress)?;
        }
        if spec.abort || spec.stops.is_some() {
            progress.set(RolloutPhase::Aborted, "a user aborted it");
            return None;
        }
        let changes = self.home.list_changes(mesh, spec, &progress.status.policies);
        // An automatic rollout must keep its policies back until its successor holds them.
        let phase = if progress.is_automatic { RolloutPhase::Aborted } else { RolloutPhase::Superseded };
        let changes = changes.map_err(|why| progress.set(phase, why.to_string())).ok()?;
        if !progress.status.stages.is_empty() || spec.is_promoted(spec.strategy.stages.len()) {
            return Some(changes);
        }
        if let Some(first) = self.home.find_first(mesh).filter(|first| first.key != rollout.key) {
            progress.set(RolloutPhase::Pending, format!("waiting for rollout {} to end", display_name(first)));
            return None;
        }
        let is_collecting = progress.is_automatic && self.home.system_namespace.is_some();
        (!is_collecting || progress.age_s(rollout.meta.modification_time) >= COLLECTION_S).then_some(changes)
    }

    /// Gives a new or edited rollout its first status; `None` if it ends here.
    fn resolve(&self, rollout: &Resource, progress: &mut Progress<'_>) -> Option<()> {
        let spec = progress.spec;
        let mesh = &*rollout.key.mesh;
        progress.status = RolloutStatus { plan_hash: Some(spec.hash_plan()), ..RolloutStatus::default() };
        // Kubernetes may have stored it without the webhooks.
        let document = Document { mesh, name: &rollout.key.name, labels: &rollout.meta.labels, spec: &rollout.spec };
        let resolved =
            xds::validate_resource(MESH_ROLLOUT, &document).into_result().and_then(|()| self.home.resolve(mesh, spec));
        let (policies, changes) =
            resolved.map_err(|why| progress.set(RolloutPhase::Aborted, format!("it is invalid: {why}"))).ok()?;
        progress.status.policies = policies;
        // On Kubernetes, versions do not tell the order of writes to different kinds.
        let is_newer = |policy: &&Arc<Resource>| match self.home.system_namespace {
            Some(_) => policy.meta.modification_time > rollout.meta.modification_time,
            None => policy.meta.version > rollout.meta.version,
        };
        if let Some(newer) = changes.iter().flat_map(|change| &change.before).find(is_newer) {
            progress.set(RolloutPhase::Superseded, UnstagedPolicy::Overwritten(newer.key.clone()).to_string());
            return None;
        }
        Some(())
    }

    async fn observe(&self, rollout: &Resource, progress: &mut Progress<'_>) -> Step {
        let spec = progress.spec;
        let stages = &progress.status.stages;
        let Some((first, last)) = stages.first().zip(stages.last()) else { return Step::Begin(0) };
        let age_s = |time| progress.age_s(time).min(COMPARED_AGE_MAX_S);
        let request = StageRequest {
            mesh: rollout.key.mesh.to_string(),
            rollout: display_name(rollout).to_owned(),
            members: progress.status.members.clone(),
            rollout_age_s: age_s(progress.status.start_time.unwrap_or(first.start_time)) + 1,
            stage_age_s: age_s(last.accept_time.unwrap_or(last.start_time)),
            accept: spec.accept.clone(),
            backend: spec.find_weight(&progress.status).and(spec.strategy.backend.clone()),
        };
        progress.judge(&self.zones.observe_stage(request).await)
    }

    /// Writes the policies in the name of the author. Those of an automatic rollout are already stored.
    async fn complete(
        &self,
        rollout: &Resource,
        mut progress: Progress<'_>,
        changes: &[Change],
    ) -> Result<(), RoundError> {
        progress.complete();
        let keys = changes.iter().map(|change| change.key.clone());
        if progress.is_automatic {
            return self.release_policies(rollout, keys.collect(), progress.status).await;
        }
        let write = self.home.find_write(self.history, rollout, &progress.status);
        let address = write.as_ref().and_then(|write| write.address.as_ref()?.parse().ok());
        let token = write.as_ref().and_then(|write| write.token.as_deref());
        let author = progress.status.author.clone().unwrap_or_else(|| "unknown".to_owned());
        let via = format!("rollout {}", display_name(rollout));
        let origin = WriteOrigin { author: &author, token, address, via: Some(&via) };
        let txn =
            self.add_status(build_write(self.home.state, changes).by(&author), rollout, progress.status.clone())?;
        match history::commit(self.store, txn, &BTreeSet::<Key>::from_iter(keys), origin).await {
            Ok(_) => Ok(()),
            Err(RecordedCommitError::Encode(error)) => Err(error.into()),
            Err(RecordedCommitError::Commit(CommitError::Refused(why))) => {
                progress.set(RolloutPhase::Aborted, format!("the store refused a policy: {why}"));
                let undo = build_undo(&self.store.snapshot(), changes);
                Ok(self.store.commit(self.add_status(undo, rollout, progress.status)?).await.map(drop)?)
            }
            Err(RecordedCommitError::Commit(error)) => Err(error.into()),
        }
    }

    /// Writes the status that gives all proxies the stored versions of these policies, unless one of them has changed meanwhile.
    async fn release_policies(
        &self,
        rollout: &Resource,
        keys: Vec<Key>,
        status: RolloutStatus,
    ) -> Result<(), RoundError> {
        let txn = keys.into_iter().fold(Txn::new(), |txn, key| txn.require_as_in(self.home.state, key));
        self.store.commit(self.add_status(txn, rollout, status)?).await?;
        Ok(())
    }

    fn add_status(&self, txn: Txn, rollout: &Resource, status: RolloutStatus) -> Result<Txn, serde_json::Error> {
        if status.phase.has_ended() {
            tracing::info!(rollout = %rollout.key, phase = ?status.phase, reason = status.message, problems = ?status.problems, "a rollout ends");
        }
        let status = RolloutStatus { update_time: Some(clock::now()), ..status };
        let txn = txn.require_term(self.term).require_version(rollout.key.clone(), rollout.meta.version);
        Ok(txn.put_status(rollout.key.clone(), Spec::from_typed(status)?))
    }

    pub(super) async fn prune(&self) -> Result<(), RoundError> {
        for txn in Txn::new().require_term(self.term).delete_in_chunks(&self.home.list_surplus(clock::now())) {
            self.store.commit(txn).await?;
        }
        Ok(())
    }
}
