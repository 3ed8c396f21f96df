//! MeshTCPRoute: where connections to a destination go.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, plain};
use super::rules::{self, MUST_BE_DEFINED};
use super::target_ref::{self, BackendRef, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Sends the TCP connections to a service to other services, by weight.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTcpRoute {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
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
    /// The called service, by `labels`. A route for a MeshGateway has the kind `Mesh` here.
    #[schemars(transform = super::target_ref::to_kinds)]
    pub target_ref: TargetRef,
    /// For `TLS` listeners of a MeshGateway: server names such as `db.example.com` or `*.example.com`. Default: all. Not in Kuma.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(default)]
    pub hostnames: Vec<String>,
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
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TcpRouteRuleConf {
    /// The services that get the connections, by weight.
    pub backend_refs: Option<Vec<BackendRef>>,
}

impl SpecType for MeshTcpRoute {
    derive_schema!(MeshTcpRoute);

    fn check(&self, violations: &mut Violations) {
        let top = self.target_ref.as_ref();
        target_ref::check_top(violations, top, target_ref::is_gateway(top));
        for (i, to) in self.to.iter().enumerate() {
            violations.nest(&format!("spec.to[{i}]"), target_ref::check_route_item(top, &to.target_ref, &to.hostnames));
            if target_ref::is_gateway(top) && to.rules.is_empty() {
                violations.add(format!("spec.to[{i}].rules"), "must have a rule with backendRefs for a MeshGateway");
            }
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
