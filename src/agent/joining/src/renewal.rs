//! Renews the token and the addresses of a running proxy.

use std::sync::Arc;

use anyhow::{Result, ensure};
use control_plane_client::StreamClosed;
use generation::Generation;
use join_client::Membership;
use machine::files::write;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::revocation::wait_for_revocation;
use crate::service::DataplaneFile;
use crate::state::StateDir;

/// Keeps the state directory current while its proxy runs.
pub struct MembershipRenewal {
    pub(crate) state: StateDir,
    /// The Dataplane file with which the proxy runs. A copy is stored once this generation serves.
    pub(crate) file: Option<DataplaneFile>,
    pub(crate) url: watch::Sender<String>,
    pub(crate) closed: watch::Receiver<StreamClosed>,
    /// Notified when the control plane announces other replicas.
    pub(crate) outdated: Arc<Notify>,
}

impl MembershipRenewal {
    /// Runs until it fails, and the proxy must then stop.
    ///
    /// # Errors
    /// [`crate::MachineRevoked`], or the renewal has stopped unexpectedly.
    pub async fn run(self) -> Result<()> {
        let Self { state, file, url, closed, outdated } = &self;
        let load = || async move {
            let log =
                |error: &anyhow::Error| tracing::error!(error = format!("{error:#}"), "could not renew the token");
            state.membership().inspect_err(log).ok().flatten()
        };
        let save = |renewed: Membership| async move {
            // First, so that a full disk does not keep the proxy from using them.
            if url.send_replace(renewed.urls("https")) != renewed.urls("https") {
                tracing::info!(addresses = ?renewed.addresses, "the addresses of the control plane have changed");
            }
            state.save_membership(&renewed)
        };
        let renew = async |stop: CancellationToken| {
            if let Some(Err(error)) =
                file.as_ref().map(|file| write(&state.accepted_dataplane_file(), file.text.as_bytes()))
            {
                tracing::warn!("could not keep a copy of the Dataplane file: {error:#}");
            }
            let ended = stop.run_until_cancelled(Box::pin(join_client::keep_renewed(load, save, outdated))).await;
            ensure!(ended.is_none(), "the task that renews the token has stopped unexpectedly");
            Ok(())
        };
        tokio::select! {
            failed = Generation::current().while_serving(CancellationToken::new(), renew) => failed,
            revoked = Box::pin(wait_for_revocation(state, closed.clone())) => Err(revoked.into()),
        }
    }
}
