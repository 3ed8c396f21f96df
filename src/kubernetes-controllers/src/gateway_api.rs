//! HTTPRoutes of the Gateway API that are attached to Services: kept as MeshHTTPRoutes, with a status for their authors.

use std::collections::BTreeMap;

use kubernetes::controllers::gateway_api::{
    HttpRouteOutcome, HttpRouteView, MeshServiceView, ReferenceGrantView, RouteFacts, http_route, owner_label,
};
use kubernetes::objects::{MetadataView, ObjectMeta, ServiceView};
use kubernetes_api::{ApiError, Backoff, Collection, KubernetesApi};
use kubernetes_store::KubernetesStore;
use model::kinds::mesh_service::MeshService;
use model::registry::{MESH_HTTP_ROUTE, MESH_SERVICE};
use model::{Resource, Timestamp};
use serde_json::{Value, json};
use store::{KindFilter, Leadership, Store};
use tokio::time::Instant;

use crate::compare::Wanted;
use crate::objects::Objects;
use crate::plan::Change;
use crate::runner::{KubernetesControllerSettings, until};
use crate::write::{WriteFault, write};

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
    let mut backoff = Backoff::default();
    let mut retry_at = None;
    loop {
        tokio::select! {
            () = routes.changed() => {}
            () = grants.changed() => {}
            () = services.changed() => {}
            () = namespaces.changed() => {}
            event = stored.next() => if event.is_none() { return },
            () = until(retry_at), if retry_at.is_some() => {}
        }
        // What is not known yet would be reported as missing.
        let is_known = grants.known.is_some() && services.known.is_some() && namespaces.known.is_some();
        let Some(routes) = routes.known.as_ref().filter(|_| is_known) else { continue };
        let (services, grants) = (services.all(), grants.all());
        let pass = Pass { api, store, settings, services: &services, grants: &grants };
        let mut has_failed = false;
        for route in routes.values() {
            let space =
                namespaces.known.iter().find_map(|known| known.get(&(String::new(), route.metadata.namespace.clone())));
            let labels = space.map(|space| &space.metadata.labels);
            if let Err(fault) = pass.keep(route, labels.unwrap_or(&BTreeMap::new())).await {
                let ObjectMeta { namespace, name, .. } = &route.metadata;
                tracing::warn!(namespace, name, %fault, "could not keep the resources of an HTTPRoute, will retry");
                has_failed = true;
            }
        }
        if let Err(fault) = pass.delete_orphans(routes).await {
            tracing::warn!(%fault, "could not delete the resources of a former HTTPRoute, will retry");
            has_failed = true;
        }
        retry_at = has_failed.then(|| Instant::now() + backoff.failed(None));
        if !has_failed {
            backoff.succeeded();
        }
    }
}

/// One look at all HTTPRoutes. Only what differs is written.
struct Pass<'a> {
    api: &'a KubernetesApi,
    store: &'a KubernetesStore,
    settings: &'a KubernetesControllerSettings,
    services: &'a [ServiceView],
    grants: &'a [ReferenceGrantView],
}

impl Pass<'_> {
    /// Writes the MeshHTTPRoutes of a route, and its status. One that cannot be written keeps no other back: its author could
    /// hold on to a backend whose ReferenceGrant is gone.
    async fn keep(&self, route: &HttpRouteView, namespace: &BTreeMap<String, String>) -> Result<(), WriteFault> {
        let state = self.store.snapshot();
        let mesh_services: Vec<_> = state.of_kind(MESH_SERVICE).filter_map(|service| view(service)).collect();
        let facts = RouteFacts { services: self.services, mesh_services: &mesh_services, grants: self.grants };
        let (own, now) = (&self.settings.dataplane, Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string());
        let HttpRouteOutcome { routes, parents } = http_route(route, namespace, &own.system_namespace, &facts, &now);
        let (label, value) = owner_label(&route.metadata.namespace, &route.metadata.name);
        let (mut names, mut written) = (Vec::new(), Ok(()));
        for object in routes {
            let wanted = match Wanted::new(object, own) {
                Ok(wanted) => wanted,
                Err(error) => {
                    tracing::warn!(route = route.metadata.name, error, "an HTTPRoute cannot be a MeshHTTPRoute");
                    continue;
                }
            };
            names.push(wanted.key.name.clone());
            if let Some(change) = Change::to(wanted, &state) {
                written = written.and(write(self.api, &change).await.map(drop));
            }
        }
        for stored in
            state.of_kind(MESH_HTTP_ROUTE).filter(|stored| stored.is_local() && stored.label(&label) == Some(&value))
        {
            if !names.contains(&stored.key.name) {
                written = written.and(write(self.api, &Change::Delete(stored.key.clone())).await.map(drop));
            }
        }
        written?;
        if parents != route.status.parents {
            let ObjectMeta { namespace, name, .. } = &route.metadata;
            let path = format!("{API}/namespaces/{namespace}/httproutes/{name}/status");
            self.api.merge::<Value>(&path, &json!({"status": {"parents": parents}})).await?;
        }
        Ok(())
    }

    /// Deletes what routes left behind that do not exist any more.
    async fn delete_orphans(&self, routes: &BTreeMap<(String, String), HttpRouteView>) -> Result<(), WriteFault> {
        let owners: Vec<_> = routes.keys().map(|(namespace, name)| owner_label(namespace, name).1).collect();
        let (label, _) = owner_label("", "");
        for stored in self.store.snapshot().of_kind(MESH_HTTP_ROUTE).filter(|stored| stored.is_local()) {
            if stored.label(&label).is_some_and(|owner| !owners.iter().any(|own| own == owner)) {
                write(self.api, &Change::Delete(stored.key.clone())).await?;
            }
        }
        Ok(())
    }
}

/// A stored MeshService as routes refer to it.
fn view(service: &Resource) -> Option<MeshServiceView> {
    let (name, namespace) = service.key.name.rsplit_once('.')?;
    let annotations = service.label(model::labels::DISPLAY_NAME);
    let annotations = annotations.map(|name| (model::labels::DISPLAY_NAME.to_owned(), name.to_owned()));
    Some(MeshServiceView {
        metadata: ObjectMeta {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            labels: service.meta.labels.clone(),
            annotations: annotations.into_iter().collect(),
            ..ObjectMeta::default()
        },
        spec: service.spec::<MeshService>()?.clone(),
    })
}
