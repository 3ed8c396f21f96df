//! Compact JWS with RS256. It is our own because the error messages are those of Kuma's library.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::SignedDuration;
use model::Timestamp;
use model::jwt::JwtSegments;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::claims::claim;
use crate::rsa::{KeyError, RsaPrivateKey, RsaPublicKey};

/// Maximum size of a token, in bytes. It is parsed before the client is known.
const TOKEN_LEN_MAX: usize = 64 * 1024;

/// Why a token is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// It does not have the format of a token.
    #[error("token is malformed: {0}")]
    Malformed(String),
    /// There is no key for it.
    #[error("token is unverifiable: {0}")]
    Unverifiable(String),
    /// The signature does not match.
    #[error("token signature is invalid: crypto/rsa: verification error")]
    Signature,
    /// It has expired. It may also not be valid yet.
    #[error("token has invalid claims: token is expired")]
    Expired,
    #[error("token has invalid claims: token is not valid yet")]
    NotYetValid,
}

/// A parsed token whose signature was not checked yet.
#[derive(Debug)]
pub(super) struct Unverified<'a> {
    header: Map<String, Value>,
    claims: Map<String, Value>,
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a> Unverified<'a> {
    pub(super) fn parse(token: &'a str) -> Result<Self, JwtError> {
        if token.len() > TOKEN_LEN_MAX {
            return Err(JwtError::Malformed(format!("token is longer than {TOKEN_LEN_MAX} bytes")));
        }
        let Some(JwtSegments { header, claims, signature, signed }) = JwtSegments::split(token) else {
            return Err(JwtError::Malformed("token contains an invalid number of segments".to_owned()));
        };
        let header = object(header, "header")?;
        let claims = object(claims, "claim")?;
        let signature = URL_SAFE_NO_PAD
            .decode(signature)
            .map_err(|e| JwtError::Malformed(format!("could not base64 decode signature: {e}")))?;
        match header.get("alg") {
            Some(Value::String(_)) => Ok(Self { header, claims, signed, signature }),
            _ => Err(JwtError::Unverifiable("signing method (alg) is unspecified".to_owned())),
        }
    }

    /// A claim that was not verified yet.
    pub(super) fn claim(&self, name: &str) -> Option<&Value> {
        claim(&self.claims, name)
    }

    /// The same for a text; empty if it is missing or not a string.
    pub(super) fn claimed(&self, name: &str) -> &str {
        self.claim(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// The time in a claim that was not verified yet.
    pub(super) fn time(&self, name: &str) -> Option<Timestamp> {
        let seconds = date(&self.claims, name).ok()??;
        Timestamp::from_duration(SignedDuration::try_from_secs_f64(seconds).ok()?).ok()
    }

    /// The id of the key, if the header has the algorithm that we sign with.
    pub(super) fn key_id(&self) -> Result<&str, JwtError> {
        let refused = |reason: &str| JwtError::Unverifiable(format!("error while executing keyfunc: {reason}"));
        let key_id = match self.header.get("kid") {
            None => return Err(refused("JWT token must have kid header")),
            Some(Value::String(key_id)) => key_id,
            Some(_) => return Err(refused("JWT token kid header must be a string")),
        };
        match self.header.get("alg").and_then(Value::as_str).unwrap_or_default() {
            "RS256" => Ok(key_id),
            alg => Err(refused(&format!("unsupported token alg {alg}. Allowed algorithm is RS256"))),
        }
    }

    /// Whether the signature is that of a key.
    pub(super) fn is_signed_by(&self, key: &RsaPublicKey) -> bool {
        key.verifies(self.signed.as_bytes(), &self.signature)
    }

    /// The claims, if signature and times are valid. There is no leeway.
    pub(super) fn verify(self, key: &RsaPublicKey, now: Timestamp) -> Result<Map<String, Value>, JwtError> {
        if !self.is_signed_by(key) {
            return Err(JwtError::Signature);
        }
        if date(&self.claims, "exp")?.is_some_and(|expiry| seconds(now) >= expiry) {
            return Err(JwtError::Expired);
        }
        if date(&self.claims, "nbf")?.is_some_and(|start| seconds(now) < start) {
            return Err(JwtError::NotYetValid);
        }
        date(&self.claims, "iat")?;
        Ok(self.claims)
    }
}

fn seconds(at: Timestamp) -> f64 {
    at.as_duration().as_secs_f64()
}

/// A date in seconds since 1970, with or without a fraction; `None` if it is absent. Anything else is an error:
/// it must not count as absent, which would mean forever.
fn date(claims: &Map<String, Value>, name: &str) -> Result<Option<f64>, JwtError> {
    let Some(date) = claim(claims, name).filter(|date| !date.is_null()) else { return Ok(None) };
    let seconds = date.as_f64().filter(|seconds| seconds.is_finite());
    let refused = || JwtError::Malformed(format!("could not JSON decode claim: {name} is no number"));
    seconds.map(Some).ok_or_else(refused)
}

fn object(segment: &str, what: &str) -> Result<Map<String, Value>, JwtError> {
    let bytes = URL_SAFE_NO_PAD
        .decode(segment)
        .map_err(|e| JwtError::Malformed(format!("could not base64 decode {what}: {e}")))?;
    serde_json::from_slice(&bytes).map_err(|e| JwtError::Malformed(format!("could not JSON decode {what}: {e}")))
}

/// Signs claims.
pub(super) fn sign(claims: &impl Serialize, key_id: &str, key: &RsaPrivateKey) -> Result<String, KeyError> {
    let encode = |value: &[u8]| URL_SAFE_NO_PAD.encode(value);
    let header = json!({"alg": "RS256", "kid": key_id, "typ": "JWT"}).to_string();
    let claims = serde_json::to_vec(claims).map_err(|_| KeyError::Crypto("claim encoding"))?;
    let signed = format!("{}.{}", encode(header.as_bytes()), encode(&claims));
    let signature = key.sign(signed.as_bytes())?;
    Ok(format!("{signed}.{}", encode(&signature)))
}
