//! Validates tokens with configured public keys and stored secrets.

use model::{Key, Timestamp};

use super::claims::{self, ClaimError, Claims};
use super::jwt::{JwtError, Unverified};
use super::keys::{KeyNotFound, KeyRing};
use super::member::JoinedMember;
use crate::rsa::{KeyError, RsaPublicKey};

/// A configured public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKeyEntry {
    /// The `kid` of the tokens that it validates; any string.
    pub key_id: String,
    /// The mesh whose dataplane tokens it validates; empty means all.
    pub mesh: String,
    pub key: RsaPublicKey,
}

/// Why a token is refused. The text is shown to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// It is malformed, its signature is wrong, or it has expired.
    #[error("could not parse token{}: {cause}", if *in_memory { IN_MEMORY_HINT } else { "" })]
    Unacceptable {
        /// Whether the store is in memory, so that keys are lost on restart.
        in_memory: bool,
        cause: JwtError,
    },
    /// It is not valid yet.
    #[error(
        "token is not yet valid: 'valid_from' date is in the future. Check if the system clock on the instance \
         that issued the token is set correctly: {0}"
    )]
    NotYetValid(JwtError),
    /// Its key is unknown.
    #[error(transparent)]
    KeyNotFound(#[from] KeyNotFound),
    /// Its key cannot be read.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// It was revoked.
    #[error("token is revoked")]
    Revoked,
}

const IN_MEMORY_HINT: &str = ". kuma-cp runs with an in-memory database and its state isn't preserved between \
    restarts. Keep in mind that an in-memory database cannot be used with multiple instances of the control plane";

/// The mesh in a dataplane token, which determines the keys that may have signed it; empty if it names none.
/// `None` if the text is not a token.
pub fn claimed_mesh(token: &str) -> Option<String> {
    Unverified::parse(token).ok().map(|token| token.claimed("Mesh").to_owned())
}

/// The name in a dataplane token; `None` if it has none. It is not verified.
pub fn claimed_name(token: &str) -> Option<String> {
    Some(Unverified::parse(token).ok()?.claimed("Name").to_owned()).filter(|name| !name.is_empty())
}

/// When a valid token expires; `None` if it never does.
pub fn expiry(token: &str) -> Option<Timestamp> {
    Unverified::parse(token).ok()?.time("exp")
}

/// When a valid token was issued (1970 if it does not say), and when it expires; `None` if it never does.
pub fn validity(token: &str) -> Option<(Timestamp, Timestamp)> {
    let token = Unverified::parse(token).ok()?;
    Some((token.time("iat").or_else(|| token.time("nbf")).unwrap_or_default(), token.time("exp")?))
}

/// The id (`jti`) of a valid token; empty if it has none.
pub fn token_id(token: &str) -> String {
    Unverified::parse(token).map(|token| token.claimed("jti").to_owned()).unwrap_or_default()
}

/// The key ring that the claims of a token point to; `None` if it is not a token, or a dataplane token without a mesh.
pub fn claimed_ring(token: &str) -> Option<KeyRing> {
    let token = Unverified::parse(token).ok()?;
    match ["Mesh", "Zone", "Name"].map(|claim| token.claimed(claim)) {
        ["", "", ""] => None,
        ["", "", _] => Some(KeyRing::User),
        ["", _, _] => Some(KeyRing::Zone),
        [mesh, _, _] => Some(KeyRing::dataplane(mesh)),
    }
}

/// The id (`kid`) of the key that has signed a valid token.
pub fn key_id(token: &str) -> String {
    Unverified::parse(token).and_then(|token| token.key_id().map(str::to_owned)).unwrap_or_default()
}

/// The ids in a list of revoked tokens. They are separated by commas or white space.
pub fn revoked_ids(list: &str) -> impl Iterator<Item = &str> {
    list.split(|c: char| c == ',' || !c.is_ascii_graphic()).filter(|id| !id.is_empty())
}

