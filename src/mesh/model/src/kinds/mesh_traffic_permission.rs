//! MeshTrafficPermission: who may call.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::matches::Match;
use super::registered::{SpecType, plain};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Document, sni};

/// Allows and denies calls by the identity of the caller. It needs mTLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTrafficPermission {
    /// The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// Who may call the selected proxies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<TrafficPermissionRule>,
}

/// One rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct TrafficPermissionRule {
    /// The callers. A `deny` in any policy wins, and a caller that no policy allows is denied.
    pub default: TrafficPermissionConf,
}

/// What is allowed and denied. Denial beats permission; what nothing allows is denied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficPermissionConf {
    /// Callers that are denied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deny: Option<Vec<Match>>,
    /// Callers that are allowed but recorded as denied, to test a future `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_with_shadow_deny: Option<Vec<Match>>,
    /// Callers that are allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Vec<Match>>,
}

impl SpecType for MeshTrafficPermission {
    derive_schema!(MeshTrafficPermission);

    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        let confs = self.rules.iter().map(|rule| &rule.default);
        let matches =
            confs.flat_map(|conf| [&conf.deny, &conf.allow, &conf.allow_with_shadow_deny]).flatten().flatten();
        let warning = "a client can send any SNI to an inbound, so 'sni' protects only external services; select inbounds \
                       with 'targetRef'";
        let unreliable = matches.flat_map(|matched| &matched.sni).find(|name| !sni::is_external(&name.value));
        unreliable.map(|_| warning.to_owned()).into_iter().collect()
    }

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if self.rules.is_empty() {
            violations.add("spec", "policy must define rules");
        }
        for (i, rule) in self.rules.iter().enumerate() {
            let TrafficPermissionConf { deny, allow_with_shadow_deny, allow } = &rule.default;
            let lists = [("allow", allow), ("allowWithShadowDeny", allow_with_shadow_deny), ("deny", deny)];
            if lists.iter().all(|(_, list)| list.as_ref().is_none_or(Vec::is_empty)) {
                violations.add(
                    format!("spec.rules[{i}]"),
                    "at least one of 'allow', 'allowWithShadowDeny', 'deny' has to be defined",
                );
            }
            for (name, list) in lists {
                for (j, one) in list.iter().flatten().enumerate() {
                    violations.nest(&format!("spec.rules[{i}].{name}[{j}]"), one.strict_violations());
                }
            }
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshTrafficPermission>();
