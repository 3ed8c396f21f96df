//! Detects a CustomResourceDefinition with which Kubernetes removes the conditions of permissions before a webhook sees them.
//! Kuma's does that. Those of all our releases preserve unknown fields.

use kubernetes_client::{Collection, WatchEvent, Watched, Watcher};
use model::crd::{self, GROUP};
use model::registry::MESH_TRAFFIC_PERMISSION;
use serde_json::Value;

use super::cluster::Cluster;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const SPEC_SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";

#[derive(Clone, serde::Deserialize)]
struct Definition(Value);

impl Watched for Definition {
    fn resource_version(&self) -> &str {
        self.0["metadata"]["resourceVersion"].as_str().unwrap_or_default()
    }
}

/// Keeps [`Cluster::definition_problem`] up to date.
pub(crate) async fn watch(cluster: Cluster) {
    let name = format!("{}.{GROUP}", crd::plural(MESH_TRAFFIC_PERMISSION));
    let expected = (MESH_TRAFFIC_PERMISSION.codec.shape)().map(|schema| schema.openapi()).unwrap_or_default();
    let mut watcher =
        Watcher::<Definition>::optional(cluster.api, Collection::new(DEFINITIONS).with_field("metadata.name", &name));
    loop {
        let installed = match watcher.next().await {
            WatchEvent::Relisted(mut list) => list.items.pop(),
            WatchEvent::Applied(definition) => Some(definition),
            WatchEvent::Deleted(_) => None,
        };
        let pruned = installed.and_then(|it| find_pruned(&expected, it.0.pointer(SPEC_SCHEMA)?));
        let describe = |field| format!("the CRD {name} is outdated, so Kubernetes removes fields such as spec.{field}");
        cluster.definition_problem.send_replace(pruned.map(describe));
    }
}

/// The path of the first expected field that the installed schema does not keep.
fn find_pruned(expected: &Value, installed: &Value) -> Option<String> {
    if let Some(items) = expected.get("items") {
        return find_pruned(items, installed.get("items")?);
    }
    expected["properties"].as_object()?.iter().find_map(|(name, schema)| match installed["properties"].get(name) {
        Some(known) => Some(format!("{name}.{}", find_pruned(schema, known)?)),
        None => (installed["x-kubernetes-preserve-unknown-fields"] != true).then(|| name.clone()),
    })
}
