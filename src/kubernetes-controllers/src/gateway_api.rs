//! HTTPRoutes of the Gateway API that are attached to Services: kept as MeshHTTPRoutes, with a status for their authors.

mod inputs;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use kubernetes::controllers::DataplaneSettings;
use kubernetes::controllers::gateway_api::{HttpRouteView, ReferenceGrantView, owner_label};
use kubernetes::objects::{MetadataView, ObjectMeta, ServiceView};
use kubernetes_api::{ApiError, Backoff, Collection, KubernetesApi};
use kubernetes_store::KubernetesStore;
use model::labels::HTTP_ROUTE_OWNER;
use model::registry::{MESH_HTTP_ROUTE, MESH_SERVICE};
use serde_json::{Value, json};
use store::{Event, KindFilter, Leadership, Store};
use tokio::time::Instant;

use crate::objects::{ByName, Objects};
use crate::plan::Change;
use crate::runner::{KubernetesControllerSettings, until};
use crate::write::{WriteFault, write};
use inputs::{Cluster, InputsSummary, RouteInputs};

/// The only version that has both kinds.
const API: &str = "/apis/gateway.networking.k8s.io/v1beta1";

/// Keeps the MeshHTTPRoutes of all HTTPRoutes, while this process leads. A cluster without the Gateway API has none.
pub(crate) async fn run(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &KubernetesControllerSettings,
    _: Leadership,
) {
    let mut backoff = Backoff::default();
    loop {
        match is_served(api).await {
            Ok(true) => return follow(api, store, settings).await,
            Ok(false) => {
                tracing::info!(
                    "the cluster has no HTTPRoutes and ReferenceGrants of v1beta1: the Gateway API is not supported"
                );
                return;
            }
            Err(error) => tokio::time::sleep(backoff.failed(error.retry_after())).await,
        }
    }
}

async fn is_served(api: &KubernetesApi) -> Result<bool, ApiError> {
    let Some(served) = api.find::<Value>(API).await? else { return Ok(false) };
    let names: Vec<_> = served["resources"].as_array().into_iter().flatten().map(|own| &own["name"]).collect();
    Ok(["httproutes", "referencegrants"].iter().all(|wanted| names.iter().any(|name| *name == wanted)))
}

async fn follow(api: &KubernetesApi, store: &KubernetesStore, settings: &KubernetesControllerSettings) {
    let mut routes = Objects::<HttpRouteView>::new(api, Collection::new(format!("{API}/httproutes")));
    let mut grants = Objects::<ReferenceGrantView>::new(api, Collection::new(format!("{API}/referencegrants")));
    let mut services = Objects::<ServiceView>::new(api, Collection::new("/api/v1/services"));
    let mut namespaces = Objects::<MetadataView>::new(api, Collection::new("/api/v1/namespaces"));
    let mut stored = store.watch(None, KindFilter::Only(vec![MESH_SERVICE, MESH_HTTP_ROUTE]));
    let mut keeper = RouteKeeper { api, settings, kept: BTreeMap::new() };
    let mut backoff = Backoff::default();
    let mut retry_at = None;
    loop {
        tokio::select! {
            () = routes.changed() => {}
            () = grants.changed() => {}
            () = services.changed() => {}
            () = namespaces.changed() => {}
            event = stored.next() => match event {
                Some(event) => keeper.forget_deleted(&event),
                None => return,
            },
            () = until(retry_at), if retry_at.is_some() => {
                retry_at = None;
                keeper.kept.retain(|_, kept| kept.has_succeeded);
            }
        }
        // What is not known yet would be reported as missing.
        let (Some(routes), Some(grants), Some(services), Some(namespaces)) =
            (&routes.known, &grants.known, &services.known, &namespaces.known)
        else {
            continue;
        };
        let cluster = Cluster { state: store.snapshot(), services, grants, namespaces };
        if keeper.keep_all(routes, &cluster).await {
            retry_at = None;
            backoff.succeeded();
        } else {
            retry_at.get_or_insert_with(|| Instant::now() + backoff.failed(None));
        }
    }
}

/// Converts the routes whose inputs have changed. Only what differs is written.
struct RouteKeeper<'a> {
    api: &'a KubernetesApi,
    settings: &'a KubernetesControllerSettings,
    /// The last conversion of each route, by the value of its owner label.
    kept: BTreeMap<String, Kept>,
}

struct Kept {
    inputs: InputsSummary,
    has_succeeded: bool,
}

impl RouteKeeper<'_> {
    /// An object that was created and deleted between two looks would not show in the inputs of its route.
    fn forget_deleted(&mut self, event: &Event) {
        let Event::Batch(batch) = event else { return self.kept.clear() };
        let deleted = batch.changes.iter().filter(|change| change.after.is_none());
        for owner in deleted.filter_map(|change| change.before.as_ref()?.label(HTTP_ROUTE_OWNER)) {
            self.kept.remove(owner);
        }
    }

    /// Returns `false` when something has to be tried again.
    async fn keep_all(&mut self, routes: &ByName<HttpRouteView>, cluster: &Cluster<'_>) -> bool {
        let mut stored = cluster.stored_by_owner();
        let mut former = std::mem::take(&mut self.kept);
        for route in routes.values() {
            let ObjectMeta { namespace, name, .. } = &route.metadata;
            // Two routes of one namespace can be given the same label. They would delete each other's objects without end.
            let Entry::Vacant(place) = self.kept.entry(owner_label(namespace, name).1) else { continue };
            let inputs = cluster.inputs_of(route, stored.remove(place.key()).unwrap_or_default());
            let summary = inputs.summary(route);
            if let Some(same) = former.remove(place.key()).filter(|kept| kept.inputs == summary) {
                place.insert(same);
                continue;
            }
            let written = keep(self.api, route, inputs, &self.settings.dataplane).await;
            if let Err(fault) = &written {
                tracing::warn!(namespace, name, %fault, "could not keep the resources of an HTTPRoute, will retry");
            }
            place.insert(Kept { inputs: summary, has_succeeded: written.is_ok() });
        }
        let mut has_succeeded = self.kept.values().all(|kept| kept.has_succeeded);
        for orphan in stored.into_values().flatten() {
            if let Err(fault) = write(self.api, &Change::Delete(orphan.key.clone())).await {
                tracing::warn!(%fault, "could not delete the resources of a former HTTPRoute, will retry");
                has_succeeded = false;
            }
        }
        has_succeeded
    }
}

/// Writes the MeshHTTPRoutes of a route, and its status. One that cannot be written keeps no other back: its author could
/// hold on to a backend whose ReferenceGrant is gone.
async fn keep(
    api: &KubernetesApi,
    route: &HttpRouteView,
    inputs: RouteInputs,
    settings: &DataplaneSettings,
) -> Result<(), WriteFault> {
    // A large route takes long, and this thread also renews the lease and answers webhooks.
    let (own, settings) = (route.clone(), settings.clone());
    let (changes, parents) = tokio::task::spawn_blocking(move || inputs.convert(&own, &settings)).await?;
    let mut written = Ok(());
    for change in &changes {
        written = written.and(write(api, change).await.map(drop));
    }
    written?;
    if parents != route.status.parents {
        let ObjectMeta { namespace, name, .. } = &route.metadata;
        let path = format!("{API}/namespaces/{namespace}/httproutes/{name}/status");
        api.merge::<Value>(&path, &json!({"status": {"parents": parents}})).await?;
    }
    Ok(())
}
