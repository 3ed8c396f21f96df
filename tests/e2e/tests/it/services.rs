//! A mesh with some applications, and a client that may call them.

use anyhow::{Context, Result};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox, Upstream};
use serde_json::{Value, json};
use test_support::poll;

use crate::application::{Application, exchange, request};
use crate::world::{SOON, allow_all, identity};

/// A running mesh. The client has no inbound.
pub(crate) struct Services {
    pub(crate) client: Proxy,
    pub(crate) proxies: Vec<Proxy>,
    pub(crate) control_plane: ControlPlaneProcess,
    pub(crate) sandbox: Sandbox,
}

/// A reference to a service by its name.
pub(crate) fn service(name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}})
}

impl Services {
    /// Starts a mesh in which each application is a service of this name.
    pub(crate) async fn start(applications: &[(&str, &Application)]) -> Result<Self> {
        let ports: Vec<_> = applications.iter().map(|(name, application)| (*name, application.port())).collect();
        Self::with_protocol("http", &ports).await
    }

    /// The same for any workloads on these ports. The first must answer a request of HTTP.
    pub(crate) async fn with_protocol(protocol: &'static str, applications: &[(&str, u16)]) -> Result<Self> {
        Self::with_settings(ControlPlaneSettings::default(), protocol, applications).await
    }

    /// The same with settings for the control plane.
    pub(crate) async fn with_settings(
        settings: ControlPlaneSettings,
        protocol: &'static str,
        applications: &[(&str, u16)],
    ) -> Result<Self> {
        let sandbox = Sandbox::new().await?;
        let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", settings).await?;
        control_plane.apply(&identity("24h")).await?;
        control_plane.apply(&allow_all()).await?;
        let mut proxies = Vec::new();
        for (name, port) in applications {
            let settings = ProxySettings { protocol, ..ProxySettings::service("default", name, name, *port) };
            proxies.push(Proxy::start(&sandbox, &control_plane, &settings).await?);
        }
        let outbounds = applications.iter().zip(&proxies).map(|((name, _), proxy)| Upstream {
            kind: "MeshService",
            name: (*name).to_owned(),
            port: proxy.inbound_port(),
        });
        let client = ProxySettings::client("default", "client", "client", outbounds.collect());
        let client = Proxy::start(&sandbox, &control_plane, &client).await?;
        for (name, _) in applications {
            let is_ready = |service: &Value| service.pointer("/status/tls/status").is_some_and(|s| s == "Ready");
            let path = format!("/meshes/default/meshservices/{name}");
            control_plane.until(&path, SOON, is_ready).await.context("no mTLS")?;
        }
        client.call_until(SOON, |status, _| status == 200).await?;
        Ok(Self { client, proxies, control_plane, sandbox })
    }

    /// Writes a resource of the mesh and waits until every proxy works by it and by nothing older.
    pub(crate) async fn apply(&self, kind: &str, name: &str, spec: Value) -> Result<()> {
        let resource = json!({"type": kind, "mesh": "default", "name": name, "spec": spec});
        apply(&self.control_plane, self.proxies.iter().chain([&self.client]), &resource).await
    }

    /// The control plane.
    pub(crate) fn control_plane(&self) -> &ControlPlaneProcess {
        &self.control_plane
    }

    /// The port at which the client finds a service, by its place at the start.
    pub(crate) fn port(&self, at: usize) -> Result<u16> {
        self.client.outbound_port(at).context("no such outbound")
    }

    /// What the first service answers to the client.
    pub(crate) async fn ask(&self, method: &str, path: &str, headers: &str) -> Result<String> {
        exchange(self.port(0)?, &request(method, path, headers)).await
    }
}

/// Writes a resource and waits until these proxies work by it and by nothing older.
pub(crate) async fn apply(
    control_plane: &ControlPlaneProcess,
    proxies: impl IntoIterator<Item = &Proxy>,
    resource: &Value,
) -> Result<()> {
    let revision = control_plane.write(resource).await?;
    let has_arrived = |propagation: &Value| propagation["complete"] == true;
    control_plane.until(&format!("/propagation?revision={revision}"), SOON, has_arrived).await?;
    for proxy in proxies {
        until_settled(proxy).await?;
    }
    Ok(())
}

/// Waits until no listener is about to take over from another: the connections of the former one end.
async fn until_settled(proxy: &Proxy) -> Result<()> {
    let changing = async || proxy.admin("/stats?filter=listener_manager.total.*(warming|draining)").await;
    let is_none = |stats: &String| !stats.is_empty() && stats.lines().all(|line| line.ends_with(": 0"));
    poll(&format!("the listeners of {} are settled", proxy.name()), SOON, changing, is_none).await.map(drop)
}
