//! Pods that say what only the control plane may say.

use model::Labels;
use model::labels;

use super::review::{AdmissionRequest, Allowance, Refusal, WriteOperation};
use super::settings::{AdmissionSettings, ClusterState};
use crate::annotations::mesh_of;
use crate::objects::{MetadataView, read};

/// Whether a Pod may be written like this. It is in the mesh of its own label, or in that of its namespace.
///
/// # Errors
/// Why it is refused.
pub fn check_pod(
    request: &AdmissionRequest,
    namespace_labels: &Labels,
    settings: &AdmissionSettings,
    cluster: &ClusterState<'_>,
) -> Result<Allowance, Refusal> {
    if request.operation == WriteOperation::Delete {
        return Ok(Allowance::default());
    }
    let pod = read::<MetadataView>(&request.object).map_err(Refusal::bad_request)?.metadata;
    if pod.labels.contains_key(labels::WORKLOAD) {
        let message = "cannot manually set kuma.io/workload label on Pod; it is automatically managed by Kuma";
        return Err(Refusal::Denied(message.to_owned()));
    }
    let namespace = &request.namespace;
    let mesh = mesh_of(&pod.labels, namespace_labels);
    let there = cluster.dataplane_meshes.get(namespace).into_iter().flatten();
    if let Some(other) = there.filter(|_| settings.one_mesh_a_namespace).find(|other| *other != mesh) {
        return Err(Refusal::Denied(format!(
            "pod is in mesh {mesh:?} but namespace {namespace:?} already contains dataplanes in mesh {other:?}; only one mesh per namespace is allowed when runtime.kubernetes.disallowMultipleMeshesPerNamespace is enabled"
        )));
    }
    Ok(Allowance::default())
}
