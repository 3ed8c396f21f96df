//! MeshRequestAuthentication: which JSON Web Tokens a service accepts. Kuma does not have this kind; the names of the fields are
//! those of Istio's RequestAuthentication.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;
use sha2::{Digest, Sha256};

use super::duration::GoDuration;
use super::key_set::{JsonWebKeySet, decode_base64url};
use super::registered::{SpecType, with_status};
use super::rules::{self, MUST_NOT_BE_EMPTY};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::jwt::JwtSegments;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// What precedes the token in the header `Authorization`.
pub const BEARER: &str = "Bearer ";
/// The claims that are lists separated by spaces (RFC 8693, section 4.2).
pub const SPACE_DELIMITED_CLAIMS: [&str; 2] = ["scope", "scp"];

const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Requires a valid JSON Web Token in the requests to HTTP and gRPC ports. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshRequestAuthentication {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The tokens that the selected proxies accept.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<RequestAuthenticationRule>,
    /// Accepts that the selected TCP ports stay open, because no request can be checked there. Default: false.
    pub skip_tcp_ports: Option<bool>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestAuthenticationRule {
    /// The accepted tokens. The issuers of all policies add up.
    pub default: RequestAuthenticationConf,
}

/// The accepted tokens.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestAuthenticationConf {
    /// The trusted issuers. A token is read from the header `Authorization: Bearer TOKEN`.
    pub jwt_rules: Vec<JwtRule>,
    /// Leaves requests without a token to the permissions, if all policies of the port say so. Default: false.
    pub allow_missing: Option<bool>,
}

/// A trusted issuer.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JwtRule {
    /// The claim `iss`, such as `https://login.example.com`.
    pub issuer: String,
    /// The claim `aud` must have one of these.
    pub audiences: Vec<String>,
    /// The HTTPS URL of the keys. Default: found by OpenID Connect discovery at the issuer.
    pub jwks_uri: Option<String>,
    /// Public RSA or EC keys as a JSON Web Key Set. With it, no keys are fetched.
    pub jwks: Option<String>,
    /// The CAs of the issuer's server, in PEM. Default: those of the control plane's operating system.
    pub ca_cert: Option<String>,
    /// How often the control plane fetches the keys. Default: 30s.
    pub refresh_interval: Option<GoDuration>,
    /// Whether the application gets the header with the token. Default: false.
    pub forward_original_token: Option<bool>,
    /// Claims that the application gets as headers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output_claim_to_headers: Vec<ClaimHeader>,
}

/// A claim that is copied to a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClaimHeader {
    /// The name of the header. A value that the caller has sent is removed.
    pub header: String,
    /// The name of the claim.
    pub claim: String,
}

/// The keys that the leader of this zone has fetched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestAuthenticationStatus {
    /// One item for each issuer without `jwks`, after the first attempt.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub key_sets: Vec<FetchedKeySet>,
}

/// The keys of one issuer.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FetchedKeySet {
    /// The issuer.
    pub issuer: String,
    /// A hash of the `jwksUri` and `caCert` of the last attempt.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// The last JSON Web Key Set that was fetched.
    pub jwks: Option<String>,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

impl RequestAuthenticationStatus {
    /// `None` before the first attempt.
    pub fn find(&self, issuer: &str) -> Option<&FetchedKeySet> {
        self.key_sets.iter().find(|keys| keys.issuer == issuer)
    }

    /// The same, but also `None` before the first attempt with the current address and CAs of the rule.
    pub fn find_current(&self, rule: &JwtRule) -> Option<&FetchedKeySet> {
        self.find(&rule.issuer).filter(|keys| keys.source == rule.hash_source())
    }
}

impl MeshRequestAuthentication {
    /// The issuers of all rules.
    pub fn issuers(&self) -> impl Iterator<Item = &JwtRule> {
        self.rules.iter().flat_map(|rule| &rule.default.jwt_rules)
    }

    /// The issuers whose keys the control plane fetches.
    pub fn remote_issuers(&self) -> impl Iterator<Item = &JwtRule> {
        self.issuers().filter(|rule| rule.jwks.is_none())
    }

    /// The same policy with the fetched keys in `jwks`.
    #[must_use]
    pub fn with_keys(&self, status: &RequestAuthenticationStatus) -> Self {
        let mut resolved = self.clone();
        for rule in resolved.rules.iter_mut().flat_map(|rule| &mut rule.default.jwt_rules) {
            rule.jwks = rule.jwks.take().or_else(|| status.find(&rule.issuer)?.jwks.clone());
        }
        resolved
    }
}

