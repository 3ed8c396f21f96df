//! The receivers of telemetry that are services of the mesh. Envoy has a socket for each, and adds the identity of the proxy.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use dynamic_config::DocumentHandler;
use tokio::sync::watch;

/// The sockets by the `host:port` that they lead to. Clones share them.
#[derive(Clone, Default)]
pub struct MeshReceivers {
    work_dir: String,
    sockets: Arc<watch::Sender<BTreeMap<String, String>>>,
}

impl MeshReceivers {
    pub fn new(work_dir: &str) -> Self {
        Self { work_dir: work_dir.to_owned(), ..Self::default() }
    }

    /// `None` for a receiver outside the mesh.
    pub(crate) fn find_socket(&self, address: &str) -> Option<PathBuf> {
        self.sockets.borrow().get(address).map(|stem| machine::socket_path(&self.work_dir, stem).into())
    }
}

impl DocumentHandler for MeshReceivers {
    fn path(&self) -> &'static str {
        "/receivers"
    }

    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let sockets = body.map(serde_json::from_slice).transpose().context("the list of receivers is invalid")?;
        self.sockets.send_replace(sockets.unwrap_or_default());
        Ok(())
    }
}
