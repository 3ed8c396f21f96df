//! What permissions read of a request.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::mesh_request_authentication::{JwtRule, SPACE_DELIMITED_CLAIMS};
use model::kinds::mesh_traffic_permission::RequestConditions;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A request at the proxy of its server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ArrivingRequest {
    pub(crate) method: String,
    /// Without the query.
    pub(crate) path: String,
    /// The claims of its token as JSON, which is `null` for a malformed token.
    pub(crate) claims: Option<String>,
}

impl ArrivingRequest {
    /// The claims as a proxy passes them to the permissions.
    pub(super) fn parse_claims(&self) -> Option<Value> {
        let mut claims: Value = serde_json::from_str(self.claims.as_ref()?).ok()?;
        for name in SPACE_DELIMITED_CLAIMS {
            if let Some(list) = claims[name].as_str() {
                claims[name] = list.split(' ').collect();
            }
        }
        Some(claims)
    }
}

/// Whether the claims have the issuer and one of the audiences of a rule.
pub(super) fn is_for(rule: &JwtRule, claims: &Value) -> bool {
    let audiences = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    let is_accepted = |own: &str| rule.audiences.iter().any(|wanted| trim_audience(wanted) == trim_audience(own));
    claims["iss"] == rule.issuer && audiences.iter().filter_map(Value::as_str).any(is_accepted)
}

/// Envoy ignores the scheme and a last slash.
fn trim_audience(audience: &str) -> &str {
    let rest = audience.strip_prefix("http://").or(audience.strip_prefix("https://")).unwrap_or(audience);
    rest.strip_suffix('/').unwrap_or(rest)
}

/// Requests that these conditions and issuers tell apart, each with its description. No condition can have a `*`, so that stands
/// for all other methods and segments.
pub(crate) fn make_samples(conditions: &[&RequestConditions], issuers: &[&JwtRule]) -> Vec<(ArrivingRequest, String)> {
    let methods: BTreeSet<_> = conditions.iter().filter_map(|it| it.method.as_deref()).chain(["*"]).collect();
    let named = conditions.iter().flat_map(|it| it.list_paths());
    let paths = named.flat_map(|path| [format!("{}/*", path.value.trim_end_matches('/')), path.value]);
    let paths: BTreeSet<_> = paths.chain(["/*".to_owned()]).collect();
    let mut tokens = BTreeSet::from([None]);
    for JwtRule { issuer, audiences, .. } in issuers {
        let required = conditions.iter().flat_map(|it| &it.jwt).filter(|jwt| jwt.issuer == *issuer);
        for claims in required.map(|jwt| &jwt.claims).chain([&BTreeMap::new()]) {
            for audience in audiences {
                let mut token = BTreeMap::from([("iss", issuer), ("aud", audience)]);
                token.extend(claims.iter().map(|(name, value)| (name.as_str(), value)));
                tokens.insert(Some(json!(token).to_string()));
            }
        }
    }
    let mut samples = Vec::new();
    for (claims, path) in tokens.iter().flat_map(|claims| paths.iter().map(move |path| (claims, path))) {
        let token = match claims {
            Some(claims) => format!(" with the token {claims}"),
            None if issuers.is_empty() => String::new(),
            None => " without a token".to_owned(),
        };
        samples.extend(methods.iter().map(|&method| {
            let request = ArrivingRequest { method: method.to_owned(), path: path.clone(), claims: claims.clone() };
            (request, format!("{method} {path}{token}"))
        }));
    }
    samples
}
