//! One Envoy, connected to a control plane in this process.

use std::path::Path;

use anyhow::{Context, Result};
use sandbox::Process;
use serde_json::{Value, json};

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

/// Starts Envoy in `dir`; it ends when the process is dropped.
pub(crate) fn start(binary: &Path, dir: &Path, node: &str, metadata: &Value, control_plane: u16) -> Result<Process> {
    let path = dir.join(format!("{node}.json"));
    std::fs::write(&path, bootstrap(node, metadata, control_plane).to_string()).context("no bootstrap")?;
    let path = path.display().to_string();
    let arguments =
        ["-c", &path, "--use-dynamic-base-id", "--concurrency", "1", "--log-level", "critical", "--drain-time-s", "0"];
    Process::start("Envoy", binary, &arguments, &[], dir.join(format!("{node}.log")))
}
