//! Encryption of secrets with AES-256-GCM-SIV, so that a stolen disk or backup does not reveal them.
//!
//! The keyring contains every key that may be needed to decrypt stored data. New data is sealed (encrypted) with the
//! active key. The resource name is authenticated as associated data, so an encrypted spec cannot be moved to another
//! resource. Nonces are random; this cipher tolerates a repeated nonce (RFC 8452).

use std::collections::BTreeMap;

use aes_gcm_siv::aead::{Aead, KeyInit, Payload};
use aes_gcm_siv::{Aes256GcmSiv, Nonce};
use model::{Kind, registry};
use serde::{Deserialize, Serialize};

use crate::format::codec::CodecError;

pub(crate) const KEY_BYTES: usize = 32;

const NONCE_BYTES: usize = 12;

/// Encrypted data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sealed {
    /// The ID of the key that encrypted the data.
    pub(crate) key_id: u32,
    pub(crate) nonce: [u8; NONCE_BYTES],
    /// Ciphertext and authentication tag.
    pub(crate) text: serde_bytes::ByteBuf,
}

/// The keys with which a replica seals (encrypts) secrets, indexed by key ID.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Keyring {
    keys: BTreeMap<u32, [u8; KEY_BYTES]>,
    /// The ID of the key that encrypts new data.
    active: u32,
}

impl std::fmt::Debug for Keyring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.keys.keys()).finish()
    }
}

impl Keyring {
    /// Creates a keyring with one random key.
    pub(crate) fn generate() -> Self {
        let mut ring = Self::default();
        ring.active = ring.add();
        ring
    }

    /// Adds a random key and returns its ID. The new key is not activated.
    pub(crate) fn add(&mut self) -> u32 {
        // Use the lowest free ID instead of the highest ID plus one. That addition would overflow if an attacker had
        // added a key with the ID `u32::MAX`.
        let mut id = 1;
        while self.keys.contains_key(&id) {
            id += 1;
        }
        self.keys.insert(id, rand::random());
        id
    }

    /// Adds a key from another replica.
    pub(crate) fn insert(&mut self, id: u32, key: [u8; KEY_BYTES]) {
        self.keys.insert(id, key);
    }

    /// Selects the key `id` for encrypting new data.
    pub(crate) fn activate(&mut self, id: u32) {
        self.active = id;
    }

    /// The ID of the active key.
    pub(crate) fn active(&self) -> u32 {
        self.active
    }

    /// Whether the keyring contains the key that is marked as active.
    pub(crate) fn is_usable(&self) -> bool {
        self.keys.contains_key(&self.active)
    }

    /// Whether this keyring has all keys of `other`.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.keys.iter().all(|(id, key)| self.keys.get(id) == Some(key))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = (u32, &[u8; KEY_BYTES])> {
        self.keys.iter().map(|(id, key)| (*id, key))
    }

    /// Encrypts `text`. The resource name `bound_to` is authenticated as associated data, so decryption requires the
    /// same name.
    pub(crate) fn seal(&self, text: &[u8], bound_to: &str) -> Result<Sealed, CodecError> {
        let key_id = self.active;
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let text = self
            .cipher(key_id)?
            .encrypt(Nonce::from_slice(&nonce), Payload { msg: text, aad: bound_to.as_bytes() })
            .map_err(|_| CodecError::TooLarge)?;
        Ok(Sealed { key_id, nonce, text: text.into() })
    }

    /// Decrypts what [`Self::seal`] encrypted.
    pub(crate) fn open(&self, sealed: &Sealed, bound_to: &str) -> Result<Vec<u8>, CodecError> {
        let payload = Payload { msg: &sealed.text, aad: bound_to.as_bytes() };
        self.cipher(sealed.key_id)?
            .decrypt(Nonce::from_slice(&sealed.nonce), payload)
            .map_err(|_| CodecError::Corrupted(format!("{bound_to} cannot be decrypted with key {}", sealed.key_id)))
    }

    fn cipher(&self, id: u32) -> Result<Aes256GcmSiv, CodecError> {
        let key = self.keys.get(&id).ok_or(CodecError::MissingKey(id))?;
        Ok(Aes256GcmSiv::new(key.into()))
    }
}

/// Whether resources of this kind are stored encrypted. True for secrets, and for the kinds that can contain an inline
/// private key.
pub(crate) fn is_sealed(kind: Kind) -> bool {
    is_secret(kind) || kind == registry::MESH_IDENTITY || kind == registry::MESH_EXTERNAL_SERVICE
}

pub(crate) fn is_secret(kind: Kind) -> bool {
    kind == registry::SECRET || kind == registry::GLOBAL_SECRET
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_text_opens_only_for_its_resource() {
        let ring = Keyring::generate();
        let sealed = ring.seal(b"hush", "Secret/default/a").unwrap();
        assert!(!sealed.text.windows(4).any(|w| w == b"hush"));
        assert_eq!(ring.open(&sealed, "Secret/default/a").unwrap(), b"hush");
        assert!(matches!(ring.open(&sealed, "Secret/default/b"), Err(CodecError::Corrupted(_))));
    }

    #[test]
    fn after_a_key_rotation_old_texts_still_open() {
        let mut ring = Keyring::generate();
        let old = ring.seal(b"hush", "k").unwrap();
        assert_eq!(ring.add(), 2);
        assert_eq!(ring.seal(b"hush", "k").unwrap().key_id, 1);
        ring.activate(2);
        assert_eq!(ring.seal(b"hush", "k").unwrap().key_id, 2);
        assert_eq!(ring.open(&old, "k").unwrap(), b"hush");
        ring.insert(u32::MAX, [7; KEY_BYTES]);
        assert_eq!([ring.add(), ring.add()], [3, 4]);
    }

    #[test]
    fn a_missing_key_is_named() {
        let sealed = Keyring::generate().seal(b"hush", "k").unwrap();
        assert_eq!(Keyring::default().open(&sealed, "k"), Err(CodecError::MissingKey(1)));
    }
}
