//! What the servers share: limits, certificates, readiness and shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use futures::future::BoxFuture;
use raft::RaftStore;
use rustls::ServerConfig;
use server::http::{HttpServer, HttpServerSettings, HttpVersions, OpenConnections};
use server::tls_files::{ServedCertificate, TlsFiles};
use status::StatusService;
use tokio_util::sync::CancellationToken;
use webhooks::ControlPlaneWebhooks;
use zones::global::{ConnectedZones, GlobalInstances};

use crate::readiness::{Part, Readiness};
use crate::server::certificate_status::{CertificateStatus, REPLACE, ROTATE};
use crate::server::certificates::{self, server_config};
use crate::server::client_limits::{Server, SharedLimits};
use crate::server::group_certificate::GroupCertificate;
use crate::server::machine_access::MachineAccess;
use crate::server::quorum::QuorumWatch;
use crate::settings::{Listener, Settings, StoreSettings, TlsSection};
use crate::zones::gone_instances::Instances;

/// What the servers share.
pub(crate) struct ServerContext {
    pub(crate) instance_id: String,
    pub(crate) limits: SharedLimits,
    pub(crate) readiness: Readiness,
    /// Cancelled when the control plane stops.
    pub(crate) drain: CancellationToken,
    /// The servers by name. Each serves from when it is polled until `drain`.
    pub(crate) servers: Vec<(&'static str, BoxFuture<'static, ()>)>,
    /// The certificates whose files may change.
    pub(crate) certificate_files: Vec<Arc<ServedCertificate>>,
    /// The certificate from the CA of the group, and its issuer.
    pub(crate) group_certificate: Option<(GroupCertificate, Arc<ServedCertificate>)>,
    /// The certificate of all servers that have none of their own, once one of them needs it.
    general: Option<Arc<ServedCertificate>>,
    pub(crate) certificate_status: CertificateStatus,
    /// Set in a zone on Kubernetes.
    pub(crate) machine_access: Option<MachineAccess>,
    /// Connections to the dataplane server.
    pub(crate) proxy_connections: OpenConnections,
    /// Connections to the zone server.
    pub(crate) zone_connections: OpenConnections,
    pub(crate) quorum: QuorumWatch,
    /// The zones that are connected to this instance.
    pub(crate) zones: ConnectedZones,
    /// The instances of this control plane, if it has zones.
    pub(crate) instances: Arc<dyn GlobalInstances>,
}

impl ServerContext {
    pub(crate) fn new(instance_id: String, limits: SharedLimits, replica: Option<RaftStore>) -> Self {
        Self {
            readiness: Readiness::new(replica.clone()),
            instances: Arc::new(Instances { replica, own: instance_id.clone() }),
            instance_id,
            limits,
            drain: CancellationToken::new(),
            servers: Vec::new(),
            certificate_files: Vec::new(),
            group_certificate: None,
            general: None,
            machine_access: None,
            certificate_status: CertificateStatus::default(),
            zone_connections: OpenConnections::default(),
            quorum: QuorumWatch::default(),
            proxy_connections: OpenConnections::default(),
            zones: ConnectedZones::default(),
        }
    }

    /// The settings of a plain server with its own limits.
    pub(crate) fn http_settings(
        &self,
        name: &'static str,
        server: Server,
        versions: HttpVersions,
        drain_timeout: Duration,
    ) -> HttpServerSettings {
        HttpServerSettings {
            name,
            tls: None,
            tls_timeout: self.limits.tls_timeout(),
            versions,
            drain_timeout,
            connections: OpenConnections::default(),
            gate: self.limits.gate(server),
        }
    }

    /// The TLS configuration of a server, with its own certificate or the general one.
    pub(crate) fn tls(
        &mut self,
        own: Option<&TlsFiles>,
        settings: &Settings,
        section: TlsSection,
    ) -> Result<Arc<ServerConfig>> {
        let certificate = self.certificate(own, settings)?;
        Ok(Arc::new(server_config(certificate, None, settings, section)?))
    }

    /// The certificate of a server: its own, or the general one.
    pub(crate) fn certificate(
        &mut self,
        own: Option<&TlsFiles>,
        settings: &Settings,
    ) -> Result<Arc<ServedCertificate>> {
        if let Some(files) = own {
            return self.load_certificate(files.clone());
        }
        if let Some(general) = &self.general {
            return Ok(Arc::clone(general));
        }
        let general = self.load_certificate(certificates::general(settings)?)?;
        self.general = Some(Arc::clone(&general));
        Ok(general)
    }

