//! Decides which rollout of a mesh runs next. A mesh has one at a time, so that a failure has one suspect.

use std::sync::Arc;

use model::kinds::mesh_rollout::{RolloutPhase, RolloutStatus, find_active, find_stop, is_automatic};
use model::labels::MANAGED_BY;
use model::registry::MESH_ROLLOUT;
use model::{Key, Resource, Timestamp};

use crate::policies::RolloutHome;

/// So many of the ended rollouts that the control plane has created are kept in each mesh.
const ENDED_MAX: usize = 20;
/// A rollout that has given way waits this long before a paused one gives way to it in turn.
const REQUEUE_PAUSE_S: i64 = 600;
/// No rollout keeps an automatic one waiting for longer.
const TURN_MAX_S: i64 = 3600;
/// Kubernetes stores the status of a new rollout separately. After this time it is lost.
const STATUS_DELAY_MAX_S: i64 = 60;

/// Whether an automatic rollout lacks the status that it is created with.
pub(crate) fn is_incomplete(rollout: &Resource) -> bool {
    is_automatic(rollout) && RolloutStatus::from_rollout(rollout).policies.is_empty()
}

impl<'a> RolloutHome<'a> {
    fn list_pending(self, mesh: &str) -> impl Iterator<Item = (&'a Arc<Resource>, Arc<RolloutStatus>)> {
        let open = self
            .list_open()
            .filter(move |(it, spec)| *it.key.mesh == *mesh && spec.stops.is_none() && !is_incomplete(it));
        let all = open.map(|(rollout, _)| (rollout, RolloutStatus::from_rollout(rollout)));
        all.filter(|(_, status)| status.phase == RolloutPhase::Pending)
    }

    /// The rollout that runs in a mesh, or else the one that has waited longest.
    pub(crate) fn find_first(self, mesh: &'a str) -> Option<&'a Arc<Resource>> {
        let all = || self.state.in_mesh(MESH_ROLLOUT, mesh);
        let active = all().find(|it| find_active(it).is_some() && find_stop(it, all()).is_none());
        let oldest =
            || self.list_pending(mesh).min_by_key(|(it, status)| status.requeue_time.unwrap_or(it.meta.creation_time));
        active.or_else(|| oldest().map(|(rollout, _)| rollout))
    }

    /// Whether an active rollout must give way to a waiting one. Otherwise a change that gets no calls or no approval would keep
    /// all stored changes of the mesh from the proxies.
    pub(crate) fn must_give_way(self, rollout: &Resource, status: &RolloutStatus, now: Timestamp) -> bool {
        let age_s = |time: Timestamp| now.as_second() - time.as_second();
        let is_stuck = is_automatic(rollout) && status.phase == RolloutPhase::Paused;
        let is_overdue = status.phase.is_active() && status.start_time.is_some_and(|time| age_s(time) >= TURN_MAX_S);
        self.list_pending(&rollout.key.mesh).any(|(waiting, status)| {
            (is_stuck || is_overdue && is_automatic(waiting))
                && status.requeue_time.is_none_or(|time| age_s(time) >= REQUEUE_PAUSE_S)
        })
    }

    /// The rollouts to delete. Those that a user has created stay, because a tool such as Flux would create them again.
    pub(crate) fn list_surplus(self, now: Timestamp) -> Vec<Key> {
        let all = || self.state.list_kind(MESH_ROLLOUT);
        let stops =
            Vec::from_iter(all().filter_map(|copy| find_stop(copy, self.state.in_mesh(MESH_ROLLOUT, &copy.key.mesh))));
        let own = || all().filter(|it| it.label(MANAGED_BY).is_some() && self.site.is_origin_of(&it.meta.labels));
        let mut ended = Vec::from_iter(own().filter_map(|rollout| {
            let status = RolloutStatus::from_rollout(rollout);
            let is_needed = status.holds_policies() || stops.iter().any(|stop| stop.key == rollout.key);
            let end_time = status.end_time.unwrap_or(rollout.meta.modification_time);
            (status.phase.has_ended() && !is_needed).then_some((&rollout.key, end_time))
        }));
        ended.sort_by_key(|(key, end_time)| (&key.mesh, std::cmp::Reverse(*end_time)));
        let old = ended.chunk_by(|a, b| a.0.mesh == b.0.mesh).flat_map(|of_mesh| of_mesh.iter().skip(ENDED_MAX));
        let lost = own()
            .filter(|it| is_incomplete(it) && now.as_second() - it.meta.creation_time.as_second() > STATUS_DELAY_MAX_S);
        old.map(|(key, _)| *key).chain(lost.map(|rollout| &rollout.key)).cloned().collect()
    }
}
