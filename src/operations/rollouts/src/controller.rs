//! The leader's loop. It keeps nothing between two rounds, so another leader continues from the stored status.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::HistoryAction;
use futures::future::join_all;
use history::{HistoryFilter, HistoryReader, RecordedCommitError, WriteOrigin};
use model::kinds::mesh_rollout::{
    CREATED_BY_APPLY, MeshRollout, RolloutPhase, RolloutStatus, StagedPolicy, UnstagedPolicy, find_active,
};
use model::kri::display_name;
use model::labels::{MANAGED_BY, Site};
use model::registry::MESH_ROLLOUT;
use model::{Change, Document, Resource, Spec, Timestamp};
use store::{CommitError, KindFilter, Store, Txn};
use tokio::time::{Instant, timeout};

use crate::observation::{StageObservation, StageRequest, ZoneResults};
use crate::policies::{RolloutHome, build_undo, build_write, may_change_proxies};
use crate::progress::{Progress, Step};
use crate::selection::ZoneCandidates;

/// Between two rounds the loop waits four times as long as the last one took, within these limits.
const ROUND_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];
/// How often new numbers of calls are written, while a rollout progresses and while it is paused.
const REFRESH_S: [u32; 2] = [5, 30];
/// In a longer rollout, calls of this age count as those from before it, which replicas no longer have.
const COMPARED_AGE_MAX_S: u32 = call_stats::RETENTION_S * 3 / 4;
/// So many of the ended rollouts that `POST /apply` has created are kept in each mesh.
const ENDED_MAX: usize = 20;

/// Asks the zones of a global control plane, or this zone.
pub trait RolloutZones: Sync {
    /// The proxies that these policies would change.
    fn list_candidates(
        &self,
        mesh: &str,
        spec: &MeshRollout,
        policies: &[StagedPolicy],
    ) -> impl Future<Output = ZoneResults<ZoneCandidates>> + Send;

    /// How the proxies of a stage fare.
    fn observe_stage(&self, request: StageRequest) -> impl Future<Output = ZoneResults<StageObservation>> + Send;
}

/// Runs the rollouts of this control plane, as the leader of `term`. It returns when the store stops.
pub async fn run(store: &dyn Store, term: u64, site: &Site, history: &HistoryReader, zones: &impl RolloutZones) {
    loop {
        let (state, started) = (store.snapshot(), Instant::now());
        let mut changes = store.watch(Some(state.revision()), KindFilter::Only(vec![MESH_ROLLOUT]));
        let home = RolloutHome { state: &state, site, system_namespace: store.namespace_of_copies() };
        let round = Round { store, term, home, history, zones };
        let mut open = Vec::new();
        for (rollout, spec) in home.list_open() {
            open.push(round.advance(rollout, spec));
        }
        let is_idle = open.is_empty();
        for error in join_all(open).await.into_iter().chain([round.prune().await]).filter_map(Result::err) {
            if !matches!(error, RecordedCommitError::Commit(CommitError::Guard(_))) {
                tracing::warn!(%error, "could not write a rollout, will try again");
            }
        }
        drop(state);
        let pause =
            if is_idle { Duration::MAX } else { (4 * started.elapsed()).clamp(ROUND_PAUSES[0], ROUND_PAUSES[1]) };
        if let Ok(None) = timeout(pause, changes.next()).await {
            return;
        }
    }
}

struct Round<'a, Z> {
    store: &'a dyn Store,
    term: u64,
    home: RolloutHome<'a>,
    history: &'a HistoryReader,
    zones: &'a Z,
}

