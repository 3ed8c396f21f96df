//! Takes a completed rollout back.

use model::Resource;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPhase, RolloutStatus, UnstagedPolicy, is_same_for_proxies};
use model::kri::display_name;

use crate::policies::RolloutHome;

/// Why a rollout cannot be undone.
#[derive(Debug, thiserror::Error)]
pub enum UndoError {
    #[error("rollout {0} has not ended: run `kumactl rollout abort {0}`")]
    Open(String),
    #[error("rollout {0} did not complete, so there is nothing to undo")]
    Incomplete(String),
    #[error("{0} has changed since this rollout: restore a version with `kumactl history` and `kumactl rollback`")]
    Changed(String),
    #[error(transparent)]
    Policy(#[from] UnstagedPolicy),
}

impl RolloutHome<'_> {
    /// The rollout that restores the previous policies.
    ///
    /// # Errors
    /// If the rollout is not completed, or if that would overwrite a later change.
    pub fn plan_undo(self, rollout: &Resource) -> Result<MeshRollout, UndoError> {
        let name = display_name(rollout).to_owned();
        let status = RolloutStatus::from_rollout(rollout);
        let spec = match rollout.spec::<MeshRollout>() {
            Some(spec) if status.phase == RolloutPhase::Completed => spec,
            _ if status.phase.has_ended() => return Err(UndoError::Incomplete(name)),
            _ => return Err(UndoError::Open(name)),
        };
        for (policy, staged) in spec.policies.iter().zip(&status.policies) {
            let Some(key) = staged.key(&rollout.key.mesh) else { continue };
            let delivered = policy.read_version(&key, &staged.labels)?;
            if !is_same_for_proxies([delivered.as_ref(), self.state.get(&key)]) {
                return Err(UndoError::Changed(format!("{} {}", key.kind, key.name)));
            }
        }
        Ok(spec.build_undo(&status)?)
    }
}
