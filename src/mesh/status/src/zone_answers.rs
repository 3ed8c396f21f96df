//! Answers of a zone to its global control plane.

use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane_insight::DataplaneInsight;
use model::{Key, Resource, registry};
use store::{Revision, State};

use crate::control_plane::{AdminRequest, NamedResource, UnappliedStatus};
use crate::envoy_admin::pages;
use crate::inspect::config::{self, ConfigOptions};
use crate::replicas::propagation::of_all_replicas;
use crate::replicas::propagation_query::{Awaited, WAIT_MAX};
use crate::settings::ApiState;
use crate::status::list::UnappliedList;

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
/// When the list cannot be encoded.
pub async fn faults(api: &ApiState, name_at_global: &NameAtGlobal) -> Result<Vec<u8>, String> {
    let mut list = UnappliedList::of_all_replicas(api).await;
    let names = GlobalNames { state: &api.store.snapshot(), name_at_global };
    list.all_mut().for_each(|item| *item = names.replace_item(std::mem::take(item)));
    for group in list.replicas.iter_mut().flat_map(|replica| replica.credentials.iter_mut().flatten()) {
        names.replace_origin(&mut group.resource);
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
    let mut total =
        of_all_replicas(api, &**running, &revision.map_or(Awaited::Newest, Awaited::Revision), wait.min(WAIT_MAX))
            .await;
    let names = GlobalNames { state: &api.store.snapshot(), name_at_global };
    for proxies in &mut total.propagation.acknowledged_by {
        for name in proxies.altered.iter_mut().chain(&mut proxies.undetermined) {
            names.replace_proxy(&proxies.mesh, name);
        }
    }
    for proxy in &mut total.propagation.pending {
        names.replace_proxy(&proxy.mesh, &mut proxy.name);
    }
    for proxy in &mut total.propagation.rejected {
        names.replace_proxy(&proxy.mesh, &mut proxy.name);
        proxy.origins.iter_mut().for_each(|origin| names.replace_origin(origin));
    }
    for items in [&mut total.impact.unapplied, &mut total.impact.warnings] {
        *items = std::mem::take(items).into_iter().map(|item| names.replace_item(item)).collect();
    }
    for proxies in [&mut total.impact.offline, &mut total.impact.disconnected_pods] {
        for mut proxy in std::mem::take(proxies) {
            names.replace_proxy(&proxy.mesh, &mut proxy.name);
            proxies.insert(proxy);
        }
    }
    serde_json::to_vec(&total).map_err(|error| error.to_string())
}

/// Replaces names of the zone by those at the global control plane. Resources that were deleted meanwhile keep theirs.
pub(crate) struct GlobalNames<'a> {
    pub(crate) state: &'a State,
    pub(crate) name_at_global: &'a NameAtGlobal,
}

impl GlobalNames<'_> {
    pub(crate) fn replace_item(&self, mut item: UnappliedStatus) -> UnappliedStatus {
        self.replace_proxy(&item.mesh, &mut item.dataplane);
        item.origins.iter_mut().for_each(|origin| self.replace_origin(origin));
        item
    }

    fn replace_proxy(&self, mesh: &str, name: &mut String) {
        self.replace(&Key::new(registry::DATAPLANE, mesh, name), name);
    }

    fn replace_origin(&self, origin: &mut NamedResource) {
        if let Some(kind) = registry::by_name(&origin.kind) {
            self.replace(&Key::new(kind, &origin.mesh, &origin.name), &mut origin.name);
        }
    }

    fn replace(&self, key: &Key, name: &mut String) {
        if let Some(resource) = self.state.get(key).filter(|_| key.kind != registry::ZONE) {
            *name = (self.name_at_global)(resource);
        }
    }
}

/// Waits until all proxies run the newest configuration or one has rejected something. Returns whether that
/// happened in time.
pub async fn is_settled(api: &ApiState, wait: Duration) -> bool {
    let Some(running) = &api.running else { return true };
    crate::replicas::propagation::is_settled(api, &**running, &Awaited::Newest, wait).await
}

/// The number of replicas, and of proxies connected to them.
pub fn facts(api: &ApiState) -> (usize, usize) {
    let replicas = api.peers.as_ref().map_or(1, |peers| peers.members().len().max(1));
    let state = api.store.snapshot();
    let insights =
        state.list_kind(registry::DATAPLANE_INSIGHT).filter_map(|insight| insight.spec::<DataplaneInsight>());
    (replicas, insights.filter(|insight| insight.is_online()).count())
}