    fn load_certificate(&mut self, files: TlsFiles) -> Result<Arc<ServedCertificate>> {
        let certificate = ServedCertificate::load(files)?;
        self.certificate_status.add(&certificate, REPLACE);
        self.certificate_files.push(Arc::clone(&certificate));
        Ok(certificate)
    }

    /// Issues the general certificate with the CA of the group, unless another one is set.
    pub(crate) async fn issue_group_certificate(
        &mut self,
        status: &StatusService,
        settings: &Arc<Settings>,
    ) -> Result<()> {
        let is_supplied = settings.general_tls.is_some() || matches!(settings.store, StoreSettings::Kubernetes { .. });
        let Some(group) = status.peers.replicas.clone().filter(|_| !is_supplied) else { return Ok(()) };
        let (own, served) = GroupCertificate::open(Arc::clone(&status.store), group, Arc::clone(settings)).await?;
        self.group_certificate = Some((own, Arc::clone(&served)));
        self.certificate_status.add(&served, ROTATE);
        self.general = Some(served);
        Ok(())
    }

    /// Adds the webhooks of Kubernetes. Their certificate is that of all servers, unless another one is set.
    pub(crate) fn add_webhooks(&mut self, webhooks: ControlPlaneWebhooks, settings: &Settings) -> Result<()> {
        if settings.general_tls.is_none() {
            self.general = Some(self.load_certificate(webhooks.certificate().clone())?);
        }
        let part = self.readiness.register("admission webhooks");
        let stop = self.drain.clone();
        part.set(true);
        self.servers.push(("admission webhooks", Box::pin(webhooks.run(stop))));
        Ok(())
    }

    /// Adds a server whose readiness is a part of that of the control plane.
    pub(crate) fn add_server(&mut self, server: HttpServer, router: Router) {
        let name = server.name();
        let router = self.quorum.mark_responses(router);
        let part = self.readiness.register(name);
        self.servers.push((name, Box::pin(serve(server, router, part, self.drain.clone()))));
    }
}

/// Binds the port of a server.
///
/// # Errors
/// If the port cannot be bound. The message names the port and its setting.
pub(crate) async fn bind(at: &Listener, settings: HttpServerSettings) -> Result<HttpServer> {
    let name = settings.name;
    let address = SocketAddr::new(at.interface, at.port);
    let bound = HttpServer::bind(address, settings).await;
    bound.with_context(|| format!("could not listen on {address} for the {name} ({}: {})", at.port_key, at.port))
}

/// Serves until `drain`. The part is ready in the meantime.
pub(crate) async fn serve(server: HttpServer, router: Router, ready: Part, drain: CancellationToken) {
    ready.set(true);
    let unready = async {
        drain.cancelled().await;
        ready.set(false);
    };
    let (is_drained, ()) = tokio::join!(server.run(router, drain.clone()), unready);
    if !is_drained {
        metrics::counter!("dp_server_force_stop_total", "reason" => "shutdown_timeout").increment(1);
    }
}

#[cfg(test)]
mod tests {
    use server::http::ClientTimeouts;
    use server::limits::{Gate, GateLimits};

    use super::*;

    fn settings() -> HttpServerSettings {
        HttpServerSettings {
            name: "test server",
            tls: None,
            tls_timeout: Duration::ZERO,
            versions: HttpVersions::Http1(ClientTimeouts::default()),
            drain_timeout: Duration::ZERO,
            connections: OpenConnections::default(),
            gate: Gate::new("test", GateLimits::default()),
        }
    }

    fn anywhere() -> Listener {
        Listener { interface: [127, 0, 0, 1].into(), port: 0, port_key: "test.port" }
    }

    #[tokio::test]
    async fn a_server_is_ready_while_it_serves() {
        let server = bind(&anywhere(), settings()).await.unwrap();
        let drain = CancellationToken::new();
        let mut readiness = Readiness::default();
        let serving = serve(server, Router::new(), readiness.register("test server"), drain.clone());
        assert_eq!(readiness.missing(), ["test server"]);
        let check = async {
            assert!(readiness.missing().is_empty());
            drain.cancel();
        };
        tokio::join!(serving, check);
        assert_eq!(readiness.missing(), ["test server"]);
    }

    #[tokio::test]
    async fn the_error_for_a_used_port_names_its_setting() {
        let first = bind(&anywhere(), settings()).await.unwrap();
        let port = first.address().unwrap().port();
        let taken = Listener { port, ..anywhere() };
        let error = format!("{:#}", bind(&taken, settings()).await.unwrap_err());
        let expected = format!("could not listen on 127.0.0.1:{port} for the test server (test.port: {port}): ");
        assert!(error.starts_with(&expected), "{error}");
    }
}