/// Validates one type of token.
#[derive(Clone, Debug)]
pub struct Validator<'a> {
    /// Where its keys are stored.
    pub ring: KeyRing,
    /// Configured keys. They are tried first.
    pub public_keys: &'a [PublicKeyEntry],
    /// Whether to use stored keys too.
    pub use_secrets: bool,
    /// Whether the store is in memory, so that keys are lost on restart. Only error messages depend on it.
    pub in_memory: bool,
}

impl Validator<'_> {
    /// The claims of a valid token. `secret` returns the data of a stored secret.
    ///
    /// # Errors
    /// Why the token is refused.
    pub fn validate<C: Claims>(
        &self,
        token: &str,
        secret: &dyn Fn(&Key) -> Option<Vec<u8>>,
        now: Timestamp,
    ) -> Result<C, TokenError> {
        let unacceptable = |cause: JwtError| TokenError::Unacceptable { in_memory: self.in_memory, cause };
        let token = Unverified::parse(token).map_err(unacceptable)?;
        let key = self.key(&token, token.key_id().map_err(unacceptable)?, secret)?;
        let claims = token.verify(&key, now).map_err(|cause| match cause {
            JwtError::NotYetValid => TokenError::NotYetValid(cause),
            cause => unacceptable(cause),
        })?;
        let malformed = |e: ClaimError| unacceptable(JwtError::Malformed(format!("could not JSON decode claim: {e}")));
        let read = C::read(&claims).map_err(malformed)?;
        if self.ring.has_revoked(&claims::text(&claims, "jti").map_err(malformed)?, secret) {
            return Err(TokenError::Revoked);
        }
        Ok(read)
    }

    /// The key that the token names. A zone may have two of that id: its own, and that of the global control plane,
    /// of which it has the public half.
    fn key(
        &self,
        token: &Unverified<'_>,
        key_id: &str,
        secret: &dyn Fn(&Key) -> Option<Vec<u8>>,
    ) -> Result<RsaPublicKey, TokenError> {
        let of_mesh = |entry: &PublicKeyEntry| match &self.ring {
            KeyRing::Dataplane { mesh } => entry.mesh.is_empty() || entry.mesh == *mesh,
            KeyRing::User | KeyRing::Zone => true,
        };
        if let Some(entry) = self.public_keys.iter().find(|entry| entry.key_id == key_id && of_mesh(entry)) {
            return Ok(entry.key.clone());
        }
        if !self.use_secrets {
            let secret = format!("-{key_id}");
            return Err(KeyNotFound { key_id: key_id.to_owned(), secret, mesh: String::new() }.into());
        }
        let own = secret(&self.ring.secret(key_id)).map(|bytes| RsaPublicKey::from_private(&bytes));
        let of_global = self.ring.public_half(key_id).and_then(|half| secret(&half));
        let of_global = of_global.map(|bytes| RsaPublicKey::parse(&bytes));
        match (own, of_global) {
            (Some(Ok(own)), Some(Ok(of_global))) => Ok(if token.is_signed_by(&of_global) { of_global } else { own }),
            (Some(key), None) | (None | Some(Err(_)), Some(key)) | (Some(key), Some(Err(_))) => Ok(key?),
            (None, None) => Err(self.ring.not_found(key_id).into()),
        }
    }
}

impl KeyRing {
    /// Whether the token with this id (`jti`) is in a list of revoked tokens, or its member is gone. `secret` returns the
    /// [`super::secret_data`] of a stored resource.
    pub fn has_revoked(&self, id: &str, secret: &dyn Fn(&Key) -> Option<Vec<u8>>) -> bool {
        let mut lists = self.revocations().into_iter().filter_map(|key| secret(&key));
        lists.any(|list| revoked_ids(&text_files::decode_lossy(&list)).any(|revoked| revoked == id))
            || JoinedMember::is_revoked(id, secret)
    }
}
