//! What policies are made of: items of `to` and of `rules`, each with a conf of the policy's own.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::matches::Match;
use super::target_ref::{RefKind, TargetRef};
use crate::violation::Violations;

/// A conf for calls to a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, bound(deserialize = "C: Default + Deserialize<'de>"))]
#[schemars(extend("required" = ["targetRef"]))]
#[schemars(bound = "C: Default + JsonSchema")]
pub struct To<C> {
    /// The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry,
    /// MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
    #[schemars(transform = super::target_ref::to_kinds)]
    pub target_ref: TargetRef,
    /// The configuration to apply.
    pub default: C,
}

/// A conf for calls that are taken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, bound(deserialize = "C: Default + Deserialize<'de>"))]
#[schemars(bound = "C: Default + JsonSchema")]
pub struct Rule<C> {
    /// The rule applies to calls that match any item. Default: all calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<Match>,
    /// The configuration to apply.
    pub default: C,
}

/// Changes the schema of `to` or `rules`, so that each item must have `default`.
pub(crate) fn require_default(list: &mut schemars::Schema) {
    let required = &mut list.ensure_object()["items"]["required"];
    *required = required.as_array().into_iter().flatten().cloned().chain(["default".into()]).collect();
}

/// Checks the references of `to` and, with `check`, the confs.
pub(crate) fn check_to<C>(
    violations: &mut Violations,
    to: &[To<C>],
    allowed: &[RefKind],
    check: impl Fn(&To<C>) -> Violations,
) {
    for (i, item) in to.iter().enumerate() {
        if violations.is_full() {
            return;
        }
        violations.nest(&format!("spec.to[{i}].targetRef"), item.target_ref.violations(allowed, false));
        violations.nest(&format!("spec.to[{i}].default"), check(item));
    }
}
