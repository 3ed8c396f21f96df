//! One Envoy, connected to a control plane in this process.

use std::path::PathBuf;

use anyhow::{Context, Result};
use sandbox::Process;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::documents;
use crate::mesh::Mesh;

/// The bootstrap of a proxy: its node and where the control plane listens.
fn bootstrap(node: &str, metadata: &Value, control_plane: u16) -> Value {
    let endpoint = json!({"address": {"socketAddress": {"address": "127.0.0.1", "portValue": control_plane}}});
    let http2 = json!({
        "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
        "explicitHttpConfig": {"http2ProtocolOptions": {}},
    });
    let ads = json!({"ads": {}, "resourceApiVersion": "V3", "initialFetchTimeout": "0s"});
    json!({
        "node": {"id": node, "cluster": "client", "metadata": metadata},
        "dynamicResources": {
            "adsConfig": {
                "apiType": "DELTA_GRPC", "transportApiVersion": "V3",
                "grpcServices": [{"envoyGrpc": {"clusterName": "control_plane"}}],
            },
            "cdsConfig": ads, "ldsConfig": ads,
        },
        // As every proxy has it.
        "layeredRuntime": {"layers": [{"name": "kuma", "staticLayer": {
            "re2.max_program_size.error_level": u32::MAX, "re2.max_program_size.warn_level": u32::MAX,
        }}]},
        "staticResources": {"clusters": [{
            "name": "control_plane", "type": "STATIC", "connectTimeout": "5s",
            "typedExtensionProtocolOptions": {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": http2},
            "loadAssignment": {"clusterName": "control_plane", "endpoints": [{"lbEndpoints": [{"endpoint": endpoint}]}]},
        }]},
    })
}

/// A running Envoy. It stops when this is dropped.
pub(crate) struct Envoy {
    pub(crate) process: Process,
    pub(crate) binary: PathBuf,
    admin_port: u16,
    _dir: TempDir,
}

impl Envoy {
    /// Starts the proxy `client`, and waits until it has a configuration.
    pub(crate) async fn connect(mesh: &Mesh) -> Result<Self> {
        let [inbound, outbound] = sandbox::free_ports()?;
        mesh.put(&documents::dataplane("client", [inbound, outbound])).await?;
        mesh.reconcile()?;
        Self::start(mesh).await
    }

    /// The same for a mesh that already has the Dataplane.
    pub(crate) async fn start(mesh: &Mesh) -> Result<Self> {
        let test = std::env::current_exe()?;
        let binary = sandbox::envoy::find_or_fetch(test.ancestors().nth(2).unwrap_or(&test)).await?;
        let dir = tempfile::tempdir()?;
        let [admin_listener, admin_port, readiness] = sandbox::free_ports()?;
        let metadata = json!({
            "dataplane.proxyType": "dataplane", "dataplane.admin.port": admin_listener.to_string(),
            "dataplane.readinessReporter.port": readiness.to_string(), "workdir": dir.path(),
            "features": ["feature-call-reports-2", "feature-handshake-reports", "feature-loss-reports"],
        });
        let mut config = bootstrap("m.client", &metadata, mesh.port);
        config["admin"] = json!({"address": {"socketAddress": {"address": "127.0.0.1", "portValue": admin_port}}});
        let path = dir.path().join("bootstrap.json").display().to_string();
        std::fs::write(&path, config.to_string()).context("no bootstrap")?;
        let arguments = [
            "-c",
            &path,
            "--use-dynamic-base-id",
            "--concurrency",
            "1",
            "--log-level",
            "critical",
            "--drain-time-s",
            "0",
        ];
        let process = Process::start("Envoy", &binary, &arguments, &[], dir.path().join("envoy.log"))?;
        mesh.until_connected(1).await?;
        Ok(Self { process, binary, admin_port, _dir: dir })
    }

    /// Reads a page of the admin API.
    pub(crate) async fn admin(&self, page: &str) -> Result<String> {
        let client = sandbox::http_client().build()?;
        Ok(client.get(format!("http://127.0.0.1:{}/{page}", self.admin_port)).send().await?.text().await?)
    }
}
