//! A zone judges the stages that its global control plane has given it, and takes a failing one back by itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_rollout::{RolloutPhase, RolloutStatus, StageProgress, find_active, find_stop};
use model::kri::display_name;
use model::registry::MESH_ROLLOUT;
use model::{Key, Resource, Timestamp};

use super::round::{COMPARED_AGE_MAX_S, RolloutZones, Round, RoundError};
use crate::observation::{StageObservation, StageRequest};

/// The copies in effect, each with its version and the time at which this leader first saw that version. The times of the
/// global control plane are of no use, because its clock may differ.
pub(super) type StageStarts = BTreeMap<Key, (u64, Timestamp)>;

impl<'a, Z: RolloutZones> Round<'a, Z> {
    /// The rollouts of the global control plane whose stages are in effect here.
    pub(super) fn list_copies(&self) -> impl Iterator<Item = &'a Arc<Resource>> {
        let state = self.home.state;
        let site = self.home.site;
        state.list_kind(MESH_ROLLOUT).filter(move |copy| {
            !site.is_origin_of(&copy.meta.labels)
                && find_active(copy).is_some()
                && find_stop(copy, state.in_mesh(MESH_ROLLOUT, &copy.key.mesh)).is_none()
        })
    }

    pub(super) fn update_starts(&self, previous: &StageStarts, now: Timestamp) -> StageStarts {
        let starts = self.list_copies().map(|copy| {
            let known = previous.get(&copy.key).filter(|(version, _)| *version == copy.meta.version);
            (copy.key.clone(), known.copied().unwrap_or((copy.meta.version, now)))
        });
        starts.collect()
    }

    pub(super) async fn judge_copy(&self, copy: &Resource, starts: &StageStarts) -> Result<(), RoundError> {
        let Some(((spec, status), (_, stage_start))) = find_active(copy).zip(starts.get(&copy.key)) else {
            return Ok(());
        };
        let now = clock::now();
        let age_s = |time: Timestamp| {
            u32::try_from(now.as_second() - time.as_second()).unwrap_or_default().min(COMPARED_AGE_MAX_S)
        };
        let request = StageRequest {
            mesh: copy.key.mesh.to_string(),
            rollout: display_name(copy).to_owned(),
            members: status.members.clone(),
            rollout_age_s: age_s(copy.meta.creation_time) + 1,
            stage_age_s: age_s(*stage_start),
            accept: spec.accept.clone(),
            ..StageRequest::default()
        };
        let observed = self.zones.observe_stage(request).await.answers.into_values().next();
        let Some(StageObservation { problems, calls, running, .. }) = observed.filter(|it| !it.problems.is_empty())
        else {
            return Ok(());
        };
        let problems = Vec::from_iter(problems.into_iter().map(model::shortened));
        tracing::info!(rollout = %copy.key, ?problems, "this zone takes a stage back");
        let stages =
            vec![StageProgress { start_time: *stage_start, proxies: running, calls, ..StageProgress::default() }];
        let mut stop = RolloutStatus { problems, stages, members: status.members.clone(), ..RolloutStatus::default() };
        stop.end(
            RolloutPhase::Reverted,
            format!("the stage of rollout {} failed in this zone", display_name(copy)),
            now,
        );
        self.store.commit(self.home.build_stop(copy, stop, now)?.require_term(self.term)).await?;
        Ok(())
    }
}
