//! One entry of `allow` or `deny`. `method` and `path` have the shape of Kuma's proposal 081.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::path::{PathCondition, PathConditionType};
use crate::kinds::matches::{Match, SpiffeIdMatch, SpiffeMatchType};
use crate::kinds::rules::MUST_NOT_BE_EMPTY;
use crate::violation::Violations;

/// Callers and their requests. All fields must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PermissionEntry {
    /// The callers as they were written. See [`Self::callers`].
    #[serde(flatten)]
    pub caller: Match,
    /// Their requests.
    #[serde(flatten)]
    pub request: RequestConditions,
    /// Whether a `deny` without a caller also stops plaintext requests to HTTP ports. A write sets it to true in a new entry. Not in Kuma.
    #[serde(rename = "includePlaintext", default, skip_serializing_if = "Option::is_none")]
    pub include_plaintext: Option<bool>,
}

/// Conditions that only an HTTP or gRPC request can meet.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RequestConditions {
    /// Matches the HTTP method. Not in Kuma.
    #[schemars(extend("enum" = ["DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"]))]
    pub method: Option<String>,
    /// Matches the path, without the query. Not in Kuma.
    pub path: Option<PathCondition>,
    /// Matches a gRPC call, instead of `method` and `path`. Not in Kuma.
    pub grpc: Option<GrpcCondition>,
    /// Matches a token that a MeshRequestAuthentication has verified. Not in Kuma.
    pub jwt: Option<JwtCondition>,
}

/// The calls to a gRPC service.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GrpcCondition {
    /// The service with its package, such as `shop.v1.Orders`.
    pub service: String,
    /// One of its methods. Default: all methods.
    pub method: Option<String>,
}

/// The tokens of an issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JwtCondition {
    /// The claim `iss`.
    pub issuer: String,
    /// Claims that must have these values, or be lists that contain them. A dot in a name selects a nested claim.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub claims: BTreeMap<String, String>,
}

impl JwtCondition {
    /// Each required value, with the paths at which a token may have it. A name with dots can also be a URL.
    pub fn list_claims(&self) -> impl Iterator<Item = (Vec<Vec<&str>>, &str)> {
        let claims = self.claims.iter().map(|(name, value)| {
            let nested = Some(Vec::from_iter(name.split('.'))).filter(|path| path.len() > 1 && !path.contains(&""));
            ([vec![name.as_str()]].into_iter().chain(nested).collect(), value.as_str())
        });
        [(vec![vec!["iss"]], self.issuer.as_str())].into_iter().chain(claims)
    }
}

impl From<Match> for PermissionEntry {
    fn from(caller: Match) -> Self {
        Self { caller, ..Self::default() }
    }
}

impl PermissionEntry {
    /// Whether it matches only some requests of its callers.
    pub fn is_conditional(&self) -> bool {
        self.request != RequestConditions::default()
    }

    /// Whether, as a `deny`, it also matches callers without an identity.
    pub fn denies_plaintext(&self) -> bool {
        self.include_plaintext == Some(true) && self.caller.is_empty() && self.is_conditional()
    }

    /// The callers. An entry that has only conditions is for all callers with an identity.
    pub fn callers(&self) -> &Match {
        static EVERYONE: LazyLock<Match> = LazyLock::new(|| Match {
            spiffe_id: Some(SpiffeIdMatch { kind: SpiffeMatchType::Prefix, value: "spiffe://".to_owned() }),
            sni: None,
        });
        if self.caller.is_empty() && self.is_conditional() { &EVERYONE } else { &self.caller }
    }

    pub(super) fn violations(&self) -> Violations {
        let mut violations = self.request.violations();
        if !self.caller.is_empty() || !self.is_conditional() {
            violations.append(self.caller.strict_violations());
        }
        violations
    }
}

impl RequestConditions {
    /// What `path` and `grpc` require of the path.
    pub fn list_paths(&self) -> impl Iterator<Item = PathCondition> {
        let of_grpc = self.grpc.iter().map(|GrpcCondition { service, method }| match method {
            Some(method) => PathCondition { kind: PathConditionType::Exact, value: format!("/{service}/{method}") },
            None => PathCondition { kind: PathConditionType::Prefix, value: format!("/{service}") },
        });
        self.path.iter().cloned().chain(of_grpc)
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(why) = self.path.as_ref().and_then(PathCondition::explain_invalid) {
            violations.add("path.value", why);
        }
        if let Some(GrpcCondition { service, method }) = &self.grpc {
            let is_name =
                |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
            if self.method.is_some() || self.path.is_some() {
                violations.add("grpc", "cannot be combined with 'method' or 'path': use 'grpc.method'");
            } else if !service.split('.').all(is_name) {
                violations.add("grpc.service", "must be a service with its package, such as shop.v1.Orders");
            } else if !method.as_deref().is_none_or(is_name) {
                violations.add("grpc.method", "must be a name such as GetOrder: omit it to match all methods");
            } else if let Some(why) = self.list_paths().find_map(|path| path.explain_invalid()) {
                violations.add("grpc", why);
            }
        }
        if let Some(JwtCondition { issuer, claims }) = &self.jwt {
            if issuer.is_empty() {
                violations.add("jwt.issuer", MUST_NOT_BE_EMPTY);
            }
            if claims.iter().any(|(name, value)| name.is_empty() || value.is_empty()) {
                violations.add("jwt.claims", "must not have an empty name or value");
            }
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_condition_that_cannot_mean_what_it_says_is_refused() {
        let path = |value| json!({"path": {"type": "Prefix", "value": value}});
        let invalid = ["a", "/a/*", "/a/{id}", "/a?b", "/a//b", "/a/..", "/%61", "/a;b"];
        let others = [
            (path("/v1/a.b:c/"), ""),
            (json!({"method": "GET", "spiffeID": {"type": "Exact", "value": "web"}}), "spiffeID"),
            (json!({"grpc": {"service": "shop.Orders/Get"}}), "grpc.service"),
            (json!({"grpc": {"service": "Orders", "method": "*"}}), "grpc.method"),
            (json!({"grpc": {"service": "Orders"}, "method": "GET"}), "grpc"),
            (json!({"jwt": {"issuer": ""}}), "jwt.issuer"),
        ];
        for (entry, field) in invalid.map(|value| (path(value), "path.value")).into_iter().chain(others) {
            let violations = PermissionEntry::deserialize(&entry).unwrap().violations();
            assert_eq!(violations.to_string().split(':').next(), Some(field), "{entry}");
        }
    }
}
