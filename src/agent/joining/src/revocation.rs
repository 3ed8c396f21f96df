//! Stops the proxy of a revoked machine. That ends its open connections, which the servers would keep.

use std::io::ErrorKind;
use std::path::Path;

use join_client::{JoinError, JoinRefusal};
use tokio::sync::watch;

use super::state::StateDir;
use crate::cache;
use crate::envoy::replica;
use crate::envoy::stream_status::StreamClosed;

/// The exit code after a revocation (`EX_NOPERM` of sysexits.h). systemd does not restart the proxy then.
pub(crate) const REVOKED_EXIT_CODE: u8 = 77;

/// The control plane has confirmed that the machine was revoked.
#[derive(Debug, thiserror::Error)]
#[error("the proxy stops, because {}", JoinRefusal::Revoked)]
pub(crate) struct MachineRevoked;

/// Asks the control plane whenever it refuses the stream of the proxy. A refusal alone is not enough: it can have other causes,
/// and the proxy then goes on with its last configuration.
pub(super) async fn wait_for_revocation(state: &StateDir, mut closed: watch::Receiver<StreamClosed>) -> MachineRevoked {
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

/// Deletes the private keys and the configuration of a proxy that has stopped. Its own tasks may not have got that far.
pub(super) fn delete_configuration(work_dir: &Path) {
    for directory in [cache::DIRECTORY, replica::DIRECTORY].map(|name| work_dir.join(name)) {
        if let Err(error) = std::fs::remove_dir_all(&directory)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "could not delete {}", directory.display());
        }
    }
}
