//! Connects the components of this process to the status service and to the API.

use std::sync::Arc;

use actors::ControlPlane;
use anyhow::Result;
use api::ApiState;
use controllers::identities::ca_expiry;
use diagnostics::{DirectAdmin, EnvoyAdmin, InspectorSettings};
use findings::Notifier;
use status::{StatusComponents, StatusService, ZoneLinks};
use tokio::sync::watch;
use vault::VaultHealth;
use zones::zone::GlobalStatus;

use crate::replica::store::OpenStore;
use crate::server::certificates::hostname;
use crate::server::context::ServerContext;
use crate::settings::Settings;
use crate::zones::zone_connection;
use crate::{kubernetes, peers};

/// The services of this process, and the channels through which background tasks report to them.
pub(crate) struct Services {
    pub(crate) api: Arc<ApiState>,
    pub(crate) notifier: Notifier,
    pub(crate) global_status: watch::Sender<GlobalStatus>,
    pub(crate) vault_health: watch::Sender<VaultHealth>,
}

/// Creates the services that the API, the metrics and the background tasks use. With a store other than Raft, it also adds the
/// server for other replicas to `context`.
///
/// # Errors
/// If the settings of the controllers, the notifications or the webhooks are invalid.
pub(crate) fn connect(
    open: &OpenStore,
    proxies: Option<&ControlPlane>,
    context: &mut ServerContext,
    local_token: api::LocalToken,
) -> Result<Services> {
    let settings = &open.settings;
    let store = &open.store;
    let api_settings =
        api::Settings { local_token: Some(local_token), ..settings.api(&context.instance_id, &hostname()) };
    let notifier = settings.notifier(&hostname())?;
    let global_status = watch::Sender::<GlobalStatus>::default();
    let vault_health = watch::Sender::<VaultHealth>::default();

    let mut components = api_settings.new_components(Arc::clone(store));
    components.has_receivers = notifier.has_receivers();
    report_store(open, &mut components);
    crate::server::certificate_status::report_files(&settings.tree, &mut components);
    report_zones(settings, context, global_status.subscribe(), &mut components);
    context.certificate_status.report_to(&mut components);
    if let Some(proxies) = proxies {
        report_proxies(proxies, &mut components);
        report_mesh_cas(vault_health.subscribe(), &mut components);
    }
    let has_catalog = open.cluster.is_some() || open.postgres.is_some();
    let status = if has_catalog {
        peers::start(settings, components, context)
    } else {
        Arc::new(StatusService::new(components))
    };
    if let Some(proxies) = proxies {
        proxies.set_replicas(status::ReplicaLookup(Arc::downgrade(&status.streams)));
    }

    let inspection = InspectorSettings {
        view: settings.view(&InspectorSettings::new(&status.site).view),
        envoy_admin: proxies
            .map(|_| Arc::new(DirectAdmin::new(Arc::clone(store), settings.admin_port())) as Arc<dyn EnvoyAdmin>),
        controllers: Some(settings.controllers()?),
        traffic_thresholds: settings.traffic_thresholds(),
        tolerated_services: settings.tolerated_services(),
    };
    let mut api = ApiState::with_inspection(status, inspection, api_settings);
    if open.cluster.is_some() {
        api.preview.objects = Some(Arc::new(kubernetes::DraftAdmission::new(settings)?));
    }
    if settings.zone_server.is_some() {
        api.preview.global = Some(Arc::new(settings.global(&context.instance_id)));
    }
    Ok(Services { api: Arc::new(api), notifier, global_status, vault_health })
}

fn report_store(open: &OpenStore, components: &mut StatusComponents) {
    if let Some(cluster) = &open.cluster {
        cluster.report_to(components);
    }
    if let Some(postgres) = &open.postgres {
        crate::replica::postgres::report_to(Arc::clone(postgres), components);
    }
    if let Some(group) = &open.group {
        components.group = Some(group.clone());
        components.peers = Some(group.clone());
    }
}

/// The link of this zone to its global control plane, or the links of the zones of this one.
fn report_zones(
    settings: &Settings,
    context: &ServerContext,
    global_status: watch::Receiver<GlobalStatus>,
    components: &mut StatusComponents,
) {
    if let Some(zone) = components.site.zone().filter(|_| settings.site().is_federated_zone()) {
        let link = zone_connection::unapplied(zone, Arc::clone(&components.store), global_status.clone());
        components.unapplied_sources.push(link);
        components.expiry_sources.push(Arc::new(move || Vec::from_iter(global_status.borrow().token.clone())));
    }
    if settings.zone_server.is_some() {
        let zones = context.zones.clone();
        let links = Arc::new(ZoneLinks { store: Arc::clone(&components.store), zones: zones.clone() });
        components.zones = Some(links.clone());
        components.unapplied_sources.push(Arc::new(move || links.zones.lockouts(&links.store.snapshot())));
        components
            .expiry_sources
            .push(Arc::new(move || zones.status().into_values().filter_map(|zone| zone.token).collect()));
    }
}

fn report_proxies(proxies: &ControlPlane, components: &mut StatusComponents) {
    let refusing = proxies.clone();
    let serving = proxies.clone();
    components.unapplied_sources.push(Arc::new(move || refusing.lockouts()));
    components.expiry_sources.push(Arc::new(move || serving.token_expiries()));
    let store = Arc::clone(&components.store);
    components.expiry_sources.push(Arc::new(move || status::list_named_expiries(&store.snapshot())));
    components.running = Some(Arc::new(proxies.clone()));
}

fn report_mesh_cas(vault: watch::Receiver<VaultHealth>, components: &mut StatusComponents) {
    let store = Arc::clone(&components.store);
    let health = vault.clone();
    components.expiry_sources.push(Arc::new(move || ca_expiry::list_expiries(&store.snapshot())));
    components.expiry_sources.push(Arc::new(move || health.borrow().tokens.clone()));
    let store = Arc::clone(&components.store);
    components.unapplied_sources.push(Arc::new(move || ca_expiry::list_critical(&store.snapshot(), clock::now())));
    components.unapplied_sources.push(Arc::new(move || vault.borrow().failures.clone()));
}
