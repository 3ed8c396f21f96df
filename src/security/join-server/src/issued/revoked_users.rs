//! The users whom the API refuses.
//!
//! A user is refused by name until an administrator reinstates them. Refusing only the credentials from before the revocation would
//! not end a sign-in, because its refresh token gets new ID tokens from the provider.

use api_types::RevokedUser;
use identity::token::short_hash;
use model::Key;
use model::kinds::config::{REVOKED_USER_TAG, Record, RecordFormat};
use model::registry::CONFIG;
use store::{State, Txn};

use super::tokens::list_issuers;

const PREFIX: &str = "revoked-user-";

/// Why a valid credential is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RevokedUserError {
    /// The credential has the name of a revoked user.
    #[error("the user {0:?} is revoked; an administrator can undo that with `kumactl revoke user --undo`")]
    User(String),
    /// A revoked user has issued the token.
    #[error("the token was issued by the revoked user {0:?}; ask an administrator for a new one")]
    Issuer(String),
}

/// The format of JSON that follows [`REVOKED_USER_TAG`].
struct TaggedJson;

impl RecordFormat<RevokedUser> for TaggedJson {
    fn encode(user: &RevokedUser) -> serde_json::Result<String> {
        Ok(format!("{REVOKED_USER_TAG}{}", serde_json::to_string(user)?))
    }

    fn decode(text: &str) -> serde_json::Result<RevokedUser> {
        let json = text.strip_prefix(REVOKED_USER_TAG);
        json.map_or_else(|| Err(serde::de::Error::custom("the tag is missing")), serde_json::from_str)
    }
}

/// A user is locked out while this record exists, even if it is unreadable.
fn user_record(user: &str) -> Record<RevokedUser, TaggedJson> {
    Record::named(format!("{PREFIX}{}", short_hash(user)))
}

/// Whether this is the key of the record of a revoked user.
pub fn is_revoked_user_key(key: &Key) -> bool {
    key.kind == CONFIG && key.name.starts_with(PREFIX)
}

/// Checks a user, and the issuers of their user token if `token` has its ID. Returns the keys that must stay absent.
///
/// The issuers count, so that one write stops all their tokens. Otherwise these could issue new tokens faster than they are revoked.
///
/// # Errors
/// If one of these users is revoked.
pub fn check_user(state: &State, user: &str, token: Option<&str>) -> Result<Vec<Key>, RevokedUserError> {
    let require_absent = |name: &str, refuse: fn(String) -> RevokedUserError| {
        Some(user_record(name).key()).filter(|key| state.get(key).is_none()).ok_or_else(|| refuse(name.to_owned()))
    };
    let issuers = token.map(|id| list_issuers(state, id)).unwrap_or_default();
    let of_issuers = issuers.iter().map(|issuer| require_absent(issuer, RevokedUserError::Issuer));
    std::iter::once(require_absent(user, RevokedUserError::User)).chain(of_issuers).collect()
}

/// The transaction after which [`check_user`] refuses a user. It is empty if they are already revoked.
///
/// # Errors
/// If the record cannot be encoded.
pub fn plan_lockout(state: &State, user: &RevokedUser) -> Result<Txn, serde_json::Error> {
    let record = user_record(&user.name);
    if state.get(&record.key()).is_some() {
        return Ok(Txn::new());
    }
    Txn::new().put_record(&record, user)
}

/// The transaction that lets a user in again; `None` if they are not revoked. Their revoked tokens stay in Kuma's lists.
pub fn plan_reinstatement(state: &State, user: &str) -> Option<Txn> {
    state.get(&user_record(user).key()).map(|record| Txn::new().delete(record.key.clone()))
}

/// The revoked users, the oldest first.
pub fn list_revoked_users(state: &State) -> Vec<RevokedUser> {
    let records = state.list_kind(CONFIG).filter(|record| is_revoked_user_key(&record.key));
    let mut users = Vec::from_iter(records.filter_map(|record| Record::<RevokedUser, TaggedJson>::parse(record)));
    users.sort_by_key(|user| user.time);
    users
}
