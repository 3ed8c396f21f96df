//! The server of a global control plane for its zones.

use std::sync::Arc;
use std::time::Duration;

use actors::Arbiters;
use anyhow::{Context, Result};
use axum::Router;
use store::Store;
use tokio_util::sync::CancellationToken;
use zones::global::{ConnectedZones, GlobalInstances, GlobalSettings};

/// How long connections of zones may stay open during shutdown. The zones then connect to another replica.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The gRPC services for zones.
///
/// # Errors
/// If the actor threads cannot start.
pub(crate) fn router(
    store: Arc<dyn Store>,
    settings: GlobalSettings,
    connected: ConnectedZones,
    instances: Arc<dyn GlobalInstances>,
    draining: CancellationToken,
) -> Result<Router> {
    let arbiters = Arbiters::start(None).context("could not start the server for zones")?;
    Ok(zones::global::services(store, settings, connected, instances, arbiters, draining).into_axum_router())
}
