//! Marks the `Joining` endpoints of Kubernetes Services as `Ready`, once their sidecars have the port and callers accept their
//! identities. The state is in the MeshService, so a new leader continues.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::kinds::mesh_identity::{accepted_id, best_match};
use model::kinds::mesh_service::{EndpointState, MeshService, MeshServiceStatus, PodEndpoint, ServiceEndpoints};
use model::registry::{DATAPLANE, MESH_IDENTITY, MESH_SERVICE};
use model::{Key, Spec};
use store::{Event, KindFilter, State, Txn};
use tokio::time::{Instant, sleep, timeout_at};

use super::own::Awaited;
use crate::service::StatusService;

/// After this time endpoints get calls anyway, so that one slow proxy blocks no rollout. Argo Rollouts keeps the old Pods for 30 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after the last acknowledgement, for Envoy's workers and for callers in other zones, which are not asked.
const JOIN_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the store stops. Call it only while this replica is the leader.
pub async fn admit_joining_endpoints(status: &StatusService) {
    let mut changes = status.store.watch(None, KindFilter::Only(vec![MESH_SERVICE]));
    let (mut waiting, mut tasks) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        let keys: Vec<Key> = tokio::select! {
            event = changes.next() => match event {
                Some(Event::Snapshot(state)) => state.list_kind(MESH_SERVICE).map(|it| it.key.clone()).collect(),
                Some(Event::Batch(batch)) => batch.changes.iter().map(|change| change.key.clone()).collect(),
                None => return,
            },
            Some(key) = tasks.next() => waiting.take::<Key>(&key).into_iter().collect(),
        };
        let state = status.store.snapshot();
        for key in keys {
            let pods: BTreeSet<_> = joining(&state, &key).cloned().collect();
            if !pods.is_empty() && waiting.insert(key.clone()) {
                tasks.push(async move {
                    admit(status, &key, &pods).await;
                    key
                });
            }
        }
    }
}

/// Waits until the awaited services have no `Joining` endpoints. Handovers of other services that begin later do not count.
/// The end of a handover is a change of its service, so it becomes the awaited revision.
pub(super) async fn until_joined(status: &StatusService, awaited: &mut Awaited) {
    let mut services = match awaited {
        Awaited::Newest => status.store.snapshot().list_kind(MESH_SERVICE).map(|service| service.key.clone()).collect(),
        Awaited::Resource(key, _) => vec![key.clone()],
        Awaited::Revision(_) => return,
    };
    let mut changes = status.store.watch(None, KindFilter::Only(vec![MESH_SERVICE]));
    let mut state = status.store.snapshot();
    loop {
        services.retain(|key| joining(&state, key).next().is_some());
        if services.is_empty() || changes.next().await.is_none() {
            return;
        }
        state = status.store.snapshot();
        if let Awaited::Resource(key, _) = awaited {
            *awaited = Awaited::last_change(&state, key.clone());
        }
    }
}

/// The endpoints of a service that wait.
fn joining<'a>(state: &'a State, service: &Key) -> impl Iterator<Item = &'a PodEndpoint> + use<'a> {
    let listed = state.get(service).and_then(|service| ServiceEndpoints::from_service(service));
    listed.into_iter().flat_map(|listed| &listed.pods).filter(|pod| pod.state == EndpointState::Joining)
}

async fn admit(status: &StatusService, key: &Key, pods: &BTreeSet<PodEndpoint>) {
    let (deadline, zone) = (Instant::now() + JOIN_TIMEOUT, status.site.zone().unwrap_or_default());
    let acknowledged = async {
        let mut changes = status.store.watch(None, KindFilter::Only(vec![DATAPLANE, MESH_SERVICE]));
        while changes.next().await.is_some() && !are_prepared(&status.store.snapshot(), key, pods, zone) {}
        status.settle(JOIN_TIMEOUT).await
    };
    if timeout_at(deadline, acknowledged).await != Ok(true) {
        tracing::warn!(service = %key, "new endpoints get calls before all proxies are configured for them; see kumactl check");
    }
    sleep(JOIN_PAUSE).await;
    while let Some(txn) = mark_ready(&status.store.snapshot(), key, pods) {
        let Err(error) = status.store.commit(txn).await else { return };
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

/// `None` if none of the Pods waits any more.
fn mark_ready(state: &State, key: &Key, pods: &BTreeSet<PodEndpoint>) -> Option<Txn> {
    let service = state.get(key).filter(|_| joining(state, key).any(|pod| pods.contains(pod)))?;
    let mut status = service.status::<MeshServiceStatus>()?.clone();
    for pod in status.endpoints.as_mut()?.pods.iter_mut().filter(|pod| pods.contains(&**pod)) {
        pod.state = EndpointState::Ready;
    }
    Some(
        Txn::new()
            .require_version(key.clone(), service.meta.version)
            .put_status(key.clone(), Spec::from_typed(status).ok()?),
    )
}
