//! Stops the proxy of a revoked machine. That ends its open connections, which the servers would keep.

use control_plane_client::StreamClosed;
use join_client::{JoinError, JoinRefusal};
use tokio::sync::watch;

use crate::state::StateDir;

/// The exit code after a revocation (`EX_NOPERM` of sysexits.h). systemd does not restart the proxy then.
pub const REVOKED_EXIT_CODE: u8 = 77;

/// The control plane has confirmed that the machine was revoked.
#[derive(Debug, thiserror::Error)]
#[error("the proxy stops, because {}", JoinRefusal::Revoked)]
pub struct MachineRevoked;

/// Asks the control plane whenever it refuses the stream of the proxy. A refusal alone is not enough: it can have other causes,
/// and the proxy then goes on with its last configuration.
pub(crate) async fn wait_for_revocation(state: &StateDir, mut closed: watch::Receiver<StreamClosed>) -> MachineRevoked {
    while closed.changed().await.is_ok() {
        let is_refusal = closed.borrow_and_update().is_refusal;
        if is_refusal
            && !state.is_membership_ending()
            && let Ok(Some(membership)) = state.membership()
            && matches!(membership.renew().await, Err(JoinError::Refused(JoinRefusal::Revoked)))
        {
            return MachineRevoked;
        }
    }
    std::future::pending().await
}
