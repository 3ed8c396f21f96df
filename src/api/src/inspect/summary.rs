//! The JSON of resources, policies and rules in the responses of the inspect endpoints.

use std::collections::BTreeSet;

use model::Resource;
use policy::{Policy, RuleOrigin};
use serde_json::{Value, json};

/// The names of a resource.
pub(super) fn meta(resource: &Resource) -> Value {
    let key = &resource.key;
    json!({ "type": key.kind.name, "mesh": &*key.mesh, "name": &*key.name, "labels": resource.meta.labels })
}

/// A policy that contributes to a rule.
pub(super) fn policy_origin(policy: &Policy) -> Value {
    json!({ "kri": policy.kri.to_string() })
}

/// The policies that contribute, without duplicates, in order.
pub(super) fn policy_origins<'a>(origins: impl Iterator<Item = &'a RuleOrigin>) -> Vec<Value> {
    let mut seen = BTreeSet::new();
    origins.filter(|origin| seen.insert(&origin.policy.kri)).map(|origin| policy_origin(&origin.policy)).collect()
}

/// The item of a policy that a rule comes from.
pub(super) fn rule_origin(origin: &RuleOrigin) -> Value {
    json!({ "resourceMeta": meta(&origin.policy.resource), "ruleIndex": origin.rule_index })
}
