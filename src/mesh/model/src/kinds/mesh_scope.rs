//! MeshScope: which services a proxy can call. Kuma does not have this kind.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, plain};
use super::target_ref::{self, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::meta::Labels;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Limits the services that a proxy can call, which keeps its configuration small. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshScope {
    /// The proxies that it applies to; all by default.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The services that these proxies can call.
    pub default: ScopeConf,
}

/// The services that a proxy can call, unless its Dataplane has `reachableBackends` or outbounds.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScopeConf {
    /// `All` services, those `Matched` by `refs`, or those that the proxy is `Permitted` to call by
    /// MeshTrafficPermissions. Required.
    pub mode: Option<ScopeMode>,
    /// Services by labels. Required for `Matched`. For `Permitted`, they are added to the permitted services.
    pub refs: Option<Vec<ScopeRef>>,
}

text_enum! {
    /// How the services of a scope are chosen.
    pub enum ScopeMode {
        /// All services of the mesh.
        All = "All",
        /// The services that `refs` selects.
        Matched = "Matched",
        /// The services that MeshTrafficPermissions allow the proxy to call, and those that `refs` selects.
        Permitted = "Permitted",
    }
}

text_enum! {
    /// The kinds of services.
    pub enum ScopeRefKind {
        /// A service inside the mesh.
        MeshService = "MeshService",
        /// A service outside the mesh.
        MeshExternalService = "MeshExternalService",
        /// Services of several zones under one name.
        MeshMultiZoneService = "MeshMultiZoneService",
    }
}

/// Selects services by labels.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScopeRef {
    /// The kind of the services.
    pub kind: ScopeRefKind,
    /// Labels that a service must have. `{}` selects all services of the kind.
    pub labels: Labels,
    /// One port of the services; all ports by default.
    pub port: Option<u32>,
}

impl SpecType for MeshScope {
    derive_schema!(MeshScope);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        target_ref::refuse_for_gateway(
            violations,
            self.target_ref.as_ref(),
            "spec.default",
            "it calls only the backends of its routes",
        );
        match (&self.default.mode, &self.default.refs) {
            (None | Some(ScopeMode::Unknown(_)), _) => {
                violations.add("spec.default.mode", "must be All, Matched or Permitted");
            }
            (Some(ScopeMode::All), Some(_)) => {
                violations.add("spec.default.refs", "has no effect with mode All: remove it, or use mode Matched");
            }
            (Some(ScopeMode::Matched), None) => {
                violations.add("spec.default.refs", "must be set with mode Matched: use [] to select no service");
            }
            (Some(ScopeMode::All | ScopeMode::Matched | ScopeMode::Permitted), _) => {}
        }
        for (i, reference) in self.default.refs.iter().flatten().enumerate() {
            if reference.port.is_some_and(|port| !(1..=65_535).contains(&port)) {
                violations.add(format!("spec.default.refs[{i}].port"), "must be in the range [1, 65535]");
            }
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshScope>();

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_scope_with_missing_or_ineffective_fields_is_refused() {
        let port_zero = json!([{"kind": "MeshService", "labels": {}, "port": 0}]);
        for (conf, field) in [
            (json!({"mode": "Permitted"}), ""),
            (json!({"mode": "Matched", "refs": []}), ""),
            (json!({"refs": []}), "spec.default.mode"),
            (json!({"mode": "Matched"}), "spec.default.refs"),
            (json!({"mode": "All", "refs": []}), "spec.default.refs"),
            (json!({"mode": "Matched", "refs": port_zero}), "spec.default.refs[0].port"),
        ] {
            let mut violations = Violations::new();
            serde_json::from_value::<MeshScope>(json!({"default": conf})).unwrap().check(&mut violations);
            assert_eq!(violations.to_string().split(':').next(), Some(field), "{conf}");
        }
    }
}
