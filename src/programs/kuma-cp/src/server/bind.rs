//! All servers of a control plane: their ports, certificates and routes.

use std::sync::Arc;
use std::time::Duration;

use actors::ControlPlane;
use anyhow::{Result, bail};
use api::ApiState;
use api::joining::readmit_members;
use axum::Router;
use server::http::{ClientTimeouts, Http2Settings, HttpServerSettings, HttpVersions};
use server::limits::ReceiveBuffers;
use server::measure::{HttpMetrics, count_grpc_calls};
use settings::keys;

use crate::diagnostics::{self, Diagnostics, MetricsService};
use crate::dp_server::{self, BootstrapService, ServerNames};
use crate::log_levels::LogLevels;
use crate::mads;
use crate::plaintext_tokens::PlaintextGuard;
use crate::readiness::Readiness;
use crate::server::certificates::server_config;
use crate::server::client_limits::Server;
use crate::server::context::{ServerContext, bind, serve};
use crate::server::join_server;
use crate::settings::{MadsSettings, Settings, TlsSection, ZoneServerSettings};
use crate::zones::global_server;

/// How long requests of the API may take during shutdown.
const API_DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for clients that are programs.
pub(crate) const PROGRAMS_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeouts for clients that are programs: readiness checks, metrics and assignments.
pub(crate) const PROGRAMS: HttpVersions = HttpVersions::Http1(ClientTimeouts {
    headers: Some(Duration::from_secs(1)),
    idle: Some(Duration::from_secs(300)),
    write: Some(Duration::from_secs(30)),
});
/// There are many proxies, and they send little. Answering a ping costs as much as a small change, so dead connections
/// are found by TCP keepalive, which costs nothing.
const PROXIES: Http2Settings = Http2Settings {
    read_header_timeout: Duration::from_secs(5),
    ping_interval: Duration::from_secs(300),
    pong_timeout: Duration::from_secs(15),
    windows: (64 * 1024, 128 * 1024),
    send_buffer_bytes: 30 * 1024,
    streams_max: 16,
    receive_buffers: ReceiveBuffers::Small,
};
/// Zones are few and far away, and they send all their resources when they first connect. Until a dead connection of a
/// zone of Kuma is noticed, its next leader is refused.
const ZONES: Http2Settings = Http2Settings {
    ping_interval: Duration::from_secs(5),
    pong_timeout: Duration::from_secs(10),
    windows: (1024 * 1024, 1024 * 1024),
    send_buffer_bytes: 400 * 1024,
    streams_max: 64,
    receive_buffers: ReceiveBuffers::Large,
    ..PROXIES
};

/// Binds all servers except diagnostics.
pub(crate) async fn all(
    settings: &Arc<Settings>,
    state: &Arc<ApiState>,
    proxies: Option<&ControlPlane>,
    metrics: MetricsService,
    context: &mut ServerContext,
) -> Result<()> {
    let discovery = proxies.and_then(|proxies| build_discovery(settings, state, proxies));
    let for_prometheus = diagnostics::metrics_router(metrics).merge(discovery.clone().unwrap_or_default());
    api(settings, state, for_prometheus, context).await?;
    if let Some(conf) = &settings.zone_server {
        zones(settings, conf, state, context).await?;
    }
    if let Some(proxies) = proxies {
        dataplanes(settings, state, proxies, context).await?;
    }
    if let Some((conf, discovery)) = settings.mads.as_ref().zip(discovery) {
        let plaintext = PlaintextGuard::new(&state.store, &settings.tree, keys::MADS_TLS_ENABLED.path());
        monitoring(settings, conf, plaintext.protect(discovery), context).await?;
    }
    Ok(())
}

/// Binds the REST API. The plain and the TLS server share their limits. The latter also has the routes
/// `for_prometheus`.
async fn api(
    settings: &Settings,
    state: &Arc<ApiState>,
    for_prometheus: Router,
    context: &mut ServerContext,
) -> Result<()> {
    let router = api::router(Arc::clone(state));
    let versions = HttpVersions::Http1(settings.api.client_timeouts);
    let plain = context.http_settings("API server (HTTP)", Server::Api, versions, API_DRAIN_TIMEOUT);
    if let Some(listener) = &settings.api.http {
        let bound = bind(listener, plain.clone()).await?;
        let plaintext = PlaintextGuard::new(&state.store, &settings.tree, keys::API_HTTP_INTERFACE.path());
        context.add_server(bound, plaintext.protect(router.clone()));
    }
    if let Some(listener) = &settings.api.https {
        let certificate = context.certificate(settings.api.tls.as_ref(), settings)?;
        let clients = settings.api.client_ca_file.as_deref();
        let tls = Some(Arc::new(server_config(certificate, clients, settings, TlsSection::API)?));
        let bound = bind(listener, HttpServerSettings { name: "API server (HTTPS)", tls, ..plain }).await?;
        context.add_server(bound, for_prometheus.fallback_service(router));
    }
    Ok(())
}

/// The route of monitoring assignments, if they are served.
fn build_discovery(settings: &Settings, api: &Arc<ApiState>, proxies: &ControlPlane) -> Option<Router> {
    let conf = settings.mads.as_ref().filter(|_| !settings.kubernetes)?;
    let mads = mads::Mads {
        store: Arc::clone(&api.store),
        proxies: proxies.clone(),
        fetch_timeout: conf.fetch_timeout,
        refresh_interval: conf.refresh_interval,
    };
    Some(HttpMetrics::MADS.measure_all(mads::router(mads, Arc::clone(api))))
}

