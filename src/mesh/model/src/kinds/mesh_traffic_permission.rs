//! MeshTrafficPermission: who may call, and with which requests.

mod entry;
mod new_entries;
mod path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::entry::{GrpcCondition, JwtCondition, PermissionEntry, RequestConditions};
pub use self::new_entries::{TightenedSpec, tighten_new_entries};
pub use self::path::{
    ANY_PATH, PathCondition, PathConditionType, PermissionEffect, build_dot_segment_regex, build_escaped_text_regex,
    build_method_regex,
};
use super::registered::{SpecType, plain};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Document, sni};

/// Allows and denies calls by the identity of the caller, and by the method, path and token of the request. It needs mTLS.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTrafficPermission {
    /// The proxies that the policy applies to: kind `Mesh` or `Dataplane`. Default: all proxies.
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
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficPermissionConf {
    /// Callers that are denied.
    pub deny: Option<Vec<PermissionEntry>>,
    /// Audit mode: callers that are allowed, but reported unless an `allow` matches them too.
    pub allow_with_shadow_deny: Option<Vec<PermissionEntry>>,
    /// Callers that are allowed. A new `Prefix` matches whole segments, unless it ends in one of `/ . - _`.
    pub allow: Option<Vec<PermissionEntry>>,
}

impl MeshTrafficPermission {
    /// The entries of all rules.
    pub fn entries(&self) -> impl Iterator<Item = &PermissionEntry> {
        self.rules.iter().flat_map(|rule| rule.default.entries())
    }
}

impl TrafficPermissionConf {
    /// The entries of all three lists.
    pub fn entries(&self) -> impl Iterator<Item = &PermissionEntry> {
        [&self.deny, &self.allow, &self.allow_with_shadow_deny].into_iter().flatten().flatten()
    }

    /// Rewrites the rule for a zone that does not know conditions, so that all its ports decide as TCP ports do.
    pub fn remove_conditions(&mut self) {
        for allowed in self.allow.iter_mut().chain(&mut self.allow_with_shadow_deny) {
            allowed.retain(|entry| !entry.is_conditional());
        }
        for entry in self.deny.iter_mut().flatten() {
            *entry = entry.callers().clone().into();
        }
    }
}

impl SpecType for MeshTrafficPermission {
    derive_schema!(MeshTrafficPermission);

    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        let warning = "a client can send any SNI to an inbound, so 'sni' protects only external services; select inbounds \
                       with 'targetRef'";
        let unreliable = self.entries().flat_map(|entry| &entry.caller.sni).find(|name| !sni::is_external(&name.value));
        unreliable.map(|_| warning.to_owned()).into_iter().collect()
    }

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        target_ref::refuse_for_gateway(
            violations,
            self.target_ref.as_ref(),
            "spec.rules",
            "select the services behind it, or use allowedAddresses in a MeshHTTPRoute",
        );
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
                    let path = format!("spec.rules[{i}].{name}[{j}]");
                    violations.nest(&path, one.violations());
                    if one.include_plaintext.is_some() && (name != "deny" || !one.caller.is_empty()) {
                        let why = "is only for a deny without 'spiffeID' and 'sni': remove it";
                        violations.add(format!("{path}.includePlaintext"), why);
                    }
                }
            }
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshTrafficPermission>();
