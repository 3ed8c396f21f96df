//! The names of signing keys in the store, and which one signs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::kinds::config::record_text;
use model::kinds::secret::Secret;
use model::registry::{GLOBAL_SECRET, SECRET};
use model::{Key, Resource};
use serde_json::{Value, json};

use super::member::JoinedMember;
use crate::rsa::{KeyError, RsaPrivateKey};

/// The signing keys for a type of token.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRing {
    /// User tokens: one key ring per control plane.
    User,
    /// Zone tokens: one key ring per global control plane.
    Zone,
    /// Dataplane tokens: one key ring per mesh.
    Dataplane { mesh: String },
}

impl KeyRing {
    /// The key ring of a mesh.
    pub fn dataplane(mesh: &str) -> Self {
        Self::Dataplane { mesh: mesh.to_owned() }
    }

    /// The prefix of the names of its secrets.
    pub fn prefix(&self) -> String {
        match self {
            Self::User => "user-token-signing-key".to_owned(),
            Self::Zone => "zone-token-signing-key".to_owned(),
            Self::Dataplane { mesh } => format!("dataplane-token-signing-key-{mesh}"),
        }
    }

    /// The secret with a key. Id `0` is for keys from before ids existed; their name is only the prefix.
    pub fn secret(&self, key_id: &str) -> Key {
        let name = if key_id == "0" { self.prefix() } else { format!("{}-{key_id}", self.prefix()) };
        self.secret_named(&name)
    }

    /// The secret in which a zone has the public half of a key of its global control plane. `None` for tokens of users
    /// and zones: only the control plane that has issued them accepts them.
    pub fn public_half(&self, key_id: &str) -> Option<Key> {
        if !matches!(self, Self::Dataplane { .. }) {
            return None;
        }
        let private = self.secret(key_id);
        Some(Key { name: private.name.replacen("-signing-key", "-signing-public-key", 1).into(), ..private })
    }

    /// Secrets that may list ids of revoked tokens. Kuma keeps the list of a mesh in a global secret; a secret
    /// of that name in the mesh counts as well.
    pub fn revocations(&self) -> Vec<Key> {
        match self {
            Self::User => vec![Key::global(GLOBAL_SECRET, "user-token-revocations")],
            Self::Zone => vec![Key::global(GLOBAL_SECRET, "zone-token-revocations")],
            Self::Dataplane { mesh } => {
                let name = format!("dataplane-token-revocations-{mesh}");
                vec![Key::global(GLOBAL_SECRET, &name), Key::new(SECRET, mesh, &name)]
            }
        }
    }

    /// Whether a secret belongs to this key ring.
    pub fn has(&self, secret: &Key) -> bool {
        self.serial(secret).is_some()
    }

    /// The error for a missing key.
    pub fn not_found(&self, key_id: &str) -> KeyNotFound {
        let secret = self.secret(key_id);
        KeyNotFound { key_id: key_id.to_owned(), secret: secret.name.to_string(), mesh: secret.mesh.to_string() }
    }

    fn secret_named(&self, name: &str) -> Key {
        match self {
            Self::User | Self::Zone => Key::global(GLOBAL_SECRET, name),
            Self::Dataplane { mesh } => Key::new(SECRET, mesh, name),
        }
    }

    /// The serial number of a secret in this key ring; `None` if it does not belong to it. A suffix that is not
    /// a number counts as 0.
    fn serial(&self, secret: &Key) -> Option<i64> {
        let of_ring = self.secret_named(&secret.name) == *secret;
        let suffix = secret.name.strip_prefix(&self.prefix()).filter(|_| of_ring)?;
        Some(suffix.strip_prefix('-').and_then(|digits| digits.parse().ok()).unwrap_or(0))
    }
}

/// The key does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyNotFound {
    pub key_id: String,
    /// Name of the missing secret.
    pub secret: String,
    /// Mesh of the secret; empty for a global secret.
    pub mesh: String,
}

impl std::fmt::Display for KeyNotFound {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { key_id, secret, mesh } = self;
        write!(f, "there is no signing key with KID {key_id}. ")?;
        if mesh.is_empty() {
            write!(f, "GlobalSecret of name \"{secret}\" is not found. ")?;
        } else {
            write!(f, "Secret of name \"{secret}\" in mesh \"{mesh}\" is not found. ")?;
        }
        f.write_str("If signing key was rotated, regenerate the token")
    }
}

impl std::error::Error for KeyNotFound {}

/// A key that signs tokens.
#[derive(Debug)]
pub struct SigningKey {
    /// The `kid` of the tokens that it signs.
    pub id: String,
    pub key: RsaPrivateKey,
}

/// Why there is no key to sign with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SigningKeyError {
    /// The key ring is empty.
    #[error(transparent)]
    NotFound(#[from] KeyNotFound),
    /// The newest key cannot be read.
    #[error(transparent)]
    Key(#[from] KeyError),
}

impl SigningKeyError {
    /// Whether the key ring is empty, so that a first key may be created.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::NotFound(_))
    }
}

/// The newest key in these secrets: the one with the highest serial number.
///
/// # Errors
/// If there is none, or the newest secret contains no valid key.
pub fn latest_signing_key<'a>(
    ring: &KeyRing,
    secrets: impl IntoIterator<Item = &'a Resource>,
) -> Result<SigningKey, SigningKeyError> {
    let newest = secrets
        .into_iter()
        .filter_map(|secret| Some((ring.serial(&secret.key)?, secret)))
        .max_by_key(|(serial, _)| *serial);
    let Some((serial, secret)) = newest else { return Err(ring.not_found("1").into()) };
    let bytes = secret_data(secret).unwrap_or_default();
    Ok(SigningKey { id: serial.to_string(), key: RsaPrivateKey::parse(&bytes)? })
}

/// The data of a `Secret` or `GlobalSecret`, or the record of a [`JoinedMember`]; `None` if it is invalid.
pub fn secret_data(secret: &Resource) -> Option<Vec<u8>> {
    if JoinedMember::is_key(&secret.key) {
        return record_text(secret).map(Vec::from);
    }
    if let Some(typed) = secret.spec::<Secret>() {
        return typed.data.is_some().then(|| typed.bytes().to_vec());
    }
    let spec: Value = serde_json::from_str(secret.spec.json()).ok()?;
    STANDARD.decode(spec.get("data")?.as_str()?).ok()
}

/// The spec of a `Secret` or `GlobalSecret` with this data.
pub fn secret_spec(data: &[u8]) -> Value {
    json!({"data": STANDARD.encode(data)})
}