impl<Z: RolloutZones> Round<'_, Z> {
    async fn advance(&self, rollout: &Resource, spec: &MeshRollout) -> Result<(), RecordedCommitError> {
        let stored = RolloutStatus::from_rollout(rollout);
        let mut progress = Progress { spec, status: RolloutStatus::clone(&stored), now: Timestamp::now() };
        if let Some(changes) = self.prepare(rollout, &mut progress)
            && let Step::Begin(index) = self.observe(rollout, &mut progress).await
        {
            let last = spec.strategy.stages.len() - 1;
            if index >= last || spec.is_promoted(last) {
                return self.complete(rollout, progress, &changes).await;
            }
            let zones = self.zones.list_candidates(&rollout.key.mesh, spec, &progress.status.policies).await;
            progress.now = Timestamp::now();
            progress.begin(index, &zones, |at| changes.get(at).is_some_and(may_change_proxies));
        }
        // Numbers and messages change all the time, and each write starts another round.
        let essence = |it: &RolloutStatus| {
            (it.phase, it.stages.len(), it.stages.last().map(|it| (it.start_time, it.accept_time)), it.policies.clone())
        };
        let refresh_s = REFRESH_S[usize::from(stored.phase == RolloutPhase::Paused)];
        let is_due = progress.age_s(rollout.meta.modification_time) >= refresh_s && progress.status != *stored;
        if is_due || essence(&progress.status) != essence(&stored) {
            self.store.commit(self.add_status(Txn::new(), rollout, progress.status)?).await?;
        }
        Ok(())
    }

    /// The changes of a rollout; `None` if it ends here, or has to wait.
    fn prepare(&self, rollout: &Resource, progress: &mut Progress<'_>) -> Option<Vec<Change>> {
        let (spec, mesh) = (progress.spec, &*rollout.key.mesh);
        if spec.abort {
            progress.set(RolloutPhase::Aborted, "a user aborted it");
            return None;
        }
        // Kubernetes may have stored it without the webhooks.
        if progress.status.policies.len() != spec.policies.len()
            || progress.status.stages.len() + 1 > spec.strategy.stages.len()
            || spec.policies.is_empty()
        {
            let document =
                Document { mesh, name: &rollout.key.name, labels: &rollout.meta.labels, spec: &rollout.spec };
            let resolved = xds::validate_resource(MESH_ROLLOUT, &document)
                .into_result()
                .and_then(|()| self.home.resolve(mesh, spec));
            let (policies, changes) =
                resolved.map_err(|why| progress.set(RolloutPhase::Aborted, format!("it is invalid: {why}"))).ok()?;
            progress.status = RolloutStatus { policies, ..RolloutStatus::default() };
            // On Kubernetes, versions do not tell the order of writes to different kinds.
            let is_newer = |policy: &&Arc<Resource>| match self.home.system_namespace {
                Some(_) => policy.meta.modification_time > rollout.meta.creation_time,
                None => policy.meta.version > rollout.meta.version,
            };
            if let Some(newer) = changes.iter().flat_map(|change| &change.before).find(is_newer) {
                progress.set(RolloutPhase::Superseded, UnstagedPolicy::Overwritten(newer.key.clone()).to_string());
                return None;
            }
        }
        let changes = self.home.list_changes(mesh, spec, &progress.status.policies);
        let changes = changes.map_err(|why| progress.set(RolloutPhase::Superseded, why.to_string())).ok()?;
        if let Some(first) =
            self.find_first(mesh).filter(|it| it.key != rollout.key && progress.status.stages.is_empty())
        {
            progress.set(RolloutPhase::Pending, format!("waiting for rollout {} to end", display_name(first)));
            return None;
        }
        Some(changes)
    }

    /// A mesh has one rollout at a time, so that a failure has one suspect.
    fn find_first(&self, mesh: &str) -> Option<&Resource> {
        let active =
            self.home.state.list_kind(MESH_ROLLOUT).find(|it| *it.key.mesh == *mesh && find_active(it).is_some());
        let waiting = self.home.list_open().map(|(rollout, _)| rollout).filter(|it| *it.key.mesh == *mesh);
        active.or_else(|| waiting.min_by_key(|it| it.meta.creation_time)).map(Arc::as_ref)
    }

    async fn observe(&self, rollout: &Resource, progress: &mut Progress<'_>) -> Step {
        let stages = &progress.status.stages;
        let Some((first, last)) = stages.first().zip(stages.last()) else { return Step::Begin(0) };
        let request = StageRequest {
            mesh: rollout.key.mesh.to_string(),
            rollout: display_name(rollout).to_owned(),
            members: progress.status.members.clone(),
            rollout_age_s: progress.age_s(first.start_time).min(COMPARED_AGE_MAX_S) + 1,
            stage_age_s: progress.age_s(last.accept_time.unwrap_or(last.start_time)).min(COMPARED_AGE_MAX_S),
        };
        progress.judge(&self.zones.observe_stage(request).await)
    }

    /// Writes the policies in the name of the user who created the rollout.
    async fn complete(
        &self,
        rollout: &Resource,
        mut progress: Progress<'_>,
        changes: &[Change],
    ) -> Result<(), RecordedCommitError> {
        if let Some(policies) = progress.name_untested() {
            progress.status.notes.insert(format!("There is no evidence for {policies}: too few calls were seen."));
        } else if progress.status.members.is_empty() {
            progress.status.notes.insert("No proxy was in any stage.".to_owned());
        }
        progress.set(RolloutPhase::Completed, "the policies are written");
        let [mesh, kind, name] =
            [&*rollout.key.mesh, MESH_ROLLOUT.name, &rollout.key.name].map(|it| Some(it.to_owned()));
        let filter = HistoryFilter { mesh, kind, name, count: history::PER_RESOURCE_MAX, ..HistoryFilter::default() };
        let entries = self.history.page(self.home.state, &filter).items;
        let creation = entries.iter().find(|entry| entry.action == HistoryAction::Created);
        let (author, via) = (
            creation.and_then(|it| it.author.as_deref()).unwrap_or("unknown"),
            format!("rollout {}", display_name(rollout)),
        );
        let origin =
            WriteOrigin { author, address: creation.and_then(|it| it.address.as_ref()?.parse().ok()), via: Some(&via) };
        let txn =
            self.add_status(build_write(self.home.state, changes).by(author), rollout, progress.status.clone())?;
        let subjects = BTreeSet::from_iter(changes.iter().map(|change| change.key.clone()));
        match history::commit(self.store, txn, &subjects, origin).await {
            Err(RecordedCommitError::Commit(CommitError::Refused(why))) => {
                progress.set(RolloutPhase::Aborted, format!("the store refused a policy: {why}"));
                let undo = build_undo(&self.store.snapshot(), changes);
                Ok(self.store.commit(self.add_status(undo, rollout, progress.status)?).await.map(drop)?)
            }
            result => result.map(drop),
        }
    }

    fn add_status(&self, txn: Txn, rollout: &Resource, status: RolloutStatus) -> Result<Txn, serde_json::Error> {
        if status.phase.has_ended() {
            tracing::info!(rollout = %rollout.key, phase = ?status.phase, reason = status.message, problems = ?status.problems, "a rollout ends");
        }
        let txn = txn.require_term(self.term).require_version(rollout.key.clone(), rollout.meta.version);
        Ok(txn.put_status(rollout.key.clone(), Spec::from_typed(status)?))
    }

    /// A tool such as Flux would create any other rollout again, and so repeat it.
    async fn prune(&self) -> Result<(), RecordedCommitError> {
        let mut ended = Vec::from_iter(self.home.state.list_kind(MESH_ROLLOUT));
        ended.retain(|it| {
            it.label(MANAGED_BY) == Some(CREATED_BY_APPLY) && RolloutStatus::from_rollout(it).phase.has_ended()
        });
        ended.sort_by_key(|it| (Arc::clone(&it.key.mesh), std::cmp::Reverse(it.meta.modification_time)));
        let surplus =
            ended.chunk_by(|a, b| a.key.mesh == b.key.mesh).flat_map(|of_mesh| of_mesh.iter().skip(ENDED_MAX));
        let keys = Vec::from_iter(surplus.map(|rollout| rollout.key.clone()));
        for txn in Txn::new().delete_in_chunks(&keys) {
            self.store.commit(txn).await?;
        }
        Ok(())
    }
}
