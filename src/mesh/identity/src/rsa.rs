//! RSA keys of tokens in the formats that Kuma stores: PKCS#1 PEM, raw PKCS#1 DER from early releases, and SPKI
//! for public keys.

use std::fmt;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeySize, PublicKey};
use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_SHA256, UnparsedPublicKey};

use crate::der;

/// An unusable key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Neither PEM nor DER.
    #[error("failed to parse PEM encoded key")]
    NotPem,
    /// A PEM block of the wrong type.
    #[error("invalid key encoding \"{0}\"")]
    Encoding(String),
    /// The bytes are not a key, or the key is too short.
    #[error("could not parse key: {0}")]
    Rejected(String),
    /// The key could not be generated or used.
    #[error("cryptography failed: {0}")]
    Crypto(&'static str),
}

const PRIVATE_PKCS1: &str = "RSA PRIVATE KEY";
const PRIVATE_PKCS8: &str = "PRIVATE KEY";
const PUBLIC_PKCS1: &str = "RSA PUBLIC KEY";
const PUBLIC_SPKI: &str = "PUBLIC KEY";

/// A private key that signs tokens.
pub struct RsaPrivateKey {
    pair: KeyPair,
}

impl fmt::Debug for RsaPrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RsaPrivateKey")
    }
}

impl RsaPrivateKey {
    /// Generates a key of 2048 bits. This takes tens of milliseconds: do not call it on an actor's thread.
    ///
    /// # Errors
    /// If the generator fails.
    pub fn generate() -> Result<Self, KeyError> {
        let pair = KeyPair::generate(KeySize::Rsa2048).map_err(|_| KeyError::Crypto("RSA key generation"))?;
        Ok(Self { pair })
    }

    /// Parses the bytes of a signing-key secret: PEM (PKCS#1 or PKCS#8), or raw PKCS#1 DER.
    ///
    /// # Errors
    /// If the bytes are not an RSA private key.
    pub fn parse(bytes: &[u8]) -> Result<Self, KeyError> {
        let rejected = |e: aws_lc_rs::error::KeyRejected| KeyError::Rejected(e.to_string());
        let pair = match read_block(bytes) {
            None => KeyPair::from_der(bytes).map_err(|_| KeyError::NotPem)?,
            Some((label, der)) if label == PRIVATE_PKCS1 => KeyPair::from_der(&der).map_err(rejected)?,
            Some((label, der)) if label == PRIVATE_PKCS8 => KeyPair::from_pkcs8(&der).map_err(rejected)?,
            Some((label, _)) => return Err(KeyError::Encoding(label)),
        };
        Ok(Self { pair })
    }

    /// The key as PKCS#1 PEM, as it is stored.
    ///
    /// # Errors
    /// If the key cannot be encoded.
    pub fn to_pem(&self) -> Result<String, KeyError> {
        let pkcs8 = self.pair.as_der().map_err(|_| KeyError::Crypto("key encoding"))?;
        let pkcs1 = der::pkcs1_of_pkcs8(pkcs8.as_ref()).ok_or(KeyError::Crypto("key encoding"))?;
        Ok(pem_blocks::encode(PRIVATE_PKCS1, pkcs1))
    }

    /// The public half.
    pub fn public_key(&self) -> RsaPublicKey {
        RsaPublicKey { pkcs1: self.pair.public_key().as_ref().to_vec() }
    }

    /// The RS256 signature of a message.
    ///
    /// # Errors
    /// If signing fails.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        let mut signature = vec![0; self.pair.public_modulus_len()];
        self.pair
            .sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signature)
            .map_err(|_| KeyError::Crypto("signing"))?;
        Ok(signature)
    }
}

/// A public key that validates tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RsaPublicKey {
    pkcs1: Vec<u8>,
}

