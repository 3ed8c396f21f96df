//! The Gateway API: keeps the policies of routes, and the MeshGateways and Pods of Gateways, with a status for their authors.

mod cluster;
mod discovery;
mod gateway_objects;
mod gateways;
mod inputs;
mod queue;
mod reconciler;
mod routes;
mod sources;

use std::collections::BTreeSet;

use futures::future::OptionFuture;
use futures::{StreamExt, stream};
use kubernetes_client::{API_BACKOFF, KubernetesApi};
use kubernetes_convert::controllers::gateway_api::DESTINATION_KINDS;
use kubernetes_store::KubernetesStore;
use model::registry::{MESH, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_ROLLOUT, MESH_TCP_ROUTE, SECRET};
use server::limits::FairQueue;
use store::{KindFilter, Store};
use tokio::time::{Instant, sleep_until};

use crate::settings::KubernetesControllerSettings;
use cluster::{Cluster, RouteNews};
use discovery::ServedKinds;
use queue::Subject;
use reconciler::Reconciler;

/// At most this many changes are taken between two conversions.
const NEWS_MAX: usize = 256;

/// Keeps the resources of all routes and Gateways, while this process leads. A cluster without the Gateway API has none.
pub(crate) async fn run(api: &KubernetesApi, store: &KubernetesStore, settings: &KubernetesControllerSettings) {
    let mut served = ServedKinds::default();
    loop {
        served = tokio::select! {
            changed = served.changed(api) => changed,
            () = follow(api, store, settings, &served), if !served.versions.is_empty() => return,
        };
        settings.errors.clear_gateway_api();
        tracing::info!(served = ?served.versions, "found the kinds of the Gateway API");
        if let Some(right) = &served.forbidden {
            tracing::warn!(
                right,
                "Gateways are ignored for lack of a right: to use them, set the Helm value gateways.enabled"
            );
        }
    }
}

/// Converts one object after the other, whenever something that it depends on has changed.
async fn follow(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &KubernetesControllerSettings,
    served: &ServedKinds,
) {
    let kinds =
        [&[MESH, MESH_HTTP_ROUTE, MESH_TCP_ROUTE, MESH_GATEWAY, MESH_ROLLOUT, SECRET][..], &DESTINATION_KINDS].concat();
    let stored = store.watch(None, KindFilter::Only(kinds)).into_stream();
    // `None` says that the store is closed.
    let stored = stored.map(|event| Some(RouteNews::Stored(event))).chain(stream::iter([None]));
    let mut news = stream::select(Cluster::watch(api, served).map(Some), stored.boxed()).ready_chunks(NEWS_MAX);
    let mut cluster = Cluster::default();
    let mut queue = FairQueue::default();
    let (sources, applied) = Default::default();
    let mut reconciler = Reconciler { api, store, settings, served, sources, applied };
    let mut failed = BTreeSet::new();
    let mut backoff = API_BACKOFF;
    let mut retry_at: Option<Instant> = None;
    loop {
        let has_work = cluster.is_known(served) && !queue.is_empty();
        let ready = tokio::select! {
            biased;
            ready = news.next() => ready,
            () = reconciler.sources.wait_for_change(api, &mut queue) => None,
            () = std::future::ready(()), if has_work => None,
            Some(()) = OptionFuture::from(retry_at.map(sleep_until)) => None,
        };
        for change in ready.into_iter().flatten() {
            let Some(change) = change else { return };
            cluster.take(change, &settings.dataplane.system_namespace, &mut queue);
        }
        if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
            queue.extend(std::mem::take(&mut failed));
        }
        if !cluster.is_known(served) {
            continue;
        }
        cluster.update_layouts(settings, &mut queue);
        let Some(subject) = queue.pop() else { continue };
        // Another failure is then not reported, because each new message would cause the next attempt at once.
        let awaits_retry = failed.contains(&subject);
        let result = match &subject {
            Subject::Route(owner) => Box::pin(reconciler.reconcile_route(&cluster, owner, awaits_retry)).await,
            Subject::Gateway(name) => Box::pin(reconciler.reconcile_gateway(&cluster, name, awaits_retry)).await,
            Subject::Class(name) => reconciler.reconcile_class(&cluster, name).await,
            Subject::TlsPolicy(id) => reconciler.reconcile_tls_policy(&cluster, id).await,
        };
        if let Err(error) = result {
            tracing::warn!(?subject, %error, "could not reconcile an object of the Gateway API, will retry");
            failed.insert(subject);
            retry_at.get_or_insert_with(|| Instant::now() + backoff.next_pause());
        } else if failed.is_empty() && queue.is_empty() {
            backoff.reset();
        }
    }
}
