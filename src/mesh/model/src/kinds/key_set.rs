//! The public keys of a token issuer (RFC 7517). Parameters are in base64url (RFC 7518, section 6).

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// The document at `jwks_uri`. Only the public parameters of its keys are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JsonWebKeySet {
    /// Their order has no meaning.
    pub keys: Vec<JsonWebKey>,
}

/// One public key.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JsonWebKey {
    /// The ID by which tokens name it.
    pub kid: Option<String>,
    /// The only algorithm that it may be used with.
    pub alg: Option<String>,
    r#use: Option<String>,
    #[serde(rename = "d", default, skip_serializing, deserialize_with = "is_present")]
    is_private: bool,
    /// Its type, `kty`, with the fields of that.
    #[serde(flatten)]
    pub parameters: KeyParameters,
}

/// The fields of a type of key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kty", rename_all = "UPPERCASE")]
#[allow(missing_docs, reason = "the RFCs define the names")]
pub enum KeyParameters {
    Rsa {
        n: String,
        e: String,
    },
    Ec {
        crv: String,
        x: String,
        y: String,
    },
    /// Only for [`JsonWebKey::unusable`] (RFC 8037).
    Okp {
        crv: String,
        x: String,
    },
    #[serde(other)]
    Unsupported,
}

impl JsonWebKeySet {
    /// The RSA and EC keys for signatures; `None` if there are none. They are sorted, because some issuers shuffle them.
    pub fn into_signing_keys(mut self) -> Option<Self> {
        self.keys.retain(|key| key.is_supported() && key.r#use.as_ref().is_none_or(|it| it == "sig"));
        self.keys.sort();
        (!self.keys.is_empty()).then_some(self)
    }

    /// Whether it has keys, and only public RSA or EC keys.
    pub(super) fn is_public(&self) -> bool {
        !self.keys.is_empty() && self.keys.iter().all(|key| key.is_supported() && !key.is_private)
    }

    /// The text that policies and Envoy take.
    pub fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

impl JsonWebKey {
    /// An Ed25519 key that verifies nothing, because no point of the curve has y = 2.
    pub fn unusable() -> Self {
        let x = "AgAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA".to_owned();
        let parameters = KeyParameters::Okp { crv: "Ed25519".to_owned(), x };
        Self {
            kid: Some("unusable".to_owned()),
            alg: Some("EdDSA".to_owned()),
            r#use: None,
            is_private: false,
            parameters,
        }
    }

    fn is_supported(&self) -> bool {
        let (KeyParameters::Rsa { n: a, e: b } | KeyParameters::Ec { x: a, y: b, .. }) = &self.parameters else {
            return false;
        };
        [a, b].into_iter().all(|number| decode_base64url(number).is_some_and(|bytes| !bytes.is_empty()))
    }
}

fn is_present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<bool, D::Error> {
    Ok(Option::<serde::de::IgnoredAny>::deserialize(field)?.is_some())
}

pub(super) fn decode_base64url(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}
