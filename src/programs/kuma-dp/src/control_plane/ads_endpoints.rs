//! Gives the running Envoy of a joined proxy the current addresses of the control plane, in an EDS file that it watches.
//!
//! EDS takes only IP addresses, so names are resolved here. A change does not end an open stream.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::ads_cluster::endpoint;
use super::client::addresses;
use crate::credentials::{ads_cluster, config_source};
use crate::log::RepeatFilter;
use crate::machine::private_files;
use crate::settings::ControlPlane;

/// As often as Envoy resolves names.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The EDS file of the cluster for ADS and HDS.
pub(crate) struct AdsEndpoints {
    control_plane: ControlPlane,
    cluster_name: Value,
    path: PathBuf,
    /// Each address with its host.
    written: Option<BTreeMap<SocketAddr, String>>,
}

impl AdsEndpoints {
    /// Writes the file, and makes the bootstrap refer to it.
    ///
    /// # Errors
    /// When the work directory cannot be written.
    pub(crate) async fn install(bootstrap: &mut Value, control_plane: &ControlPlane, work_dir: &Path) -> Result<Self> {
        let cluster = ads_cluster(bootstrap).context("the bootstrap has no cluster for ADS")?;
        let path = work_dir.join("kuma-eds-control-plane.json");
        cluster["type"] = json!("EDS");
        cluster["edsClusterConfig"] = json!({"edsConfig": config_source(&path)});
        if let Value::Object(fields) = cluster {
            fields.remove("loadAssignment");
        }
        let mut endpoints =
            Self { control_plane: control_plane.clone(), cluster_name: cluster["name"].clone(), path, written: None };
        endpoints.update().await?;
        Ok(endpoints)
    }

    /// Passes changes on to Envoy until `stop`. A failed write is logged and repeated.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<()> {
        let mut logged = RepeatFilter::default();
        while stop.run_until_cancelled(tokio::time::sleep(REFRESH_INTERVAL)).await.is_some() {
            if let Some(Err(error)) = stop.run_until_cancelled(self.update()).await
                && logged.allows(&error.to_string())
            {
                tracing::error!("Envoy keeps the former addresses of the control plane, will try again: {error:#}");
            }
        }
        Ok(())
    }

    async fn update(&mut self) -> Result<()> {
        let addresses = addresses(&self.control_plane)?;
        let resolved = addresses.sockets().await;
        // A name keeps its addresses while DNS fails.
        let mut sockets = self.written.clone().unwrap_or_default();
        sockets.retain(|_, name| {
            addresses.hosts().any(|(host, _)| host == name.as_str()) && resolved.iter().all(|(_, host)| *host != *name)
        });
        sockets.extend(resolved);
        if self.written.as_ref() == Some(&sockets) {
            return Ok(());
        }
        let named = |(socket, host): (&SocketAddr, &String)| {
            let mut value = endpoint((&socket.ip().to_string(), socket.port()));
            value["endpoint"]["hostname"] = json!(host);
            value
        };
        let assignment = json!({
            "@type": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            "clusterName": self.cluster_name,
            "endpoints": [{"lbEndpoints": sockets.iter().map(named).collect::<Value>()}],
        });
        private_files::write_generated(&self.path, json!({"resources": [assignment]}).to_string().as_bytes())?;
        self.written = Some(sockets);
        Ok(())
    }
}
