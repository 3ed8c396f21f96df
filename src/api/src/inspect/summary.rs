//! The JSON of resources, policies and rules in the responses of the inspect endpoints.

use std::collections::BTreeSet;

use model::{Labels, Resource};
use policy::{Policy, RuleOrigin};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub(super) struct ResourceNames<'a> {
    labels: &'a Labels,
    mesh: &'a str,
    name: &'a str,
    r#type: &'static str,
}

/// A policy that contributes to a configuration.
#[derive(Serialize, JsonSchema)]
pub(super) struct PolicyOrigin {
    kri: String,
}

/// An item of `to` or `rules` in a policy.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PolicyItem<'a> {
    resource_meta: ResourceNames<'a>,
    rule_index: usize,
}

/// The names of a resource.
pub(super) fn meta(resource: &Resource) -> ResourceNames<'_> {
    let key = &resource.key;
    ResourceNames { labels: &resource.meta.labels, mesh: &key.mesh, name: &key.name, r#type: key.kind.name }
}

/// A policy that contributes to a rule.
pub(super) fn policy_origin(policy: &Policy) -> PolicyOrigin {
    PolicyOrigin { kri: policy.kri.to_string() }
}

/// The policies that contribute, without duplicates, in order.
pub(super) fn policy_origins<'a>(origins: impl Iterator<Item = &'a RuleOrigin>) -> Vec<PolicyOrigin> {
    let mut seen = BTreeSet::new();
    origins.filter(|origin| seen.insert(&origin.policy.kri)).map(|origin| policy_origin(&origin.policy)).collect()
}

/// The item of a policy that a rule comes from.
pub(super) fn rule_origin(origin: &RuleOrigin) -> PolicyItem<'_> {
    PolicyItem { resource_meta: meta(&origin.policy.resource), rule_index: origin.rule_index }
}
