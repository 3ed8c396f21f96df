//! A mesh with a client and a backend, both with identities.

use std::time::Duration;

use anyhow::{Context, Result};
pub(crate) use sandbox::resources::identity;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox, Upstream};
use serde_json::{Value, json};

/// How long a change may take to be seen.
pub(crate) const SOON: Duration = Duration::from_secs(60);

/// A running mesh.
pub(crate) struct World {
    pub(crate) client: Proxy,
    client_settings: ProxySettings,
    pub(crate) backend: Proxy,
    pub(crate) control_plane: ControlPlaneProcess,
    pub(crate) sandbox: Sandbox,
    _workload: RunningWorkload,
}

/// A permission for clients by SPIFFE ID.
pub(crate) fn allow(kind: &str, value: &str) -> Value {
    json!({
        "type": "MeshTrafficPermission",
        "mesh": "default",
        "name": "allow",
        "spec": {"rules": [{"default": {"allow": [{"spiffeID": {"type": kind, "value": value}}]}}]},
    })
}

/// Permission for everybody of the trust domain.
pub(crate) fn allow_all() -> Value {
    allow("Prefix", "spiffe://default.default.mesh.local/")
}

impl World {
    /// A mesh whose certificates live for `expiry`, in which nothing is permitted yet.
    pub(crate) async fn start(expiry: &str) -> Result<Self> {
        let sandbox = Sandbox::new().await?;
        let variables = vec![("KUMA_XDS_SERVER_VERIFY_VIEWS", "true".to_owned())];
        let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
        control_plane.apply(&identity(expiry)).await?;
        let workload = RunningWorkload::start("backend").await?;
        let backend = ProxySettings::service("default", "backend-1", "backend", workload.port());
        let backend = Proxy::start(&sandbox, &control_plane, &backend).await?;
        let client_settings = ProxySettings::client(
            "default",
            "client-1",
            "client",
            vec![Upstream { kind: "MeshService", name: "backend".to_owned(), port: backend.inbound_port() }],
        );
        let client = Proxy::start(&sandbox, &control_plane, &client_settings).await?;
        let world = Self { client, client_settings, backend, control_plane, sandbox, _workload: workload };
        world.until_mtls().await?;
        Ok(world)
    }

    /// A mesh in which everybody may call everybody, and the client does.
    pub(crate) async fn permitted(expiry: &str) -> Result<Self> {
        let world = Self::start(expiry).await?;
        world.control_plane.apply(&allow_all()).await?;
        world.client.call_until(SOON, |status, _| status == 200).await.context("the client is not let in")?;
        Ok(world)
    }

    /// Ends the client's agent with its Envoy, and starts both anew.
    pub(crate) async fn restart_client(&mut self) -> Result<()> {
        self.client.process().stop().await?;
        self.client = Proxy::start(&self.sandbox, &self.control_plane, &self.client_settings).await?;
        Ok(())
    }

    async fn until_mtls(&self) -> Result<()> {
        let ready = |service: &Value| service.pointer("/status/tls/status").is_some_and(|s| s == "Ready");
        self.control_plane.until("/meshes/default/meshservices/backend", SOON, ready).await.context("no mTLS")?;
        Ok(())
    }
}
