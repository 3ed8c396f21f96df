//! Rollouts that keep a change from some proxies.

use std::sync::Arc;

use model::kinds::mesh_rollout::{RolloutPhase, find_active, find_stop, name_policies};
use model::labels::Site;
use model::registry::MESH_ROLLOUT;
use model::{Fault, FaultReason, Resource};
use store::State;

/// The rollouts that have proxies in this zone, those that wait for an operator here, and the policies that are held back.
pub(super) fn list_open(state: &State, site: &Site) -> Vec<Fault> {
    let mut found = Vec::from_iter(state.list_held().filter_map(|(key, _)| state.describe_hold(key)));
    let is_running =
        |rollout: &&Arc<Resource>| find_stop(rollout, state.in_mesh(MESH_ROLLOUT, &rollout.key.mesh)).is_none();
    for rollout in state.list_kind(MESH_ROLLOUT).filter(is_running) {
        let Some((spec, status)) = find_active(rollout) else { continue };
        if status.phase == RolloutPhase::Paused {
            found.push(Fault::new(&rollout.key, FaultReason::RolloutPaused, &*status.message));
        }
        if let Some(members) = site.zone().and_then(|zone| status.members.get(zone)) {
            let message = format!("the change of {} is in effect on {members}", name_policies(&spec.policies));
            found.push(Fault::new(&rollout.key, FaultReason::RolloutInProgress, message));
        }
    }
    found
}
