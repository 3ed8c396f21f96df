//! The public keys of a provider (RFC 7517), and the verification of signatures with them (RFC 7518).

use aws_lc_rs::signature::{
    self, EcdsaVerificationAlgorithm, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::{Deserialize, Serialize};

use crate::error::OidcTokenError;
use crate::jwt::{Jwt, decode};

/// The document at `jwks_uri`. Only the public parameters of its keys are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JsonWebKeySet {
    keys: Vec<Key>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Key {
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alg: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    r#use: Option<String>,
    #[serde(flatten)]
    parameters: Parameters,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kty", rename_all = "UPPERCASE")]
enum Parameters {
    Rsa {
        n: String,
        e: String,
    },
    Ec {
        crv: String,
        x: String,
        y: String,
    },
    #[serde(other)]
    Unsupported,
}

/// The algorithms that Kubernetes accepts. All are asymmetric.
#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    Ecdsa(&'static EcdsaVerificationAlgorithm),
}

impl Algorithm {
    fn parse(name: &str) -> Result<Self, OidcTokenError> {
        Ok(match name {
            "RS256" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Ecdsa(&signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Ecdsa(&signature::ECDSA_P384_SHA384_FIXED),
            "ES512" => Self::Ecdsa(&signature::ECDSA_P521_SHA512_FIXED),
            other => return Err(OidcTokenError::Algorithm(other.to_owned())),
        })
    }
}

impl JsonWebKeySet {
    /// The RSA and EC keys for signatures; `None` if there are none.
    pub(crate) fn into_signing_keys(mut self) -> Option<Self> {
        self.keys
            .retain(|key| key.parameters != Parameters::Unsupported && key.r#use.as_ref().is_none_or(|it| it == "sig"));
        (!self.keys.is_empty()).then_some(self)
    }

    pub(crate) fn has_key_for(&self, token: &Jwt<'_>) -> bool {
        self.keys.iter().any(|key| key.is_named_by(token))
    }

    pub(crate) fn verify(&self, token: &Jwt<'_>) -> Result<(), OidcTokenError> {
        let algorithm = Algorithm::parse(&token.header.alg)?;
        if !self.has_key_for(token) {
            return Err(OidcTokenError::UnknownKey);
        }
        let fits = |key: &&Key| key.is_named_by(token) && key.alg.as_ref().is_none_or(|alg| *alg == token.header.alg);
        self.keys.iter().filter(fits).find_map(|key| key.verify(algorithm, token)).ok_or(OidcTokenError::Signature)
    }
}

impl Key {
    /// A token without a key ID may belong to any key.
    fn is_named_by(&self, token: &Jwt<'_>) -> bool {
        token.header.kid.is_none() || token.header.kid == self.kid
    }

    fn verify(&self, algorithm: Algorithm, Jwt { signed, signature, .. }: &Jwt<'_>) -> Option<()> {
        /// The first byte of a point with both coordinates (SEC 1, section 2.3.3).
        const UNCOMPRESSED: u8 = 4;
        match (&self.parameters, algorithm) {
            (Parameters::Rsa { n, e }, Algorithm::Rsa(padding)) => {
                // Some providers put a zero byte before the modulus (RFC 7518, section 6.3.1.1).
                let n = decode(n)?.into_iter().skip_while(|byte| *byte == 0).collect();
                RsaPublicKeyComponents { n, e: decode(e)? }.verify(padding, signed.as_bytes(), signature).ok()
            }
            (Parameters::Ec { x, y, .. }, Algorithm::Ecdsa(curve)) => {
                let point = [vec![UNCOMPRESSED], decode(x)?, decode(y)?].concat();
                UnparsedPublicKey::new(curve, point).verify(signed.as_bytes(), signature).ok()
            }
            _ => None,
        }
    }
}
