//! A zone under a global control plane: a control plane of its own, a zone ingress and a zone egress.

use anyhow::{Context, Result};
use serde_json::json;

use crate::Sandbox;
use crate::control_plane::{ControlPlaneProcess, ControlPlaneSettings};
use crate::proxy::{JoinRole, Proxy};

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
    /// Joins a zone and its proxies. It connects to a port of the global control plane: its own, or one that leads there.
    ///
    /// # Errors
    /// When it does not come up.
    pub async fn start(sandbox: &Sandbox, name: &'static str, global: &ControlPlaneProcess, port: u16) -> Result<Self> {
        let control_plane = ControlPlaneProcess::join(sandbox, name, global, port).await?;
        let join = async |kind, role| Proxy::join(sandbox, &control_plane, &format!("{name}-{kind}"), role).await;
        let (ingress, egress) = tokio::try_join!(join("ingress", JoinRole::Ingress), join("egress", JoinRole::Egress))?;
        Ok(Self { name, control_plane, ingress, egress })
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
