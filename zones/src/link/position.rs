//! How far a control plane has received the store of the other one. It is stored with the resources, as a `Config`
//! that never leaves its control plane.

use model::kinds::config::Config;
use model::registry::{CONFIG, ZONE};
use model::{Key, Labels, Spec};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::{CommitError, Event, GuardFailure, KindFilter, Put, Revision, State, StatusChange, Store, Txn};
use uuid::Uuid;
use wire::zone_link as proto;

use super::refused_resource::RefusedResource;

/// The `Config` with the identifier of a store.
const STORE_ID: &str = "zone-link-store-id";
/// No identifier is longer, in bytes.
const STORE_ID_LEN_MAX: usize = 256;
/// The version of the rules that say what is sent. It is a part of the identifier: after a release that changed the rules,
/// the other side gets everything again, and with that loses what it must not have any more.
const RULES: u32 = 4;

/// A place in the feed of another store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Identifier of that store.
    pub store: String,
    /// Its last revision that was received completely.
    pub revision: u64,
    /// The [`store::Fingerprint`] of that revision. Without it, the position may be of any history.
    pub fingerprint: Option<u64>,
}

/// What is kept of the exchange with another control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ExchangeState {
    /// How far its store was received.
    pub(super) position: Option<Position>,
    pub(super) refused: Vec<RefusedResource>,
    /// Who was connected last as this zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) caller: Option<Caller>,
}

/// Who sends the resources of a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caller {
    /// The identifier of its store. Only the replicas of the zone know it.
    store: String,
    /// A hash of its token.
    token: String,
}

impl Caller {
    pub(crate) fn new(store: &str, token: Option<&str>) -> Self {
        let token = Sha256::digest(token.unwrap_or_default()).iter().map(|byte| format!("{byte:02x}")).collect();
        Self { store: store[..store.floor_char_boundary(STORE_ID_LEN_MAX)].to_owned(), token }
    }

    /// Waits until somebody sends the resources of a zone by Kuma's protocol.
    pub(crate) async fn until_none(store: &dyn Store, zone: &str) {
        let key = Position::key(Some(zone));
        let mut events = store.watch(None, KindFilter::Only(vec![CONFIG]));
        while let Some(event) = events.next().await {
            if matches!(&event, Event::Batch(batch) if batch.changes.iter().all(|change| change.key != key)) {
                continue;
            }
            let state = store.snapshot();
            if state.get(&key).is_some() && ExchangeState::read(&state, Some(zone)).caller.is_none() {
                return;
            }
        }
        // The store has stopped, and with it everything else.
        std::future::pending().await
    }

    /// Whether the zone that was connected last has named its store.
    pub(crate) fn is_known(state: &State, zone: &str) -> bool {
        ExchangeState::read(state, Some(zone)).caller.is_some()
    }

    /// Whether the zone that was connected last has this store.
    pub(crate) fn was_last(state: &State, zone: &str, store: &str) -> bool {
        let ExchangeState { position, caller, .. } = ExchangeState::read(state, Some(zone));
        let last = caller.map(|caller| caller.store).or(position.map(|position| position.store));
        last.is_some_and(|last| is_same_store(&last, store))
    }
}

/// Why the identifier of the store is not known.
#[derive(Debug, thiserror::Error)]
pub enum PositionError {
    /// It could not be written.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// It could not be encoded.
    #[error(transparent)]
    Encoding(#[from] serde_json::Error),
}

impl Position {
    const KEY_PREFIX: &str = "zone-link-";

    /// The key under which the position in the store of a zone is kept; `None` for that of the global control
    /// plane.
    pub fn key(zone: Option<&str>) -> Key {
        let sender = zone.map_or_else(|| "global".to_owned(), |zone| format!("zone-{zone}"));
        Key::global(CONFIG, &format!("{}{sender}", Self::KEY_PREFIX))
    }

    /// Whether the changes that `state` keeps lead from this position to it.
    pub(super) fn leads_to(&self, state: &State) -> bool {
        state.fingerprint_at(Revision(self.revision)).is_some_and(|own| self.fingerprint == Some(own.0))
    }

    /// Whether a position is kept under this key.
    pub fn is_key(key: &Key) -> bool {
        key.kind == CONFIG && key.name.starts_with(Self::KEY_PREFIX)
    }
}

/// The resources of the global control plane that the zone with this state refused.
pub fn refused_by_zone(state: &State) -> Vec<RefusedResource> {
    ExchangeState::read(state, None).refused
}

impl ExchangeState {
    /// Reads it. What cannot be read counts as nothing: everything is sent again.
    pub(super) fn read(state: &State, zone: Option<&str>) -> Self {
        let config = state.get(&Position::key(zone)).and_then(|config| config.spec::<Config>());
        config.and_then(|config| serde_json::from_str(&config.config).ok()).unwrap_or_default()
    }

    /// The write that keeps it. That of a zone goes with its Zone.
    pub(super) fn put(&self, zone: Option<&str>) -> Result<Put, serde_json::Error> {
        Ok(Put {
            key: Position::key(zone),
            labels: Labels::new(),
            spec: Spec::from_typed(Config { config: serde_json::to_string(self)? })?,
            status: StatusChange::Keep,
            owner: zone.map(|zone| Key::global(ZONE, zone)),
            times: None,
        })
    }
}

impl From<proto::Position> for Position {
    fn from(mut position: proto::Position) -> Self {
        position.store.truncate(position.store.floor_char_boundary(STORE_ID_LEN_MAX));
        Self { store: position.store, revision: position.revision, fingerprint: position.fingerprint }
    }
}

impl From<Position> for proto::Position {
    fn from(position: Position) -> Self {
        Self { store: position.store, revision: position.revision, fingerprint: position.fingerprint }
    }
}

/// Whether two identifiers are those of one store, as different processes or releases call it.
pub(crate) fn is_same_store(one: &str, other: &str) -> bool {
    one.split(' ').next() == other.split(' ').next()
}

/// The identifier of a store, made when it has none. A store that was lost and made anew has another one.
///
/// # Errors
/// When it cannot be written.
pub async fn store_id(store: &dyn Store) -> Result<String, PositionError> {
    let key = Key::global(CONFIG, STORE_ID);
    loop {
        if let Some(config) = store.snapshot().get(&key).and_then(|config| config.spec::<Config>()) {
            return Ok(format!("{} {RULES}", config.config));
        }
        let spec = Spec::from_typed(Config { config: Uuid::new_v4().to_string() })?;
        let txn = Txn::new().require_absent(key.clone()).put(key.clone(), Labels::new(), spec);
        match store.commit(txn).await {
            // Somebody else was faster, and it is applied here by now.
            Ok(_) | Err(CommitError::Guard(GuardFailure::Exists(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