/// Binds the server of monitoring assignments. It is optional: if its port is in use, the other servers still
/// run.
async fn monitoring(
    settings: &Settings,
    conf: &MadsSettings,
    discovery: Router,
    context: &mut ServerContext,
) -> Result<()> {
    let mut http =
        context.http_settings("monitoring assignment server", Server::Monitoring, PROGRAMS, PROGRAMS_DRAIN_TIMEOUT);
    if conf.tls_enabled {
        http.tls = Some(context.tls(conf.tls.as_ref(), settings, TlsSection::MONITORING)?);
    }
    let bound = match bind(&conf.listener, http).await {
        Ok(bound) => bound,
        Err(error) => {
            tracing::error!(
                error = format!("{error:#}"),
                "could not start the monitoring assignment server: Prometheus cannot discover proxies through \
                 this replica"
            );
            return Ok(());
        }
    };
    context.add_server(bound, discovery);
    Ok(())
}

/// Binds the server for zones.
async fn zones(
    settings: &Arc<Settings>,
    conf: &ZoneServerSettings,
    api: &Arc<ApiState>,
    context: &mut ServerContext,
) -> Result<()> {
    let versions = HttpVersions::Http1And2(ZONES);
    let mut http = context.http_settings("zone server", Server::Zones, versions, global_server::DRAIN_TIMEOUT);
    http.connections = context.zone_connections.clone();
    let store = &api.store;
    let mut joining = Router::new();
    if conf.tls_enabled {
        let certificate = context.certificate(conf.tls.as_ref(), settings)?;
        joining = join_server::router(settings, api, &conf.listener, Arc::clone(&certificate), None);
        http.tls = Some(Arc::new(server_config(certificate, None, settings, TlsSection::ZONES)?));
    }
    let bound = bind(&conf.listener, http).await?;
    let global = settings.global(&context.instance_id);
    let zones = context.zones.clone();
    let instances = Arc::clone(&context.instances);
    let drain = context.drain.clone();
    let router = global_server::router(Arc::clone(store), global, zones, instances, drain)?;
    context.add_server(bound, readmit_members(api, count_grpc_calls(router)).merge(joining));
    Ok(())
}

/// Binds the server for proxies.
async fn dataplanes(
    settings: &Arc<Settings>,
    api: &Arc<ApiState>,
    proxies: &ControlPlane,
    context: &mut ServerContext,
) -> Result<()> {
    let conf = &settings.dp_server;
    let store = &api.store;
    let certificate = context.certificate(conf.tls.as_ref(), settings)?;
    let params = settings.bootstrap_params();
    let names = ServerNames::from_pem(&certificate.pem());
    if !params.xds_host.is_empty() && !names.hold_for(&params.xds_host) {
        let host = &params.xds_host;
        let listed = names.listed();
        bail!(
            "bootstrapServer.params.xdsHost: the certificate of the dataplane server is valid for {listed}, not for {host:?}"
        );
    }
    let versions = HttpVersions::Http1And2(Http2Settings { read_header_timeout: conf.read_header_timeout, ..PROXIES });
    let http = HttpServerSettings {
        tls: Some(Arc::new(server_config(Arc::clone(&certificate), None, settings, TlsSection::PROXIES)?)),
        connections: context.proxy_connections.clone(),
        ..context.http_settings("dataplane server", Server::Proxies, versions, conf.graceful_shutdown_timeout)
    };
    let bound = bind(&conf.listener, http).await?.with_runtimes(proxies.runtimes());
    let cluster = context.machine_access.clone();
    let joining = join_server::router(settings, api, &conf.listener, Arc::clone(&certificate), cluster);
    let bootstrap = BootstrapService {
        store: Arc::clone(store),
        proxies: proxies.clone(),
        certificate,
        params,
        kubernetes: settings.kubernetes,
        token_required: conf.authentication != "none",
        trust_inline_dataplanes: conf.trust_inline_dataplanes,
    };
    let mut grpc = tonic::service::Routes::new(proxies.ads());
    if let Some(health) = proxies.health() {
        grpc = grpc.add_service(health);
    }
    let router = dp_server::router(
        Arc::new(bootstrap),
        dp_server::connected_routes(proxies.clone(), count_grpc_calls(grpc.into_axum_router())),
    );
    let router = readmit_members(api, router)
        .merge(joining)
        .merge(dp_server::ca_update::router(Arc::clone(store), proxies.clone()));
    context.add_server(bound, HttpMetrics::PROXIES.measure_all(router));
    Ok(())
}

/// Binds the diagnostics server. Returns its readiness, which covers all parts registered so far.
pub(crate) async fn diagnostics(
    settings: &Settings,
    metrics: MetricsService,
    log_levels: LogLevels,
    api: &ApiState,
    context: &mut ServerContext,
) -> Result<Arc<Readiness>> {
    let conf = &settings.diagnostics;
    let mut http = context.http_settings("diagnostics server", Server::Diagnostics, PROGRAMS, PROGRAMS_DRAIN_TIMEOUT);
    if conf.tls_enabled {
        http.tls = Some(context.tls(conf.tls.as_ref(), settings, TlsSection::DIAGNOSTICS)?);
    }
    let bound = bind(&conf.listener, http).await?;
    let name = bound.name();
    let ready = context.readiness.register(bound.name());
    let readiness = Arc::new(std::mem::take(&mut context.readiness));
    let state = Diagnostics { readiness: Arc::clone(&readiness), log_levels: Arc::new(log_levels) };
    let plaintext = PlaintextGuard::new(&api.store, &settings.tree, keys::DIAGNOSTICS_TLS_ENABLED.path());
    let routes = diagnostics::router(state, metrics, plaintext);
    context.servers.push((name, Box::pin(serve(bound, routes, ready, context.drain.clone()))));
    Ok(readiness)
}
