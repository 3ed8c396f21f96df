//! Connects the components of this process to the status service and to the API.

use std::sync::Arc;

use actors::ControlPlane;
use anyhow::Result;
use api::ApiState;
use controllers::identities::ca_expiry;
use diagnostics::DirectAdmin;
use status::{StatusService, ZoneLinks};
use tokio::sync::watch;
use vault::VaultHealth;
use zones::zone::GlobalStatus;

use crate::replica::store::OpenStore;
use crate::server::certificates::hostname;
use crate::server::context::ServerContext;
use crate::settings::Settings;
use crate::zones::zone_connection;
use crate::{kubernetes, peers};

/// Creates the services that the API, the metrics and the background tasks use. With a store other than Raft, it also adds the
/// server for other replicas to `context`.
///
/// # Errors
/// If the settings of the controllers or of the webhooks are invalid.
pub(crate) fn connect(
    open: &OpenStore,
    proxies: Option<&ControlPlane>,
    context: &mut ServerContext,
    global_status: watch::Receiver<GlobalStatus>,
    vault_health: watch::Receiver<VaultHealth>,
    local_token: api::LocalToken,
) -> Result<ApiState> {
    let settings = &open.settings;
    let store = &open.store;
    let api_settings =
        api::Settings { local_token: Some(local_token), ..settings.api(&context.instance_id, &hostname()) };
    let mut status = api_settings.new_status(Arc::clone(store));
    status.has_receivers = settings.notifier(&hostname())?.has_receivers();
    report_store(open, &mut status);
    report_zones(settings, context, global_status, &mut status);
    context.certificate_status.report_to(&mut status);
    if let Some(proxies) = proxies {
        report_proxies(proxies, &mut status);
        report_mesh_cas(vault_health, &mut status);
    }
    let has_catalog = open.cluster.is_some() || open.postgres.is_some();
    let status = if has_catalog { peers::start(settings, status, context) } else { Arc::new(status) };
    if let Some(proxies) = proxies {
        proxies.set_replicas(status::ReplicaLookup(Arc::downgrade(&status)));
    }

    let mut api = ApiState::with_status(status, api_settings);
    api.inspector.controllers = Some(settings.controllers()?);
    api.inspector.traffic_thresholds = settings.traffic_thresholds();
    api.inspector.tolerated_services = settings.tolerated_services();
    api.inspector.view_settings = Arc::new(settings.view(&api.inspector.view_settings));
    if proxies.is_some() {
        api.inspector.envoy_admin = Some(Arc::new(DirectAdmin::new(Arc::clone(store), settings.admin_port())));
    }
    if open.cluster.is_some() {
        api.preview.objects = Some(Arc::new(kubernetes::DraftAdmission::new(settings)?));
    }
    if settings.zone_server.is_some() {
        api.preview.global = Some(Arc::new(settings.global(&context.instance_id)));
    }
    Ok(api)
}

fn report_store(open: &OpenStore, status: &mut StatusService) {
    if let Some(cluster) = &open.cluster {
        cluster.report_to(status);
    }
    if let Some(postgres) = &open.postgres {
        crate::replica::postgres::report_to(Arc::clone(postgres), status);
    }
    if let Some(group) = &open.group {
        status.group = Some(group.clone());
        status.peers = Some(group.clone());
    }
}

/// The link of this zone to its global control plane, or the links of the zones of this one.
fn report_zones(
    settings: &Settings,
    context: &ServerContext,
    global_status: watch::Receiver<GlobalStatus>,
    status: &mut StatusService,
) {
    if let Some(zone) = status.site.zone().filter(|_| settings.site().is_federated_zone()) {
        let link = zone_connection::unapplied(zone, Arc::clone(&status.store), global_status.clone());
        status.unapplied_sources.push(link);
        status.expiry_sources.push(Arc::new(move || Vec::from_iter(global_status.borrow().token.clone())));
    }
    if settings.zone_server.is_some() {
        let zones = context.zones.clone();
        let links = Arc::new(ZoneLinks { store: Arc::clone(&status.store), zones: zones.clone() });
        status.zones = Some(links.clone());
        status.unapplied_sources.push(Arc::new(move || links.zones.lockouts(&links.store.snapshot())));
        status
            .expiry_sources
            .push(Arc::new(move || zones.status().into_values().filter_map(|zone| zone.token).collect()));
    }
}

fn report_proxies(proxies: &ControlPlane, status: &mut StatusService) {
    let refusing = proxies.clone();
    let serving = proxies.clone();
    status.unapplied_sources.push(Arc::new(move || refusing.lockouts()));
    status.expiry_sources.push(Arc::new(move || serving.token_expiries()));
    let store = Arc::clone(&status.store);
    status.expiry_sources.push(Arc::new(move || status::list_gateway_expiries(&store.snapshot())));
    status.running = Some(Arc::new(proxies.clone()));
}

fn report_mesh_cas(vault: watch::Receiver<VaultHealth>, status: &mut StatusService) {
    let store = Arc::clone(&status.store);
    let health = vault.clone();
    status.expiry_sources.push(Arc::new(move || ca_expiry::list_expiries(&store.snapshot())));
    status.expiry_sources.push(Arc::new(move || health.borrow().tokens.clone()));
    let store = Arc::clone(&status.store);
    status.unapplied_sources.push(Arc::new(move || ca_expiry::list_critical(&store.snapshot(), clock::now())));
    status.unapplied_sources.push(Arc::new(move || vault.borrow().failures.clone()));
}
