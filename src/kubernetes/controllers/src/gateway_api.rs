//! HTTPRoutes and GRPCRoutes that are attached to Services: kept as MeshHTTPRoutes, with a status for their authors.

mod cluster;
mod discovery;
mod inputs;

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use kubernetes_client::{API_BACKOFF, Collection, KubernetesApi};
use kubernetes_convert::objects::ObjectMeta;
use kubernetes_store::KubernetesStore;
use model::Timestamp;
use model::registry::{MESH, MESH_HTTP_ROUTE, MESH_SERVICE};
use serde_json::json;
use server::limits::FairQueue;
use store::{KindFilter, Store};
use tokio::time::Instant;

use crate::objects::watch;
use crate::runner::{KubernetesControllerSettings, until};
use crate::write::{WriteError, write};
use cluster::{Cluster, Owner, RouteNews};
use discovery::ServedKinds;
use inputs::{RoutePlan, plan};

/// At most this many changes are taken between two conversions.
const NEWS_MAX: usize = 256;

/// Keeps the MeshHTTPRoutes of all routes, while this process leads. A cluster without the Gateway API has none.
pub(crate) async fn run(api: &KubernetesApi, store: &KubernetesStore, settings: &KubernetesControllerSettings) {
    let mut served = ServedKinds::default();
    loop {
        served = tokio::select! {
            changed = served.changed(api) => changed,
            () = follow(api, store, settings, &served), if !served.routes.is_empty() => return,
        };
        settings.errors.clear_routes();
        tracing::info!(?served, "found the kinds of the Gateway API");
    }
}

/// Converts one route after the other, whenever something that it depends on has changed.
async fn follow(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &KubernetesControllerSettings,
    served: &ServedKinds,
) {
    let stored = store.watch(None, KindFilter::Only(vec![MESH, MESH_SERVICE, MESH_HTTP_ROUTE])).into_stream();
    let mut watches = stream::select_all([
        watch(api, Collection::new("/api/v1/services")).map(RouteNews::Services).boxed(),
        watch(api, Collection::new("/api/v1/namespaces")).map(RouteNews::Namespaces).boxed(),
    ]);
    for (&kind, version) in &served.routes {
        let routes = watch(api, Collection::new(format!("{version}/{}", kind.plural())));
        watches.push(routes.map(move |event| RouteNews::Routes(kind, event)).boxed());
    }
    if let Some(version) = served.grants {
        watches.push(watch(api, Collection::new(format!("{version}/referencegrants"))).map(RouteNews::Grants).boxed());
    }
    // `None` says that the store is closed.
    let stored = stored.map(|event| Some(RouteNews::Stored(event))).chain(stream::iter([None]));
    let mut news = stream::select(watches.map(Some), stored.boxed()).ready_chunks(NEWS_MAX);
    let (mut cluster, mut queue) = (Cluster::default(), FairQueue::default());
    let (mut failed, mut backoff, mut retry_at) = (BTreeSet::new(), API_BACKOFF, None);
    loop {
        let ready = tokio::select! {
            biased;
            ready = news.next() => ready,
            () = std::future::ready(()), if cluster.is_known(served) && !queue.is_empty() => None,
            () = until(retry_at) => None,
        };
        for change in ready.into_iter().flatten() {
            let Some(change) = change else { return };
            cluster.take(change, &settings.dataplane.system_namespace, &mut queue);
        }
        if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            queue.extend(std::mem::take(&mut failed));
        }
        if cluster.is_known(served)
            && let Some(owner) = queue.pop()
            && let Err(fault) = keep(api, store, settings, served, &cluster, &owner, failed.contains(&owner)).await
        {
            tracing::warn!(route = owner.0, %fault, "could not keep the resources of a route, will retry");
            failed.insert(owner);
            retry_at.get_or_insert_with(|| Instant::now() + backoff.next_pause());
        } else if failed.is_empty() && queue.is_empty() {
            backoff.reset();
        }
    }
}

/// Writes the MeshHTTPRoutes of a route, and then its status. One that cannot be written keeps no other back: its
/// author could hold on to a backend whose ReferenceGrant is gone.
///
/// While it `awaits_retry`, another failure is not reported. Each new message would cause the next attempt at once.
async fn keep(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &KubernetesControllerSettings,
    served: &ServedKinds,
    cluster: &Cluster,
    owner: &Owner,
    awaits_retry: bool,
) -> Result<(), WriteError> {
    // A large route takes long, and this thread also renews the lease and answers webhooks.
    let (inputs, label, state, conversion) =
        (cluster.inputs_of(owner), owner.0.clone(), store.snapshot(), settings.dataplane.clone());
    let RoutePlan { changes, mut status } =
        tokio::task::spawn_blocking(move || plan(&label, inputs, &state, &conversion)).await?;
    let mut written = Ok(());
    for change in &changes {
        let result = write(api, change).await;
        if let (Err(error), Some((_, report))) = (&result, &mut status)
            && let Some((name, _)) = change.key().name.rsplit_once('.')
        {
            report.not_stored(name, &error.to_string());
        }
        written = written.and(result.map(drop));
    }
    let error = status.as_ref().and_then(|(route, report)| {
        let ObjectMeta { namespace, name, .. } = &route.metadata;
        Some(format!("{}; see kubectl -n {namespace} describe {} {name}", report.error()?, route.kind.plural()))
    });
    settings.errors.set_route(&owner.0, error.as_deref());
    let now = Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    if let Some((route, report)) = status.filter(|_| written.is_ok() || !awaits_retry)
        && let Some(parents) = report.parents(&route, &now)
        && let Some(version) = served.routes.get(&route.kind)
    {
        let ObjectMeta { namespace, name, resource_version, .. } = &route.metadata;
        let plural = route.kind.plural();
        let path = format!("{version}/namespaces/{namespace}/{plural}/{name}/status");
        // The list also has the entries of other controllers. After a conflict, the watch brings the newer route.
        let patch = json!({"metadata": {"resourceVersion": resource_version}, "status": {"parents": parents}});
        if let Err(error) = api.merge::<serde::de::IgnoredAny>(&path, &patch).await
            && !error.status().is_some_and(|status| status.is_conflict() || status.is_not_found())
        {
            return Err(error.into());
        }
    }
    written
}
