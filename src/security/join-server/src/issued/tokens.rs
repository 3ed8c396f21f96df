//! The records of the user, dataplane and zone tokens that the API has issued.
//!
//! A token is valid without its record, as it is with Kuma, and is revoked through Kuma's lists. The record only tells who has
//! issued which token.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api_types::{IssuedTokenState, IssuedTokenSummary, JoinTokenCreator, TokenSubject};
use identity::token::{KeyRing, expiry, key_id, revoked_ids, secret_data, short_hash, token_id};
use jiff::SignedDuration;
use model::kinds::config::Record;
use model::registry::CONFIG;
use model::{Key, Resource, Timestamp};
use serde::{Deserialize, Serialize};
use store::{State, Txn};

const PREFIX: &str = "issued-token-";

/// How long the record of an expired token is kept. A stream that the token has opened lasts up to this long by default.
const EXPIRED_KEPT: SignedDuration = SignedDuration::from_hours(7 * 24);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct IssuedTokenRecord {
    subject: TokenSubject,
    expires: Timestamp,
    creator: JoinTokenCreator,
    key_id: String,
    /// Tells the signing key from a later one with the same ID.
    key_hash: Option<String>,
}

impl IssuedTokenRecord {
    fn record(id: &str) -> Record<Self> {
        Record::named(format!("{PREFIX}{id}"))
    }

    fn find(state: &State, id: &str) -> Option<Self> {
        state.record(&Self::record(id))
    }

    fn read(resource: &Resource) -> Option<Self> {
        is_token_record_key(&resource.key).then_some(resource).and_then(Record::<Self>::parse)
    }
}

/// Whether this is the key of the record of an issued token.
pub fn is_token_record_key(key: &Key) -> bool {
    key.kind == CONFIG && key.name.starts_with(PREFIX)
}

/// The keys that sign the tokens of such a subject.
pub fn select_key_ring(subject: &TokenSubject) -> KeyRing {
    match subject {
        TokenSubject::User { .. } => KeyRing::User,
        TokenSubject::Dataplane { mesh, .. } => KeyRing::dataplane(mesh),
        TokenSubject::Zone { .. } => KeyRing::Zone,
    }
}

/// The key ring of the token with this ID; `None` if the token has no record.
pub fn find_key_ring(state: &State, id: &str) -> Option<KeyRing> {
    IssuedTokenRecord::find(state, id).map(|record| select_key_ring(&record.subject))
}

/// The users who have issued the token with this ID, directly or through further tokens. Empty if the token has no record.
pub(super) fn list_issuers(state: &State, id: &str) -> BTreeSet<String> {
    IssuedTokenRecord::find(state, id).iter().flat_map(|record| record.creator.list_users()).cloned().collect()
}

/// The creator of a new token. `token` is the ID of the user token with which they ask.
///
/// The issuers of that token are copied, because its record may be deleted before the new token expires.
pub fn describe_creator(state: &State, user: &str, address: Option<IpAddr>, token: Option<String>) -> JoinTokenCreator {
    let mut delegated_by = token.as_ref().map(|id| list_issuers(state, id)).unwrap_or_default();
    delegated_by.remove(user);
    JoinTokenCreator { user: user.to_owned(), address, token, delegated_by }
}

/// The key of the record of a token that a key of `state` has signed, and the transaction that stores the record.
///
/// # Errors
/// If the record cannot be encoded.
pub fn record_token(
    state: &State,
    token: &str,
    subject: TokenSubject,
    creator: JoinTokenCreator,
) -> Result<(Key, Txn), serde_json::Error> {
    let key_id = key_id(token);
    let key_hash = hash_signing_key(state, &select_key_ring(&subject).secret(&key_id));
    let expires = expiry(token).unwrap_or(Timestamp::MAX);
    let issued = IssuedTokenRecord { subject, expires, creator, key_id, key_hash };
    let record = IssuedTokenRecord::record(&token_id(token));
    Ok((record.key(), Txn::new().put_record(&record, &issued)?))
}

fn hash_signing_key(state: &State, secret: &Key) -> Option<String> {
    secret_data(state.get(secret)?).map(short_hash)
}

/// Judges many tokens, and decodes each signing key and each list of revoked tokens only once.
struct TokenStates<'a> {
    state: &'a State,
    now: Timestamp,
    key_hashes: BTreeMap<Key, Option<String>>,
    revoked: BTreeMap<KeyRing, BTreeSet<String>>,
}

impl<'a> TokenStates<'a> {
    fn new(state: &'a State, now: Timestamp) -> Self {
        Self { state, now, key_hashes: BTreeMap::new(), revoked: BTreeMap::new() }
    }

    fn judge(&mut self, id: &str, record: &IssuedTokenRecord) -> IssuedTokenState {
        if self.is_revoked(id, record) {
            IssuedTokenState::Revoked
        } else if self.is_key_deleted(record) {
            IssuedTokenState::KeyDeleted
        } else if record.expires <= self.now {
            IssuedTokenState::Expired
        } else {
            IssuedTokenState::Valid
        }
    }

    fn is_revoked(&mut self, id: &str, record: &IssuedTokenRecord) -> bool {
        let read_lists = |ring: &KeyRing| {
            let lists = ring.revocations().into_iter().filter_map(|key| secret_data(self.state.get(&key)?));
            lists
                .flat_map(|list| Vec::from_iter(revoked_ids(&text_files::decode_lossy(&list)).map(str::to_owned)))
                .collect()
        };
        self.revoked.entry(select_key_ring(&record.subject)).or_insert_with_key(read_lists).contains(id)
    }

    fn is_key_deleted(&mut self, record: &IssuedTokenRecord) -> bool {
        let secret = select_key_ring(&record.subject).secret(&record.key_id);
        *self.key_hashes.entry(secret).or_insert_with_key(|key| hash_signing_key(self.state, key)) != record.key_hash
    }
}

/// The recorded tokens, the oldest first.
pub fn list_tokens(state: &State, now: Timestamp) -> Vec<IssuedTokenSummary> {
    let mut states = TokenStates::new(state, now);
    let mut tokens = Vec::from_iter(state.list_kind(CONFIG).filter_map(|stored| {
        let id = stored.key.name.strip_prefix(PREFIX)?;
        let record = IssuedTokenRecord::read(stored)?;
        Some(IssuedTokenSummary {
            id: id.to_owned(),
            state: states.judge(id, &record),
            subject: record.subject,
            created: stored.meta.creation_time,
            expires: record.expires,
            creator: record.creator,
        })
    }));
    tokens.sort_by_key(|token| token.created);
    tokens
}

/// The recorded tokens that a user may hold: those in their name, and those that they have issued, also through further tokens.
pub fn list_tokens_of_user(state: &State, user: &str, now: Timestamp) -> Vec<IssuedTokenSummary> {
    let mut tokens = list_tokens(state, now);
    tokens.retain(|token| {
        matches!(&token.subject, TokenSubject::User { name, .. } if name == user)
            || token.creator.list_users().any(|issuer| issuer == user)
    });
    tokens
}

/// The records of the tokens that have expired long ago or lost their signing key, each with its deletion.
pub(crate) fn list_obsolete(state: &State, now: Timestamp) -> Vec<(Key, Txn)> {
    let mut states = TokenStates::new(state, now);
    let obsolete = state.list_kind(CONFIG).filter(|stored| {
        IssuedTokenRecord::read(stored)
            .is_some_and(|record| now.duration_since(record.expires) > EXPIRED_KEPT || states.is_key_deleted(&record))
    });
    obsolete.map(|stored| (stored.key.clone(), Txn::new().delete(stored.key.clone()))).collect()
}
