//! The token of the local administrator (`apiServer.authn.localTokenFile`).
//!
//! It depends on no stored key, role or quorum, so no change of resources can lock its reader out.

use sha2::{Digest, Sha256};

/// The hash of a random token that this process accepts from its own machine.
#[derive(Clone, Debug)]
pub struct LocalToken([u8; 32]);

impl LocalToken {
    /// Tells it from a JWT.
    pub(crate) const PREFIX: &str = "local-";

    /// A new token, and its text.
    pub fn generate() -> (Self, String) {
        let text = format!("{}{}", Self::PREFIX, uuid::Uuid::new_v4().simple());
        (Self(Sha256::digest(&text).into()), text)
    }

    /// Hashes are compared, so the time that it takes says nothing about the token.
    pub(crate) fn matches(&self, text: &str) -> bool {
        Sha256::digest(text)[..] == self.0
    }
}
