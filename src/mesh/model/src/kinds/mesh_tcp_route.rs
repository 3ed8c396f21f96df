//! MeshTCPRoute: where connections to a destination go.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, plain};
use super::rules::{self, MUST_BE_DEFINED};
use super::target_ref::{self, BackendRef, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Sends the TCP connections to a service to other services, by weight.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTcpRoute {
    /// The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1))]
    pub to: Vec<TcpRouteTo>,
}

/// Routes of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct TcpRouteTo {
    /// The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry,
    /// MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
    #[schemars(transform = super::target_ref::to_kinds)]
    pub target_ref: TargetRef,
    /// At most one rule; none means the destination itself.
    #[schemars(length(max = 1))]
    pub rules: Vec<TcpRouteRule>,
}

/// A rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct TcpRouteRule {
    /// Where connections go.
    pub default: TcpRouteRuleConf,
}

/// Where connections go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TcpRouteRuleConf {
    /// The services that get the connections, by weight.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_refs: Option<Vec<BackendRef>>,
}

impl SpecType for MeshTcpRoute {
    derive_schema!(MeshTcpRoute);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        for (i, to) in self.to.iter().enumerate() {
            violations
                .nest(&format!("spec.to[{i}].targetRef"), to.target_ref.violations(target_ref::DESTINATIONS, false));
            for (j, rule) in to.rules.iter().enumerate() {
                let path = format!("spec.to[{i}].rules[{j}].default.backendRefs");
                let backends = rule.default.backend_refs.as_deref().unwrap_or_default();
                if backends.is_empty() {
                    violations.add(path.as_str(), MUST_BE_DEFINED);
                }
                for (b, backend) in backends.iter().enumerate() {
                    violations.nest(&format!("{path}[{b}]"), backend.violations());
                }
                rules::weights(violations, &path, backends.iter().map(|backend| backend.weight));
            }
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshTcpRoute>();
