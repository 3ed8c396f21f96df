//! HTTPRoutes of the Gateway API that are attached to Services: kept as MeshHTTPRoutes, with a status for their authors.

mod cluster;
mod inputs;

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use kubernetes::objects::ObjectMeta;
use kubernetes_api::{ApiError, Backoff, Collection, KubernetesApi};
use kubernetes_store::KubernetesStore;
use limits::FairQueue;
use model::registry::{MESH, MESH_HTTP_ROUTE, MESH_SERVICE};
use serde_json::{Value, json};
use store::{KindFilter, Leadership, Store};
use tokio::time::Instant;

use crate::objects::watch;
use crate::runner::{KubernetesControllerSettings, until};
use crate::write::{WriteFault, write};
use cluster::{Cluster, Owner, RouteNews};
use inputs::{RoutePlan, plan};

/// So many changes are taken at most between two conversions.
const NEWS_MAX: usize = 256;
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

/// Converts one route after the other, whenever something that it depends on has changed.
async fn follow(api: &KubernetesApi, store: &KubernetesStore, settings: &KubernetesControllerSettings) {
    let stored = store.watch(None, KindFilter::Only(vec![MESH, MESH_SERVICE, MESH_HTTP_ROUTE])).into_stream();
    let watches = stream::select_all([
        watch(api, Collection::new(format!("{API}/httproutes"))).map(RouteNews::Routes).boxed(),
        watch(api, Collection::new(format!("{API}/referencegrants"))).map(RouteNews::Grants).boxed(),
        watch(api, Collection::new("/api/v1/services")).map(RouteNews::Services).boxed(),
        watch(api, Collection::new("/api/v1/namespaces")).map(RouteNews::Namespaces).boxed(),
    ]);
    // `None` says that the store is closed.
    let stored = stored.map(|event| Some(RouteNews::Stored(event))).chain(stream::iter([None]));
    let mut news = stream::select(watches.map(Some), stored.boxed()).ready_chunks(NEWS_MAX);
    let (mut cluster, mut queue) = (Cluster::default(), FairQueue::default());
    let (mut failed, mut backoff, mut retry_at) = (BTreeSet::new(), Backoff::default(), None);
    loop {
        let ready = tokio::select! {
            biased;
            ready = news.next() => ready,
            () = std::future::ready(()), if cluster.is_known() && !queue.is_empty() => None,
            () = until(retry_at) => None,
        };
        for change in ready.into_iter().flatten() {
            let Some(change) = change else { return };
            cluster.take(change, &settings.dataplane.system_namespace, &mut queue);
        }
        if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            queue.extend(std::mem::take(&mut failed));
        }
        if cluster.is_known()
            && let Some(owner) = queue.pop()
            && let Err(fault) = keep(api, store, settings, &cluster, &owner).await
        {
            tracing::warn!(route = owner.0, %fault, "could not keep the resources of an HTTPRoute, will retry");
            failed.insert(owner);
            retry_at.get_or_insert_with(|| Instant::now() + backoff.failed(None));
        } else if failed.is_empty() && queue.is_empty() {
            backoff.succeeded();
        }
    }
}

/// Writes the MeshHTTPRoutes of a route, and then its status. One that cannot be written keeps no other back: its
/// author could hold on to a backend whose ReferenceGrant is gone.
async fn keep(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &KubernetesControllerSettings,
    cluster: &Cluster,
    owner: &Owner,
) -> Result<(), WriteFault> {
    // A large route takes long, and this thread also renews the lease and answers webhooks.
    let (inputs, owner, state, settings) =
        (cluster.inputs_of(owner), owner.0.clone(), store.snapshot(), settings.dataplane.clone());
    let RoutePlan { changes, status } =
        tokio::task::spawn_blocking(move || plan(&owner, inputs, &state, &settings)).await?;
    let mut written = Ok(());
    for change in &changes {
        written = written.and(write(api, change).await.map(drop));
    }
    written?;
    if let Some((route, parents)) = status {
        let ObjectMeta { namespace, name, .. } = &route.metadata;
        let path = format!("{API}/namespaces/{namespace}/httproutes/{name}/status");
        let patch = json!({"status": {"parents": parents}});
        api.merge::<serde::de::IgnoredAny>(&path, &patch).await?;
    }
    Ok(())
}
