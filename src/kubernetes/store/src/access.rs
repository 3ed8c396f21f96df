//! What a control plane needs of its cluster: the definitions of its kinds, and rights. What is missing is named with the
//! command that fixes it.

use std::collections::BTreeSet;

use kubernetes_client::{ApiError, ConnectError, KubernetesApi};
use model::crd::{self, GROUP};
use model::{Kind, registry};
use serde::Deserialize;
use serde_json::json;

use crate::location::is_builtin;

/// What is done with the objects of a control plane.
const VERBS: [&str; 6] = ["get", "list", "watch", "create", "patch", "delete"];

/// Why the store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum KubernetesStoreError {
    /// There is no connection.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The API server does not know some kinds.
    #[error(
        "the cluster has no CustomResourceDefinitions for {}: create them with `kumactl install crds | kubectl apply -f -`",
        .0.join(", ")
    )]
    MissingDefinitions(Vec<String>),
    /// The API server refuses what the control plane has to do.
    #[error(
        "this control plane may not {}: grant it with `kumactl install control-plane | kubectl apply -f -`, or with the \
         upgrade of its Helm chart",
        .0.join("; ")
    )]
    MissingRights(Vec<String>),
    /// The API server does not know this client.
    #[error(
        "the API server refuses the credentials of this control plane: delete its Pod to get a new token, or correct KUBECONFIG"
    )]
    Unauthorized,
    /// The API server failed otherwise.
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Sorts the errors of the first lists by what fixes them.
pub(crate) fn diagnose(errors: Vec<(Kind, ApiError)>) -> Result<(), KubernetesStoreError> {
    let mut definitions = Vec::new();
    let mut rights = Vec::new();
    for (kind, error) in errors {
        match error.status() {
            Some(status) if status.is_not_found() => definitions.push(format!("{}.{GROUP}", crd::plural(kind))),
            Some(status) if status.is_forbidden() => rights.push(format!("list {}", resource(kind).1)),
            Some(status) if status.code == 401 => return Err(KubernetesStoreError::Unauthorized),
            _ => return Err(error.into()),
        }
    }
    if !definitions.is_empty() {
        return Err(KubernetesStoreError::MissingDefinitions(definitions));
    }
    if rights.is_empty() { Ok(()) } else { Err(KubernetesStoreError::MissingRights(rights)) }
}

/// The API group and the name by which access rules name a kind.
fn resource(kind: Kind) -> (&'static str, String) {
    match kind {
        kind if kind == registry::CONFIG => ("", "configmaps".to_owned()),
        kind if is_builtin(kind) => ("", "secrets".to_owned()),
        kind => (GROUP, crd::plural(kind)),
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Review {
    status: Rules,
}

/// What the user of a request may do in a namespace.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Rules {
    resource_rules: Vec<Rule>,
    /// Whether the API server does not know all of them.
    incomplete: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Rule {
    verbs: Vec<String>,
    api_groups: Vec<String>,
    resources: Vec<String>,
    resource_names: Vec<String>,
}

impl Rules {
    fn allow(&self, verb: &str, group: &str, resource: &str) -> bool {
        let has = |list: &[String], wanted: &str| list.iter().any(|one| one == wanted || one == "*");
        let allows = |rule: &Rule| {
            rule.resource_names.is_empty()
                && has(&rule.verbs, verb)
                && has(&rule.api_groups, group)
                && has(&rule.resources, resource)
        };
        self.incomplete || self.resource_rules.iter().any(allows)
    }
}

/// Asks what this control plane may do in its namespace.
pub(crate) async fn check_rights(api: &KubernetesApi, namespace: &str) -> Result<(), KubernetesStoreError> {
    const PATH: &str = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
    let question = json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectRulesReview",
        "spec": {"namespace": namespace},
    });
    let review: Review = api.create(PATH, &question).await?;
    let missing = missing_rights(&review.status);
    if missing.is_empty() { Ok(()) } else { Err(KubernetesStoreError::MissingRights(missing)) }
}

fn missing_rights(rules: &Rules) -> Vec<String> {
    let resources: BTreeSet<_> = registry::KINDS.iter().map(|kind| resource(*kind)).collect();
    let mut missing = Vec::new();
    for (group, resource) in resources {
        let verbs: Vec<_> = VERBS.into_iter().filter(|verb| !rules.allow(verb, group, &resource)).collect();
        if !verbs.is_empty() {
            missing.push(format!("{} {resource}", verbs.join(", ")));
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_rights_are_named_by_verb_and_resource() {
        let rules = |resources: &[&str], verbs: &[&str]| {
            let rule = json!({"apiGroups": ["", "kuma.io"], "resources": resources, "verbs": verbs});
            serde_json::from_value::<Rules>(json!({"resourceRules": [rule]})).unwrap()
        };
        assert_eq!(missing_rights(&rules(&["*"], &["*"])), Vec::<String>::new());
        let missing = missing_rights(&rules(&["*"], &["get", "list", "watch", "create", "delete"]));
        assert!(missing.contains(&"patch meshes".to_owned()) && missing.contains(&"patch secrets".to_owned()));
        let unknown = Rules { incomplete: true, ..Rules::default() };
        assert_eq!(missing_rights(&unknown), Vec::<String>::new());
    }
}