impl RsaPublicKey {
    /// Parses PEM: `RSA PUBLIC KEY` (PKCS#1) or `PUBLIC KEY` (SPKI).
    ///
    /// # Errors
    /// If the bytes are not an RSA public key.
    pub fn parse(bytes: &[u8]) -> Result<Self, KeyError> {
        let (label, der) = read_block(bytes).ok_or(KeyError::NotPem)?;
        if label != PUBLIC_PKCS1 && label != PUBLIC_SPKI {
            return Err(KeyError::Encoding(label));
        }
        let key = PublicKey::from_der(&der).map_err(|e| KeyError::Rejected(e.to_string()))?;
        Ok(Self { pkcs1: key.as_ref().to_vec() })
    }

    /// The public half of the key in a signing-key secret, for validation only. Parsing the private key would
    /// check it, which costs as much as signing.
    ///
    /// # Errors
    /// If the bytes are not an RSA private key.
    pub fn from_private(bytes: &[u8]) -> Result<Self, KeyError> {
        let pkcs1 = match read_block(bytes) {
            None => der::public_of_pkcs1(bytes),
            Some((label, der)) if label == PRIVATE_PKCS1 => der::public_of_pkcs1(&der),
            Some(_) => None,
        };
        match pkcs1 {
            Some(pkcs1) => Ok(Self { pkcs1 }),
            None => Ok(RsaPrivateKey::parse(bytes)?.public_key()),
        }
    }

    /// The key as PKCS#1 PEM.
    pub fn to_pem(&self) -> String {
        pem_blocks::encode(PUBLIC_PKCS1, &self.pkcs1)
    }

    /// Whether `signature` is the RS256 signature of `message` by this key.
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, &self.pkcs1).verify(message, signature).is_ok()
    }
}

/// The label and the content of the first block.
fn read_block(bytes: &[u8]) -> Option<(String, Vec<u8>)> {
    let text = text_files::decode_lossy(bytes);
    let block = pem_blocks::split(&text).next()?;
    Some((block.label.to_owned(), block.decode().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_survive_every_form() {
        let key = RsaPrivateKey::generate().unwrap();
        let text = key.to_pem().unwrap();
        assert!(text.starts_with("-----BEGIN RSA PRIVATE KEY-----\n"));
        let signature = key.sign(b"message").unwrap();
        let public = key.public_key();
        assert!(public.verifies(b"message", &signature) && !public.verifies(b"massage", &signature));

        let raw = read_block(text.as_bytes()).unwrap().1;
        for form in [text.as_bytes(), &raw] {
            assert_eq!(RsaPrivateKey::parse(form).unwrap().public_key(), public);
            assert_eq!(RsaPublicKey::from_private(form).unwrap(), public);
        }
        assert_eq!(RsaPublicKey::parse(public.to_pem().as_bytes()).unwrap(), public);
        let spki: aws_lc_rs::encoding::PublicKeyX509Der<'_> =
            PublicKey::from_der(&public.pkcs1).unwrap().as_der().unwrap();
        let spki = pem_blocks::encode("PUBLIC KEY", spki.as_ref());
        assert_eq!(RsaPublicKey::parse(spki.as_bytes()).unwrap(), public);
    }

    #[test]
    fn what_is_no_key_is_refused() {
        assert_eq!(RsaPrivateKey::parse(b"hello").unwrap_err(), KeyError::NotPem);
        assert_eq!(RsaPublicKey::parse(b"hello").unwrap_err(), KeyError::NotPem);
        assert_eq!(RsaPublicKey::from_private(b"hello").unwrap_err(), KeyError::NotPem);
        let certificate = pem_blocks::encode("CERTIFICATE", b"x");
        assert_eq!(
            RsaPublicKey::parse(certificate.as_bytes()).unwrap_err().to_string(),
            "invalid key encoding \"CERTIFICATE\""
        );
        assert!(RsaPublicKey::parse(pem_blocks::encode("PUBLIC KEY", b"x").as_bytes()).is_err());
    }
}
