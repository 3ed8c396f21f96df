//! Runs a subcommand of `kumactl rotate`.

use std::time::Duration;

use anyhow::Result;

use super::{control_plane_ca, mesh_ca};
use crate::cli::RotateCommand;
use crate::client::Client;
use crate::config::ApiServer;

/// Starts or resumes a rotation, and follows it.
///
/// # Errors
/// If it is refused, or after the timeout.
pub(crate) async fn run(command: &RotateCommand, server: &ApiServer, api_timeout: Duration) -> Result<()> {
    match command {
        RotateCommand::MeshCa { mesh, resume, flags } => {
            mesh_ca::run(mesh, *resume, flags, &Client::new(server, api_timeout)?).await
        }
        RotateCommand::ControlPlaneCa(flags) => control_plane_ca::run(flags, server, api_timeout).await,
    }
}
