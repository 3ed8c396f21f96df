//! The parts of a JSON Web Token (RFC 7519), before anything is verified.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use model::jwt::JwtSegments;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Maximum size of a token, in bytes. Anonymous clients can send one.
const TOKEN_BYTES_MAX: usize = 64 << 10;

#[derive(Deserialize)]
pub(crate) struct Header {
    pub(crate) alg: String,
    pub(crate) kid: Option<String>,
    /// Extensions that a recipient must understand (RFC 7515, section 4.1.11). We understand none.
    crit: Option<Vec<String>>,
}

pub(crate) struct Jwt<'a> {
    pub(crate) header: Header,
    pub(crate) issuer: String,
    claims: Map<String, Value>,
    /// The text that the signature covers.
    pub(crate) signed: &'a str,
    pub(crate) signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    /// `None` if the token is malformed, or names no issuer.
    pub(crate) fn parse(token: &'a str) -> Option<Self> {
        let JwtSegments { header, claims, signature, signed } =
            JwtSegments::split(token).filter(|_| token.len() <= TOKEN_BYTES_MAX)?;
        let header = serde_json::from_slice::<Header>(&decode(header)?).ok().filter(|header| header.crit.is_none())?;
        let claims: Map<String, Value> = serde_json::from_slice(&decode(claims)?).ok()?;
        let issuer = claims.get("iss")?.as_str()?.to_owned();
        Some(Self { header, issuer, claims, signed, signature: decode(signature)? })
    }

    /// A missing claim is null. Dots in the name lead into nested objects.
    pub(crate) fn claim(&self, name: &str) -> &Value {
        find_claim(&self.claims, name).unwrap_or(&Value::Null)
    }

    /// The claims that are strings, by the names that [`Self::claim`] takes.
    pub(crate) fn list_text_claims(&self) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let mut pending = Vec::from_iter(self.claims.iter().map(|(name, value)| (name.clone(), value)));
        while let Some((path, value)) = pending.pop() {
            if let Some(text) = value.as_str() {
                found.insert(path, text.to_owned());
            } else if let Some(nested) = value.as_object() {
                pending.extend(nested.iter().map(|(name, value)| (format!("{path}.{name}"), value)));
            }
        }
        found
    }

    /// The strings in a claim that is missing, a string, or a list of them; `None` for other types.
    pub(crate) fn strings(&self, name: &str) -> Option<Vec<&str>> {
        match self.claim(name) {
            Value::Null => Some(Vec::new()),
            Value::Array(items) => items.iter().map(Value::as_str).collect(),
            other => Some(vec![other.as_str()?]),
        }
    }
}

/// Keys can have dots too, as in `kubernetes.io.namespace`. A longer key wins.
fn find_claim<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    let find_nested = |(dot, _)| find_claim(claims.get(&name[..dot])?.as_object()?, &name[dot + 1..]);
    claims.get(name).or_else(|| name.rmatch_indices('.').find_map(find_nested))
}

pub(crate) fn decode(base64url: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(base64url).ok()
}
