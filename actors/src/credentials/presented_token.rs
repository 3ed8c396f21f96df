//! The token that a proxy has presented. The token is checked at each step of admission and while the stream is open, but
//! its signature is verified again only when a Secret that it depends on has changed.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use http::HeaderMap;
use identity::token::{
    DataplaneClaims, KeyRing, STANDBY_HEADER, TokenError, Validator, secret_data, short_hash, token_header, token_id,
};
use model::{Key, Resource, Timestamp};
use store::{State, Txn};
use xds::ContentHash;

use super::error::AdmissionError;
use crate::authentication::Authentication;
use crate::settings::ActorSettings;

/// The token of one stream or request.
#[derive(Debug)]
pub(crate) struct PresentedToken {
    /// Empty when the proxy sent none.
    pub(crate) text: String,
    /// The hash of the standby key. During a reload, the additional Envoy opens a standby stream. The key proves that this
    /// stream comes from the same `kuma-dp run` as the proxy's main stream.
    pub(crate) standby_key_hash: Option<String>,
    /// When the token was presented. The token must be valid at this time.
    presented: Timestamp,
    verified: Mutex<Option<Verified>>,
    id: OnceLock<String>,
}

/// A hash that identifies a token without revealing the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct TokenHash([u8; blake3::OUT_LEN]);

/// The cached result of the token's last successful verification.
#[derive(Debug)]
struct Verified {
    mesh: String,
    /// The Secrets that the verification looked up: signing keys and revocation lists. Each entry has the store key, and the
    /// Secret if it existed.
    secrets: Vec<(Key, Option<Arc<Resource>>)>,
    claims: Arc<DataplaneClaims>,
}

impl Verified {
    fn holds(&self, state: &State, mesh: &str) -> bool {
        let mut secrets = self.secrets.iter();
        self.mesh == mesh && secrets.all(|(key, was)| state.get(key).map(Arc::as_ptr) == was.as_ref().map(Arc::as_ptr))
    }
}

impl PresentedToken {
    pub(crate) fn new(text: String, presented: Timestamp) -> Self {
        Self { text, standby_key_hash: None, presented, verified: Mutex::default(), id: OnceLock::new() }
    }

    /// The token in the headers of a request.
    ///
    /// # Errors
    /// The request has more than one token.
    pub(crate) fn from_headers(headers: &HeaderMap, presented: Timestamp) -> Result<Arc<Self>, AdmissionError> {
        let standby_key_hash = headers.get(STANDBY_HEADER).map(short_hash);
        let mut values = headers.get_all(token_header(standby_key_hash.is_some())).iter();
        let text = values.next().and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
        match values.count() {
            0 => Ok(Arc::new(Self { standby_key_hash, ..Self::new(text, presented) })),
            more => Err(AdmissionError::Credentials(more + 1)),
        }
    }

    /// How this token is checked.
    pub(crate) fn authentication<'a>(&self, settings: &'a ActorSettings) -> &'a Authentication {
        settings.authentication.choose_for(&self.text)
    }

    pub(crate) fn hash(&self) -> TokenHash {
        TokenHash(blake3::hash(self.text.as_bytes()).into())
    }

    /// The token's id (`jti`); empty unless the token was verified as a dataplane token. A token from another issuer may have
    /// no id. In that case a hash of the token is returned, because an empty id would make the registered Dataplane look as if
    /// a user had written it.
    pub(crate) fn id(&self) -> String {
        if self.verified.lock().unwrap_or_else(PoisonError::into_inner).is_none() {
            return String::new();
        }
        let id = self.id.get_or_init(|| token_id(&self.text));
        if id.is_empty() { format!("hash-{}", ContentHash::from_content(self.text.as_bytes())) } else { id.clone() }
    }

    /// Makes a transaction fail unless the signing key and the revocation lists are still as in `state`. As a result, the
    /// leader rejects writes on behalf of a revoked token, even if this replica has not seen the revocation yet.
    pub(crate) fn guard(&self, txn: Txn, state: &State) -> Txn {
        let verified = self.verified.lock().unwrap_or_else(PoisonError::into_inner);
        let secrets = verified.iter().flat_map(|verified| &verified.secrets);
        secrets.fold(txn, |txn, (key, _)| txn.require_as_in(state, key.clone()))
    }

    /// Returns why the token would be rejected in `state`, if at all. A token that has expired since it was presented still
    /// counts as valid.
    pub(crate) fn find_error(&self, settings: &ActorSettings, state: &State, mesh: &str) -> Option<TokenError> {
        let is_revoked =
            || KeyRing::dataplane(mesh).has_revoked(&token_id(&self.text), &|key| secret_data(state.get(key)?));
        match self.claims(settings, state, mesh).err()? {
            // Check for revocation separately, because validation stops at a missing key before reading the revocation lists.
            TokenError::Key(_) | TokenError::KeyNotFound(_) if is_revoked() => Some(TokenError::Revoked),
            // Assume that an unreadable signing key was stored by mistake. Such a mistake must not end all streams of a mesh.
            TokenError::Key(_) => None,
            error => Some(error),
        }
    }

    /// The claims of the token as a dataplane token of this mesh; `None` when proxies need no dataplane token.
    ///
    /// # Errors
    /// The token is not valid.
    pub(crate) fn claims(
        &self,
        settings: &ActorSettings,
        state: &State,
        mesh: &str,
    ) -> Result<Option<Arc<DataplaneClaims>>, TokenError> {
        let &Authentication::Token { ref public_keys, use_secrets, in_memory } = self.authentication(settings) else {
            return Ok(None);
        };
        let mut verified = self.verified.lock().unwrap_or_else(PoisonError::into_inner);
        if !verified.as_ref().is_some_and(|verified| verified.holds(state, mesh)) {
            let validator = Validator { ring: KeyRing::dataplane(mesh), public_keys, use_secrets, in_memory };
            let secrets = RefCell::new(Vec::new());
            let secret = |key: &Key| {
                let found = state.get(key);
                secrets.borrow_mut().push((key.clone(), found.cloned()));
                secret_data(found?)
            };
            let claims = Arc::new(validator.validate(&self.text, &secret, self.presented)?);
            *verified = Some(Verified { mesh: mesh.to_owned(), secrets: secrets.into_inner(), claims });
        }
        Ok(verified.as_ref().map(|verified| Arc::clone(&verified.claims)))
    }
}
