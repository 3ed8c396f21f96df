//! A zone under a global control plane: a control plane of its own, a zone ingress and a zone egress.

use anyhow::{Context, Result};
use serde_json::json;

use crate::Sandbox;
use crate::control_plane::{ControlPlaneProcess, ControlPlaneSettings};
use crate::proxy::{Proxy, ZoneProxyKind};

/// The variables of a global control plane.
pub fn global_settings() -> ControlPlaneSettings {
    ControlPlaneSettings { variables: vec![("KUMA_MODE", "global".to_owned())] }
}

/// The variables of a zone that connects to a port of the global control plane, with a new token. The token is in the
/// file `<name>.token` of the sandbox.
///
/// # Errors
/// When the global control plane gives no token.
pub async fn zone_settings(
    sandbox: &Sandbox,
    name: &str,
    global: &ControlPlaneProcess,
    port: u16,
) -> Result<ControlPlaneSettings> {
    let wanted = json!({"zone": name, "scope": ["cp"], "validFor": "24h"});
    let token = global.token("zone", &wanted).await?;
    let token_file = sandbox.dir().join(format!("{name}.token"));
    std::fs::write(&token_file, token).context("could not write a token")?;
    let variables = vec![
        ("KUMA_MULTIZONE_ZONE_NAME", name.to_owned()),
        ("KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS", format!("grpcs://localhost:{port}")),
        ("KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE", global.ca_file().display().to_string()),
        ("KUMA_MULTIZONE_ZONE_KDS_AUTH_TOKEN_PATH", token_file.display().to_string()),
    ];
    Ok(ControlPlaneSettings { variables })
}

/// A running zone.
#[derive(Debug)]
pub struct SandboxZone {
    /// Its name.
    pub name: &'static str,
    /// Its control plane.
    pub control_plane: ControlPlaneProcess,
    /// Takes requests from other zones.
    pub ingress: Proxy,
    /// Makes requests to external services.
    pub egress: Proxy,
}

impl SandboxZone {
    /// Starts a zone that connects to a port of the global control plane: its own, or one that leads there.
    ///
    /// # Errors
    /// When it does not come up.
    pub async fn start(
        sandbox: &Sandbox,
        mesh: &str,
        name: &'static str,
        global: &ControlPlaneProcess,
        port: u16,
    ) -> Result<Self> {
        let settings = zone_settings(sandbox, name, global, port).await?;
        let control_plane = ControlPlaneProcess::start(sandbox, name, settings).await?;
        let proxy = |kind: &str, listener| {
            let name = format!("{name}-{kind}");
            let control_plane = &control_plane;
            async move { Proxy::launch_zone_proxy(sandbox, control_plane, mesh, &name, listener, Vec::new()).await }
        };
        let ingress = proxy("ingress", ZoneProxyKind::Ingress).await?;
        let egress = proxy("egress", ZoneProxyKind::Egress).await?;
        let address = json!({
            "type": "MeshZoneAddress",
            "mesh": mesh,
            "name": "ingress",
            "labels": {"kuma.io/origin": "zone"},
            "spec": {"address": "127.0.0.1", "port": ingress.inbound_port()},
        });
        control_plane.apply(&address).await?;
        Ok(Self { name, control_plane, ingress, egress })
    }

    /// Waits until both zone proxies are ready.
    ///
    /// # Errors
    /// When one does not become ready.
    pub async fn ready(&mut self) -> Result<()> {
        self.ingress.ready().await?;
        self.egress.ready().await
    }

    /// Stops its processes in order.
    ///
    /// # Errors
    /// When one cannot be waited for.
    pub async fn stop(&mut self) -> Result<()> {
        for process in [self.ingress.process(), self.egress.process(), self.control_plane.process()] {
            process.stop().await?;
        }
        Ok(())
    }
}
