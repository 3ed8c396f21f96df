//! Marks the `Joining` endpoints of Kubernetes Services as `Ready`, once their sidecars have the port and callers accept their
//! identities. The state is in the MeshService, so a new leader continues.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::kinds::mesh_identity::{accepted_id, best_match};
use model::kinds::mesh_service::{
    EndpointState, MeshService, MeshServiceStatus, PodEndpoint, ProtocolChange, ServiceEndpoints,
};
use model::registry::{DATAPLANE, MESH_IDENTITY, MESH_SERVICE};
use model::{Key, Spec};
use store::{Event, KindFilter, State, Txn};
use tokio::time::{Instant, sleep, timeout_at};

use super::awaited::Awaited;
use super::own::PropagationCollector;

/// After this time only its own sidecar delays an endpoint, so that one slow caller blocks no rollout. Such a caller gets the identity
/// before the endpoint. Argo Rollouts keeps the old Pods for 30 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after the last acknowledgement, for callers in other zones, which are not asked.
const JOIN_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the store stops. Call it only while this replica is the leader.
pub async fn admit_joining_endpoints(collector: &PropagationCollector) {
    let mut changes = collector.store.watch(None, KindFilter::Only(vec![MESH_SERVICE]));
    let mut waiting = BTreeSet::new();
    let mut tasks = FuturesUnordered::new();
    loop {
        let keys: Vec<Key> = tokio::select! {
            event = changes.next() => match event {
                Some(Event::Snapshot(state)) => state.list_kind(MESH_SERVICE).map(|it| it.key.clone()).collect(),
                Some(Event::Batch(batch)) => batch.changes.iter().map(|change| change.key.clone()).collect(),
                None => return,
            },
            Some(key) = tasks.next() => waiting.take::<Key>(&key).into_iter().collect(),
        };
        let state = collector.store.snapshot();
        for key in keys {
            let pending = BTreeSet::from_iter(joining(&state, &key).cloned());
            if !pending.is_empty() && waiting.insert(key.clone()) {
                tasks.push(async move {
                    admit(collector, &key, pending).await;
                    key
                });
            }
        }
    }
}

/// Waits until the awaited services have no `Joining` endpoints and no changing protocols. Handovers of other services that begin later do not count.
/// The end of a handover is a change of its service, so it becomes the awaited revision.
pub(super) async fn until_joined(collector: &PropagationCollector, awaited: &mut Awaited) {
    let mut services = match awaited {
        Awaited::Newest => {
            collector.store.snapshot().list_kind(MESH_SERVICE).map(|service| service.key.clone()).collect()
        }
        Awaited::Resources(keys, _) => keys.clone(),
        Awaited::Revision(_) => return,
    };
    let mut changes = collector.store.watch(None, KindFilter::Only(vec![MESH_SERVICE]));
    let mut state = collector.store.snapshot();
    loop {
        let is_changing = |key: &Key| state.get(key).is_some_and(|it| ProtocolChange::list(it).is_some());
        services.retain(|key| joining(&state, key).next().is_some() || is_changing(key));
        if services.is_empty() || changes.next().await.is_none() {
            return;
        }
        state = collector.store.snapshot();
        if let Awaited::Resources(keys, _) = awaited {
            *awaited = Awaited::last_changes(&state, keys.iter().cloned().collect());
        }
    }
}

fn find_endpoints<'a>(state: &'a State, service: &Key) -> Option<&'a ServiceEndpoints> {
    ServiceEndpoints::from_service(state.get(service)?)
}

/// The endpoints of a service that wait.
fn joining<'a>(state: &'a State, service: &Key) -> impl Iterator<Item = &'a PodEndpoint> + use<'a> {
    find_endpoints(state, service)
        .into_iter()
        .flat_map(|listed| &listed.pods)
        .filter(|pod| pod.state == EndpointState::Joining)
}

async fn admit(collector: &PropagationCollector, key: &Key, mut pending: BTreeSet<PodEndpoint>) {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let zone = collector.site.zone().unwrap_or_default();
    let acknowledged = async {
        let mut changes = collector.store.watch(None, KindFilter::Only(vec![DATAPLANE, MESH_SERVICE]));
        while changes.next().await.is_some() && !are_prepared(&collector.store.snapshot(), key, &pending, zone) {}
        collector.settle(JOIN_TIMEOUT).await
    };
    if timeout_at(deadline, acknowledged).await != Ok(true) {
        tracing::warn!(service = %key, "new endpoints are used before all proxies are configured for them; see kumactl check");
        let late = collector.collect_propagation().await.map(|report| report.propagation.pending).unwrap_or_default();
        pending.retain(|pod| !late.iter().any(|proxy| *proxy.mesh == *key.mesh && proxy.name == pod.name));
    }
    sleep(JOIN_PAUSE).await;
    while let Some(txn) = mark_ready(&collector.store.snapshot(), key, &pending) {
        let Err(error) = collector.store.commit(txn).await else { return };
        tracing::warn!(service = %key, %error, "could not mark new endpoints as ready, will retry");
        sleep(JOIN_PAUSE).await;
    }
}

/// Whether the controllers have written the inbounds and the identities of those Pods that still wait.
fn are_prepared(state: &State, key: &Key, pods: &BTreeSet<PodEndpoint>, zone: &str) -> bool {
    let Some(service) = state.get(key).and_then(|service| service.spec::<MeshService>()) else { return true };
    joining(state, key).filter(|pod| !pod.without_sidecar && pods.contains(pod)).all(|pod| {
        let Some(dataplane) = state.get(&Key::new(DATAPLANE, &key.mesh, &pod.name)) else { return false };
        let labels = &dataplane.meta.labels;
        let identity = best_match(state.in_mesh(MESH_IDENTITY, &key.mesh), labels);
        let id = identity.and_then(|identity| accepted_id(identity, dataplane, labels, zone));
        dataplane.spec().is_some_and(|spec| pod.ports.values().all(|port| pod.is_served_by(spec, *port)))
            && id.is_none_or(|id| service.identities.iter().any(|accepted| accepted.value == id))
    })
}

/// `None` if nothing of it waits any more.
fn mark_ready(state: &State, key: &Key, pending: &BTreeSet<PodEndpoint>) -> Option<Txn> {
    let service = state.get(key).filter(|_| joining(state, key).any(|pod| pending.contains(pod)))?;
    let mut status = service.status::<MeshServiceStatus>()?.clone();
    let listed = status.endpoints.as_mut()?;
    for pod in listed.pods.iter_mut().filter(|pod| pending.contains(&**pod)) {
        pod.state = EndpointState::Ready;
    }
    Some(
        Txn::new()
            .require_version(key.clone(), service.meta.version)
            .put_status(key.clone(), Spec::from_typed(status).ok()?),
    )
}
