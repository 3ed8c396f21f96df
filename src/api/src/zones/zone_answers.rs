//! Answers of a zone to its global control plane.

use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane_insight::DataplaneInsight;
use model::{Key, Resource, registry};
use store::{Revision, State};

use crate::control_plane::{AdminRequest, FaultOrigin};
use crate::envoy_admin::pages;
use crate::inspect::config::{self, ConfigOptions};
use crate::inspect::faults;
use crate::replicas::propagation::of_all_replicas;
use crate::replicas::propagation_query::WAIT_MAX;
use crate::settings::ApiState;

/// Gives the name that a resource of this zone has at the global control plane.
pub type NameAtGlobal = dyn Fn(&Resource) -> String + Send + Sync;

/// A page of a proxy's admin API, with secrets masked.
///
/// # Errors
/// The reason, for the user who asked.
pub async fn admin(api: &ApiState, mesh: &str, dataplane: &str, request: AdminRequest) -> Result<Vec<u8>, String> {
    let key = Key::new(registry::DATAPLANE, mesh, dataplane);
    let page = pages::page(api, &api.store.snapshot(), &key, request).await;
    page.map_err(|error| error.to_string())
}

/// The configuration that a proxy should run, as JSON; with `shadow` policies, and with the `diff` that they make.
///
/// # Errors
/// The reason, for the user who asked.
pub async fn config(
    api: &Arc<ApiState>,
    mesh: &str,
    dataplane: &str,
    shadow: bool,
    diff: bool,
) -> Result<Vec<u8>, String> {
    let key = Key::new(registry::DATAPLANE, mesh, dataplane);
    let config = config::generate(api, &api.store.snapshot(), &key, ConfigOptions { shadow, diff });
    config.map(String::into_bytes).map_err(|problem| format!("{}: {}", problem.title, problem.detail))
}

/// What could not be applied to proxies of the zone, and what their Envoys rejected, as JSON.
///
/// # Errors
/// When this control plane serves no proxies.
pub async fn faults(api: &ApiState, name_at_global: &NameAtGlobal) -> Result<Vec<u8>, String> {
    let running = api.running.as_ref().ok_or("this control plane serves no proxies")?;
    let mut list = faults::of_all_replicas(api, &**running).await;
    let names = GlobalNames { state: &api.store.snapshot(), name_at_global };
    for fault in &mut list.items {
        names.replace_proxy(&fault.mesh, &mut fault.dataplane);
        fault.origins.iter_mut().for_each(|origin| names.replace_origin(origin));
    }
    serde_json::to_vec(&list).map_err(|error| error.to_string())
}

/// Which proxies of the zone run a revision of its store, as JSON: the body of `GET /propagation`.
///
/// # Errors
/// When this control plane serves no proxies.
pub async fn propagation(
    api: &ApiState,
    revision: Option<Revision>,
    wait: Duration,
    name_at_global: &NameAtGlobal,
) -> Result<Vec<u8>, String> {
    let running = api.running.as_ref().ok_or("this control plane serves no proxies")?;
    let mut total = of_all_replicas(api, &**running, revision, wait.min(WAIT_MAX)).await;
    let names = GlobalNames { state: &api.store.snapshot(), name_at_global };
    for proxy in &mut total.propagation.pending {
        names.replace_proxy(&proxy.mesh, &mut proxy.name);
    }
    for proxy in &mut total.propagation.rejected {
        names.replace_proxy(&proxy.mesh, &mut proxy.name);
        proxy.origins.iter_mut().for_each(|origin| names.replace_origin(origin));
    }
    serde_json::to_vec(&total).map_err(|error| error.to_string())
}

/// Replaces names of the zone by those at the global control plane. Resources that were deleted meanwhile keep theirs.
struct GlobalNames<'a> {
    state: &'a State,
    name_at_global: &'a NameAtGlobal,
}

impl GlobalNames<'_> {
    fn replace_proxy(&self, mesh: &str, name: &mut String) {
        self.replace(&Key::new(registry::DATAPLANE, mesh, name), name);
    }

    fn replace_origin(&self, origin: &mut FaultOrigin) {
        if let Some(kind) = registry::by_name(&origin.kind) {
            self.replace(&Key::new(kind, &origin.mesh, &origin.name), &mut origin.name);
        }
    }

    fn replace(&self, key: &Key, name: &mut String) {
        if let Some(resource) = self.state.get(key) {
            *name = (self.name_at_global)(resource);
        }
    }
}

/// Waits until all proxies run the newest configuration or one has rejected something. Returns whether that
/// happened in time.
pub async fn is_settled(api: &ApiState, wait: Duration) -> bool {
    let Some(running) = &api.running else { return true };
    let total = of_all_replicas(api, &**running, None, wait).await;
    total.is_settled()
}

/// The number of replicas, and of proxies connected to them.
pub fn facts(api: &ApiState) -> (usize, usize) {
    let replicas = api.group.as_ref().map_or(1, |group| group.status().replicas.len().max(1));
    let state = api.store.snapshot();
    let insights = state.of_kind(registry::DATAPLANE_INSIGHT).filter_map(|insight| insight.spec::<DataplaneInsight>());
    (replicas, insights.filter(|insight| insight.is_online()).count())
}
