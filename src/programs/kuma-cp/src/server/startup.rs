//! Answers probes on the diagnostics port while the store is opened, which can take any time.

use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use kubernetes_client::KubernetesApi;
use logging::SystemdState;
use server::http::{HttpServer, HttpServerSettings, OpenConnections};
use server::tls_files::ServedCertificate;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::server::bind::{PROGRAMS, PROGRAMS_DRAIN_TIMEOUT};
use crate::server::certificates::server_config;
use crate::server::client_limits::{Server, SharedLimits};
use crate::server::context;
use crate::settings::{Settings, TlsSection};

/// A server that is alive and not ready.
#[derive(Default)]
pub(crate) struct StartupServer {
    /// The API server that the store is in, if any.
    pub(crate) cluster: Arc<OnceLock<KubernetesApi>>,
    stop: CancellationToken,
    task: TaskTracker,
}

impl StartupServer {
    /// Starts it if possible. The diagnostics server reports a port or certificate that cannot be used.
    pub(crate) async fn start(settings: &Settings, limits: &SharedLimits) -> Self {
        SystemdState::Waiting.report("Opening the store, which may wait for other control planes or the database");
        let startup = Self::default();
        let cluster = Arc::clone(&startup.cluster);
        let router = Router::new().route("/healthy", get(async || StatusCode::OK)).fallback(async move || {
            let why = cluster.get().map_or_else(|| "opening the store".to_owned(), KubernetesApi::waiting_message);
            (StatusCode::SERVICE_UNAVAILABLE, format!("not serving: {why}\n"))
        });
        match bind(settings, limits).await {
            Ok(server) => {
                drop(startup.task.spawn(background::named(server.name(), server.run(router, startup.stop.clone()))))
            }
            Err(error) => tracing::warn!(
                error = format!("{error:#}"),
                "could not start the diagnostics server early: health probes fail until the store is open"
            ),
        }
        startup
    }

    /// Releases the port.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        self.task.close();
        self.task.wait().await;
    }
}

async fn bind(settings: &Settings, limits: &SharedLimits) -> Result<HttpServer> {
    let conf = &settings.diagnostics;
    let tls = || {
        let files =
            conf.tls.as_ref().or(settings.general_tls.as_ref()).context("diagnostics.tlsCertFile is not set")?;
        anyhow::Ok(Arc::new(server_config(
            ServedCertificate::load(files.clone())?,
            None,
            settings,
            TlsSection::DIAGNOSTICS,
        )?))
    };
    let http = HttpServerSettings {
        name: "startup server",
        tls: conf.tls_enabled.then(tls).transpose()?,
        tls_timeout: limits.tls_timeout(),
        versions: PROGRAMS,
        drain_timeout: PROGRAMS_DRAIN_TIMEOUT,
        connections: OpenConnections::default(),
        gate: limits.gate(Server::Diagnostics),
    };
    context::bind(&conf.listener, http).await
}
