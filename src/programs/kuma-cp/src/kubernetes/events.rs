//! Shows unapplied resources in `kubectl describe`: a Warning event while the error lasts, and `Applied` when it is fixed.
//! Policies also show it in their status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::UnappliedList;
use kubernetes_client::{ApiError, KubernetesApi};
use model::registry::DATAPLANE;
use model::{FaultReason, Key, Timestamp, crd};
use serde_json::{Value, json};
use status::StatusService;
use tokio::time::Instant;

use super::Cluster;
use super::policy_status::PolicyStatusWriter;
use crate::server::certificates::hostname;

/// How often the leader asks all replicas. An error gets an event when it is seen twice, because new resources are briefly
/// incomplete.
const INTERVAL: Duration = Duration::from_secs(5);
/// Kubernetes deletes events after an hour.
const REPEAT_AFTER: Duration = Duration::from_secs(30 * 60);
/// The API server refuses longer notes.
const NOTE_LEN_MAX: usize = 1024;

/// An object, and why it is not applied.
type Cause = (Key, FaultReason);

/// Writes events and conditions. Run it on the leader.
pub(crate) async fn run(cluster: &Cluster, status: &StatusService) {
    let mut statuses = PolicyStatusWriter::new(&cluster.store, &cluster.status_problem);
    let (mut previous, mut reported) = (BTreeMap::new(), BTreeMap::<Cause, Instant>::new());
    let instance = &hostname();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let list = status.collect_replica_faults().await;
        let (current, is_complete) = (causes(&list), list.is_complete());
        statuses.update(status, list).await;
        for (cause, note) in &current {
            let is_due =
                previous.contains_key(cause) && reported.get(cause).is_none_or(|at| at.elapsed() > REPEAT_AFTER);
            if is_due && is_done(write(&cluster.api, instance, &cause.0, Some(cause.1), note).await) {
                reported.insert(cause.clone(), Instant::now());
            }
        }
        let failing: BTreeSet<_> = current.keys().chain(previous.keys()).map(|(key, _)| key.clone()).collect();
        let mut fixed: BTreeSet<_> = reported.keys().map(|(key, _)| key.clone()).collect();
        fixed.retain(|key| is_complete && !failing.contains(key));
        for key in fixed {
            if is_done(write(&cluster.api, instance, &key, None, "the earlier error is no longer reported").await) {
                reported.retain(|(other, _), _| *other != key);
            }
        }
        previous = current;
    }
}

/// One message for each object and reason. An error without a known origin shows on its Dataplane.
fn causes(list: &UnappliedList) -> BTreeMap<Cause, String> {
    let mut causes = BTreeMap::new();
    for item in &list.items {
        let of_proxy = item.origins.is_empty().then(|| Key::new(DATAPLANE, &item.mesh, &item.dataplane));
        for key in item.origins.iter().filter_map(|origin| origin.key()).chain(of_proxy) {
            causes.entry((key, item.reason)).or_insert_with(|| item.describe());
        }
    }
    causes
}

/// Whether the event was written, or a retry would be refused too.
fn is_done(written: Result<(), ApiError>) -> bool {
    let Err(error) = written else { return true };
    tracing::warn!(%error, "could not write a Kubernetes Event");
    !error.is_transient()
}

/// Writes an event about a resource, unless it has no object.
async fn write(
    cluster: &KubernetesApi,
    instance: &str,
    key: &Key,
    reason: Option<FaultReason>,
    note: &str,
) -> Result<(), ApiError> {
    let split = key.name.rsplit_once('.').filter(|_| crd::is_namespaced(key.kind));
    let (name, namespace) = split.unwrap_or((&key.name, ""));
    let path = format!("{}/{name}", crd::path(key.kind, namespace));
    let Some(object) = cluster.find::<Value>(&path).await? else { return Ok(()) };
    let event = json!({
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"generateName": "kuma-"},
        "eventTime": Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string(),
        "type": if reason.is_some() { "Warning" } else { "Normal" },
        "reason": reason.map_or("Applied", FaultReason::name),
        "action": "Apply",
        "note": &note[..note.floor_char_boundary(NOTE_LEN_MAX)],
        "regarding": {
            "apiVersion": object["apiVersion"], "kind": object["kind"], "uid": object["metadata"]["uid"],
            "name": name, "namespace": namespace,
        },
        "reportingController": "kuma.io/control-plane",
        "reportingInstance": instance,
    });
    let namespace = if namespace.is_empty() { "default" } else { namespace };
    cluster.create::<Value>(&format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"), &event).await.map(drop)
}
