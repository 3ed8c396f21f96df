//! The control plane acts on some resources with its own rights, so Kubernetes must give their authors these rights too.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use kubernetes_convert::admission::{AdmissionRequest, AdmissionSettings, Refusal, UserInfo, WriteOperation};
use model::kinds::mesh_gateway::MeshGateway;
use model::kinds::mesh_rollout::MeshRollout;
use model::kinds::references::connection_field;
use model::registry::{self, MESH_GATEWAY, MESH_IDENTITY, MESH_REQUEST_AUTHENTICATION, MESH_ROLLOUT};
use model::{Kind, Spec, crd};
use serde::Serialize;
use serde_json::json;

use crate::cluster::{ClusterReader, unreadable};

/// Those for which [`list_rights`] can have a result.
const KINDS: [Kind; 4] = [MESH_GATEWAY, MESH_IDENTITY, MESH_REQUEST_AUTHENTICATION, MESH_ROLLOUT];

/// Anybody can send a review, so it must not start any number of requests at once.
const PARALLEL_MAX: usize = 8;

/// The `resourceAttributes` of a SubjectAccessReview.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct NeededRight<'a> {
    verb: &'a str,
    group: &'a str,
    resource: String,
    namespace: &'a str,
    #[serde(skip)]
    why: &'a str,
}

/// Refuses a new spec of a rollout whose policies its author may not write, or one with an address for the control plane
/// from somebody who is no administrator.
pub(crate) async fn check(
    cluster: &dyn ClusterReader,
    request: &AdmissionRequest,
    settings: &AdmissionSettings,
) -> Result<(), Refusal> {
    let Some(kind) = KINDS.into_iter().find(|kind| kind.name == request.kind.kind) else {
        return Ok(());
    };
    let spec = &request.object["spec"];
    let is_new = request.operation != WriteOperation::Delete && !spec.is_null() && *spec != request.old_object["spec"];
    if !is_new || settings.is_privileged(&request.user_info.username) {
        return Ok(());
    }
    let spec = (kind.codec.decode)(spec.clone()).map_err(|error| Refusal::Denied(error.to_string()))?;
    for chunk in Vec::from_iter(list_rights(&spec, &settings.system_namespace)).chunks(PARALLEL_MAX) {
        try_join_all(chunk.iter().map(|right| check_right(cluster, &request.user_info, right))).await?;
    }
    Ok(())
}

fn list_rights<'a>(spec: &'a Spec, system_namespace: &'a str) -> BTreeSet<NeededRight<'a>> {
    let mut rights = BTreeSet::new();
    let reads_secrets = spec.get::<MeshGateway>().map(|_| "the instances of a gateway receive its Secrets");
    if let Some(why) =
        connection_field(spec).map(|_| "the control plane connects to an address in this resource").or(reads_secrets)
    {
        rights.insert(NeededRight {
            verb: "get",
            group: "",
            resource: "secrets".to_owned(),
            namespace: system_namespace,
            why,
        });
    }
    for policy in spec.get::<MeshRollout>().into_iter().flat_map(|rollout| &rollout.policies) {
        let verbs: &[_] = if policy.delete { &["delete"] } else { &["create", "patch"] };
        rights.extend(verbs.iter().map(|verb| NeededRight {
            verb,
            group: crd::GROUP,
            resource: registry::by_name(&policy.kind).map(crd::plural).unwrap_or_default(),
            namespace: policy.namespace.as_deref().unwrap_or(system_namespace),
            why: "the rollout changes one",
        }));
    }
    rights
}

async fn check_right(cluster: &dyn ClusterReader, user: &UserInfo, right: &NeededRight<'_>) -> Result<(), Refusal> {
    let UserInfo { username, groups, uid, extra } = user;
    let NeededRight { verb, resource, namespace, why, .. } = right;
    let review = json!({"user": username, "groups": groups, "uid": uid, "extra": extra, "resourceAttributes": right});
    if cluster.is_allowed(review).await.map_err(unreadable)? {
        return Ok(());
    }
    Err(Refusal::Denied(format!(
        "user {username:?} needs the right to {verb} {resource} in the namespace {namespace:?}, because {why}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollouts_and_addresses_need_further_rights() {
        let vault =
            "{name: vault, config: {connection: {server: {address: 'https://a', auth: {kubernetes: {role: a}}}}}}";
        for (kind, spec, expected) in [
            (MESH_IDENTITY, "{provider: {type: Bundled}}", ""),
            (MESH_IDENTITY, &format!("{{provider: {{type: Extension, extension: {vault}}}}}"), "get secrets system;"),
            (
                MESH_ROLLOUT,
                "{policies: [{type: MeshRetry, name: a, namespace: shop, delete: true}]}",
                "delete meshretries shop;",
            ),
            (
                MESH_REQUEST_AUTHENTICATION,
                "{rules: [{default: {jwtRules: [{issuer: 'https://a', audiences: [a]}]}}]}",
                "get secrets system;",
            ),
        ] {
            assert!(KINDS.contains(&kind));
            let spec = (kind.codec.decode)(model::yaml::read(spec).unwrap()).unwrap();
            let rights = list_rights(&spec, "system")
                .into_iter()
                .map(|it| format!("{} {} {};", it.verb, it.resource, it.namespace));
            assert_eq!(String::from_iter(rights), expected);
        }
    }
}
