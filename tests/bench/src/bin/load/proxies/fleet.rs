//! The running proxies.

use std::sync::Arc;

use anyhow::{Context, Result};
use tokio::task::{AbortHandle, JoinSet};

use super::board::Board;
use super::proxy::Proxy;
use super::stream::Dialer;
use crate::mesh::{MESH, Mesh, workload};
use crate::target::Target;

/// Proxies that run until they are stopped or the fleet is dropped.
pub(crate) struct Fleet {
    pub(crate) board: Arc<Board>,
    /// The proxies in the order of their start.
    pub(crate) proxies: Vec<AbortHandle>,
    mesh: Mesh,
    dialer: Arc<Dialer>,
    tokens_by_service: Vec<String>,
    tasks: JoinSet<()>,
}

impl Fleet {
    /// Gets a token for each workload.
    pub(crate) async fn new(target: &Target) -> Result<Self> {
        let (control_plane, mesh) = (&target.control_plane, target.mesh);
        let mut tokens_by_service = Vec::new();
        for service in 0..mesh.services {
            tokens_by_service.push(control_plane.dataplane_token(MESH, "", &workload(service)).await?);
        }
        let ca = std::fs::read_to_string(control_plane.ca_file()).context("the control plane has no certificate")?;
        let dialer = Arc::new(Dialer::new(ca, control_plane.dp_port())?);
        Ok(Self { board: Arc::default(), proxies: Vec::new(), mesh, dialer, tokens_by_service, tasks: JoinSet::new() })
    }

    /// Starts the proxy of a Pod. Unless its Dataplane is stored, it registers one.
    pub(crate) fn start(&mut self, pod: usize, is_stored: bool) {
        let token = self.tokens_by_service[self.mesh.service(pod)].clone();
        let proxy = Proxy::new(self.mesh, pod, is_stored, Arc::clone(&self.board));
        self.proxies.push(self.tasks.spawn(proxy.run(Arc::clone(&self.dialer), token)));
    }

    /// Starts the proxy of a stored Dataplane that no figure or goal counts.
    pub(crate) fn start_unmeasured(&mut self, pod: usize) {
        let token = self.tokens_by_service[self.mesh.service(pod)].clone();
        self.tasks.spawn(Proxy::new(self.mesh, pod, true, Arc::default()).run(Arc::clone(&self.dialer), token));
    }

    /// Stops all proxies.
    pub(crate) async fn disconnect(mut self) {
        self.tasks.shutdown().await;
    }
}
