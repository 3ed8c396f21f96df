//! Verifies signatures with the public keys of a provider (RFC 7518). The crate `jsonwebtoken` cannot do that for ES512.

use aws_lc_rs::signature::{
    self, EcdsaVerificationAlgorithm, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
};
use model::kinds::key_set::{JsonWebKey, JsonWebKeySet, KeyParameters};

use crate::error::OidcTokenError;
use crate::jwt::{Jwt, decode};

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

pub(crate) fn has_key_for(set: &JsonWebKeySet, token: &Jwt<'_>) -> bool {
    set.keys.iter().any(|key| is_named_by(key, token))
}

pub(crate) fn verify(set: &JsonWebKeySet, token: &Jwt<'_>) -> Result<(), OidcTokenError> {
    let algorithm = Algorithm::parse(&token.header.alg)?;
    if !has_key_for(set, token) {
        return Err(OidcTokenError::UnknownKey);
    }
    let fits =
        |key: &&JsonWebKey| is_named_by(key, token) && key.alg.as_ref().is_none_or(|alg| *alg == token.header.alg);
    set.keys
        .iter()
        .filter(fits)
        .find_map(|key| verify_signature(key, algorithm, token))
        .ok_or(OidcTokenError::Signature)
}

/// A token without a key ID may belong to any key.
fn is_named_by(key: &JsonWebKey, token: &Jwt<'_>) -> bool {
    token.header.kid.is_none() || token.header.kid == key.kid
}

fn verify_signature(key: &JsonWebKey, algorithm: Algorithm, Jwt { signed, signature, .. }: &Jwt<'_>) -> Option<()> {
    /// The first byte of a point with both coordinates (SEC 1, section 2.3.3).
    const UNCOMPRESSED: u8 = 4;
    match (&key.parameters, algorithm) {
        (KeyParameters::Rsa { n, e }, Algorithm::Rsa(padding)) => {
            // Some providers put a zero byte before the modulus (RFC 7518, section 6.3.1.1).
            let n = decode(n)?.into_iter().skip_while(|byte| *byte == 0).collect();
            RsaPublicKeyComponents { n, e: decode(e)? }.verify(padding, signed.as_bytes(), signature).ok()
        }
        (KeyParameters::Ec { x, y, .. }, Algorithm::Ecdsa(curve)) => {
            let point = [vec![UNCOMPRESSED], decode(x)?, decode(y)?].concat();
            UnparsedPublicKey::new(curve, point).verify(signed.as_bytes(), signature).ok()
        }
        _ => None,
    }
}
