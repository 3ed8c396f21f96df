//! The control plane writes the policies of a MeshRollout with its own rights, so the author must have these rights too.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use kubernetes_convert::admission::{AdmissionRequest, AdmissionSettings, Refusal, UserInfo, WriteOperation};
use model::kinds::mesh_rollout::MeshRollout;
use model::{crd, registry};
use serde::Deserialize;
use serde_json::json;

use crate::cluster::{ClusterReader, unreadable};

/// Anybody can send a review, so it must not start any number of requests at once.
const PARALLEL_MAX: usize = 8;

/// Refuses a new rollout of a policy that Kubernetes would not let its author write.
pub(crate) async fn check(
    cluster: &dyn ClusterReader,
    request: &AdmissionRequest,
    settings: &AdmissionSettings,
) -> Result<(), Refusal> {
    let is_new = request.kind.kind == registry::MESH_ROLLOUT.name && request.operation == WriteOperation::Create;
    if !is_new || settings.is_privileged(&request.user_info.username) {
        return Ok(());
    }
    let rollout =
        MeshRollout::deserialize(&request.object["spec"]).map_err(|error| Refusal::Denied(error.to_string()))?;
    let mut writes = BTreeSet::new();
    for policy in &rollout.policies {
        let namespace = policy.namespace.as_deref().unwrap_or(&settings.system_namespace);
        let plural = registry::by_name(&policy.kind).map(crd::plural).unwrap_or_default();
        let verbs: &[_] = if policy.delete { &["delete"] } else { &["create", "patch"] };
        writes.extend(verbs.iter().map(|verb| [*verb, &plural, namespace].map(str::to_owned)));
    }
    for chunk in Vec::from_iter(writes).chunks(PARALLEL_MAX) {
        try_join_all(chunk.iter().map(|write| check_write(cluster, &request.user_info, write))).await?;
    }
    Ok(())
}

async fn check_write(
    cluster: &dyn ClusterReader,
    user: &UserInfo,
    [verb, plural, namespace]: &[String; 3],
) -> Result<(), Refusal> {
    let UserInfo { username, groups, uid, extra } = user;
    let attributes = json!({"group": crd::GROUP, "resource": plural, "namespace": namespace, "verb": verb});
    let review =
        json!({"user": username, "groups": groups, "uid": uid, "extra": extra, "resourceAttributes": attributes});
    if cluster.is_allowed(review).await.map_err(unreadable)? {
        return Ok(());
    }
    Err(Refusal::Denied(format!(
        "spec.policies: user {username:?} needs the right to {verb} {plural} in the namespace {namespace:?}, because the rollout changes one"
    )))
}
