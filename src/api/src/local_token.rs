//! The token of the local administrator (`apiServer.authn.localTokenFile`).
//!
//! It depends on no stored key, role or quorum, so no change of resources can lock its reader out.

use api_types::LOCAL_TOKEN_PREFIX;
use sha2::{Digest, Sha256};

/// The hash of a random token that this process accepts from its own machine.
#[derive(Clone, Debug)]
pub struct LocalToken([u8; 32]);

impl LocalToken {
    /// A new token, and its text. `port` is that of plain HTTP on `localhost`.
    pub fn generate(port: Option<u16>) -> (Self, String) {
        let text = format!("{LOCAL_TOKEN_PREFIX}{}-{}", port.unwrap_or(0), uuid::Uuid::new_v4().simple());
        (Self(Sha256::digest(&text).into()), text)
    }

    /// Hashes are compared, so the time that it takes says nothing about the token.
    pub(crate) fn matches(&self, text: &str) -> bool {
        Sha256::digest(text)[..] == self.0
    }
}