impl JwtRule {
    /// The keys in `jwks`; none if it is absent or malformed.
    pub fn parse_keys(&self) -> JsonWebKeySet {
        self.jwks.as_ref().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// See [`FetchedKeySet::source`]. It is empty without these fields.
    pub fn hash_source(&self) -> String {
        let fields = self.jwks_uri.iter().chain(&self.ca_cert);
        fields.map(|text| BASE64_URL_SAFE_NO_PAD.encode(&Sha256::digest(text)[..6])).collect()
    }

    /// `refreshInterval`, or its default.
    pub fn interval(&self) -> Duration {
        self.refresh_interval.map_or(REFRESH_INTERVAL, GoDuration::to_std).max(REFRESH_INTERVAL_MIN)
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.issuer.is_empty() {
            violations.add("issuer", MUST_NOT_BE_EMPTY);
        }
        if self.audiences.is_empty() || self.audiences.iter().any(String::is_empty) {
            violations.add("audiences", "must name this service, so that tokens for other services are refused");
        }
        match (&self.jwks, &self.jwks_uri) {
            (Some(_), uri) if uri.is_some() || self.ca_cert.is_some() || self.refresh_interval.is_some() => {
                violations.add("jwks", "cannot be combined with 'jwksUri', 'caCert' or 'refreshInterval'");
            }
            (Some(_), _) if !self.parse_keys().is_public() => {
                violations.add("jwks", r#"must be JSON such as {"keys": [...]}, with only public RSA or EC keys"#);
            }
            (None, Some(uri)) if !is_secure_url(uri) => violations.add("jwksUri", "must be an HTTPS URL"),
            (None, None) if !is_secure_url(&self.issuer) => {
                violations.add("issuer", "must be an HTTPS URL, unless 'jwksUri' or 'jwks' is set");
            }
            _ => {}
        }
        let are_certificates = |text: &String| {
            pem_blocks::split(text).all(|block| block.is_certificate())
                && pem_blocks::read_certificates(text).is_ok_and(|all| !all.is_empty())
        };
        if !self.ca_cert.as_ref().is_none_or(are_certificates) {
            violations.add("caCert", "must have only certificates in PEM");
        }
        if self.refresh_interval.is_some_and(|it| it.is_negative() || it.to_std() < REFRESH_INTERVAL_MIN) {
            violations.add("refreshInterval", "must be at least 1s");
        }
        for (i, ClaimHeader { header, claim }) in self.output_claim_to_headers.iter().enumerate() {
            let is_reserved = ["", "authorization", "host"].iter().any(|it| it.eq_ignore_ascii_case(header));
            if is_reserved || !header.chars().all(|it| it.is_ascii_alphanumeric() || it == '-') {
                violations.add(format!("outputClaimToHeaders[{i}].header"), "must be a custom header such as x-user");
            }
            rules::check_protected_header(&mut violations, &format!("outputClaimToHeaders[{i}].header"), header);
            if claim.is_empty() {
                violations.add(format!("outputClaimToHeaders[{i}].claim"), MUST_NOT_BE_EMPTY);
            }
        }
        violations
    }
}

/// HTTPS, or HTTP on the machine of the control plane.
fn is_secure_url(url: &str) -> bool {
    rules::is_url(url) && ["https://", "http://127.0.0.1:", "http://localhost:"].iter().any(|it| url.starts_with(it))
}

/// The claims of a token, without verifying it; `None` if it is malformed.
pub fn read_unverified_claims(token: &str) -> Option<Value> {
    serde_json::from_slice(&decode_base64url(JwtSegments::split(token)?.claims)?).ok()
}

impl SpecType for MeshRequestAuthentication {
    derive_schema!(MeshRequestAuthentication);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if self.rules.is_empty() {
            violations.add("spec", "policy must define rules");
        }
        let mut issuers = std::collections::BTreeSet::new();
        for (i, rule) in self.rules.iter().enumerate() {
            let path = format!("spec.rules[{i}].default.jwtRules");
            if rule.default.jwt_rules.is_empty() {
                violations.add(path.clone(), MUST_NOT_BE_EMPTY);
            }
            for (j, rule) in rule.default.jwt_rules.iter().enumerate() {
                violations.nest(&format!("{path}[{j}]"), rule.violations());
                if !issuers.insert(&rule.issuer) {
                    violations.add(format!("{path}[{j}].issuer"), "is listed twice: put all its audiences in one item");
                }
            }
        }
    }
}

pub(crate) const CODEC: Codec = with_status::<MeshRequestAuthentication, RequestAuthenticationStatus>();

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unsafe_issuer_is_refused() {
        let keys = |key: Value| json!(json!({"keys": [key]}).to_string());
        for (field, value, is_valid) in [
            ("issuer", json!("http://example.com"), false),
            ("audiences", json!([]), false),
            ("jwksUri", json!("https://example.com/keys"), true),
            ("jwksUri", json!("http://169.254.169.254/"), false),
            ("jwks", keys(json!({"kty": "RSA", "n": "AQAB", "e": "AQAB"})), true),
            ("jwks", keys(json!({"kty": "RSA", "n": "AQAB", "e": "AQAB", "d": "AQAB"})), false),
            ("jwks", keys(json!({"kty": "oct", "k": "AQAB"})), false),
            ("caCert", json!("ca.pem"), false),
            ("refreshInterval", json!("5ms"), false),
        ] {
            let mut rule = json!({"issuer": "https://example.com", "audiences": ["orders"]});
            rule[field] = value;
            let violations = JwtRule::deserialize(&rule).unwrap().violations().to_string();
            assert_eq!(violations.split(':').next(), Some(if is_valid { "" } else { field }), "{rule}");
        }
    }
}
