//! Shows unapplied resources in `kubectl describe`: an event while an error lasts or a change is staged, and `Applied` afterwards.
//! Policies also show it in their status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::UnappliedList;
use diagnostics::Inspector;
use kubernetes_client::{ApiError, KubernetesApi};
use model::registry::DATAPLANE;
use model::{FaultReason, Key, crd};
use serde_json::{Value, json};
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
pub(crate) async fn run(cluster: &Cluster, inspector: &Inspector) {
    let mut statuses = PolicyStatusWriter::new(&cluster.store, &cluster.status_problem);
    let mut previous = BTreeMap::new();
    let mut reported = BTreeMap::<Cause, Instant>::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let list = inspector.status.faults.collect_replica_faults().await;
        let current = causes(&list);
        let is_complete = list.is_complete();
        statuses.update(inspector, list).await;
        for (cause, note) in &current {
            let is_due =
                previous.contains_key(cause) && reported.get(cause).is_none_or(|at| at.elapsed() > REPEAT_AFTER);
            let event = ObjectEvent { key: &cause.0, is_warning: !cause.1.is_warning(), reason: cause.1.name(), note };
            if is_due && is_done(event.write(&cluster.api).await) {
                reported.insert(cause.clone(), Instant::now());
            }
        }
        let failing: BTreeSet<_> = current.keys().chain(previous.keys()).map(|(key, _)| key.clone()).collect();
        let mut fixed: BTreeSet<_> = reported.keys().map(|(key, _)| key.clone()).collect();
        fixed.retain(|key| is_complete && !failing.contains(key));
        for key in fixed {
            let event = ObjectEvent {
                key: &key,
                is_warning: false,
                reason: "Applied",
                note: "the earlier problem or rollout has ended",
            };
            if is_done(event.write(&cluster.api).await) {
                reported.retain(|(other, _), _| *other != key);
            }
        }
        previous = current;
    }
}

/// One message for each object and reason. An error without a known origin shows on its Dataplane.
fn causes(list: &UnappliedList) -> BTreeMap<Cause, String> {
    let mut causes = BTreeMap::new();
    for item in list.items.iter().chain(list.warnings.iter().filter(|it| it.reason == FaultReason::Progressing)) {
        let of_proxy = item.origins.is_empty().then(|| Key::new(DATAPLANE, &item.mesh, &item.dataplane));
        for key in item.origins.iter().filter_map(|origin| origin.key()).chain(of_proxy) {
            causes.entry((key, item.reason)).or_insert_with(|| item.describe());
        }
    }
    causes
}

/// Whether the event was written, or a retry would be refused too.
pub(super) fn is_done(written: Result<(), ApiError>) -> bool {
    let Err(error) = written else { return true };
    tracing::warn!(%error, "could not write a Kubernetes Event");
    !error.is_transient()
}

/// An event about the object of a resource.
pub(super) struct ObjectEvent<'a> {
    pub(super) key: &'a Key,
    pub(super) is_warning: bool,
    pub(super) reason: &'a str,
    pub(super) note: &'a str,
}

impl ObjectEvent<'_> {
    /// Does nothing if the resource has no object.
    pub(super) async fn write(&self, cluster: &KubernetesApi) -> Result<(), ApiError> {
        let Self { key, is_warning, reason, note } = *self;
        let split = key.name.rsplit_once('.').filter(|_| crd::is_namespaced(key.kind));
        let (name, namespace) = split.unwrap_or((&key.name, ""));
        let path = format!("{}/{name}", crd::path(key.kind, namespace));
        let Some(object) = cluster.find::<Value>(&path).await? else { return Ok(()) };
        let event = json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"generateName": "kuma-"},
            "eventTime": clock::now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string(),
            "type": if is_warning { "Warning" } else { "Normal" },
            "reason": reason,
            "action": "Apply",
            "note": &note[..note.floor_char_boundary(NOTE_LEN_MAX)],
            "regarding": {
                "apiVersion": object["apiVersion"], "kind": object["kind"], "uid": object["metadata"]["uid"],
                "name": name, "namespace": namespace,
            },
            "reportingController": "kuma.io/control-plane",
            "reportingInstance": hostname(),
        });
        let namespace = if namespace.is_empty() { "default" } else { namespace };
        cluster
            .create::<Value>(&format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"), &event)
            .await
            .map(drop)
    }
}
