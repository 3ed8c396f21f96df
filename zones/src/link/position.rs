//! The position up to which a control plane has received the changes of the other one. It is stored together with the
//! resources, in a Config that never leaves its control plane.

use model::kinds::config::Config;
use model::registry::{CONFIG, ZONE};
use model::{Key, Labels, Spec};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::{CommitError, Event, GuardFailure, KindFilter, Put, Revision, State, StatusChange, Store, Txn};
use uuid::Uuid;
use wire::zone_link as proto;

use super::refused_resource::RefusedResource;

/// The name of the Config that holds the identifier of a store.
const STORE_ID: &str = "zone-link-store-id";
/// The maximum length of a store identifier in bytes. Longer ones are truncated.
const STORE_ID_LEN_MAX: usize = 256;
/// The version of the rules that decide which resources are sent. It is part of the store identifier. So after an upgrade that
/// changes the rules, the other side gets a full sync, and deletes the copies that it may no longer have.
const RULES: u32 = 4;

/// A position in the change feed of another control plane's store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Identifier of that store.
    pub store: String,
    /// The latest revision of that store that was received completely.
    pub revision: u64,
    /// The [`store::Fingerprint`] of that revision. Without it, the position may be of any history.
    pub fingerprint: Option<u64>,
}

/// The stored state of the exchange with another control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ExchangeState {
    /// The position up to which the other control plane's changes were received.
    pub(super) position: Option<Position>,
    pub(super) refused: Vec<RefusedResource>,
    /// The client that most recently connected as this zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) caller: Option<Caller>,
}

/// Identifies the client that sends the resources of a zone over the link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caller {
    /// The identifier of the zone's store. Only the replicas of the zone know it.
    store: String,
    /// The SHA-256 hash of the zone's token, in hex.
    token: String,
}

impl Caller {
    pub(crate) fn new(store: &str, token: Option<&str>) -> Self {
        let token = Sha256::digest(token.unwrap_or_default()).iter().map(|byte| format!("{byte:02x}")).collect();
        Self { store: store[..store.floor_char_boundary(STORE_ID_LEN_MAX)].to_owned(), token }
    }

    /// Waits until the zone's stored caller is cleared, which happens when a client sends the zone's resources by KDS.
    pub(crate) async fn until_cleared(store: &dyn Store, zone: &str) {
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
        // The store has stopped, so the control plane is shutting down.
        std::future::pending().await
    }

    /// Whether the zone's most recent connection identified its store, which only the link does.
    pub(crate) fn is_known(state: &State, zone: &str) -> bool {
        ExchangeState::read(state, Some(zone)).caller.is_some()
    }

    /// Whether the zone's most recent connection came from this store.
    pub(crate) fn was_last(state: &State, zone: &str, store: &str) -> bool {
        let ExchangeState { position, caller, .. } = ExchangeState::read(state, Some(zone));
        let last = caller.map(|caller| caller.store).or(position.map(|position| position.store));
        last.is_some_and(|last| is_same_store(&last, store))
    }
}

/// Why the identifier of the store could not be created.
#[derive(Debug, thiserror::Error)]
pub enum PositionError {
    /// The store did not commit the identifier.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// The identifier could not be encoded.
    #[error(transparent)]
    Encoding(#[from] serde_json::Error),
}

impl Position {
    const KEY_PREFIX: &str = "zone-link-";

    /// The key of the Config that stores the position in a zone's feed, or with `None` in the feed of the global control plane.
    pub fn key(zone: Option<&str>) -> Key {
        let sender = zone.map_or_else(|| "global".to_owned(), |zone| format!("zone-{zone}"));
        Key::global(CONFIG, &format!("{}{sender}", Self::KEY_PREFIX))
    }

    /// Whether this position is in the history that `state` still keeps, so that a sender can resume from it.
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
    /// Reads the stored state. A missing or invalid one counts as empty, which causes a full sync.
    pub(super) fn read(state: &State, zone: Option<&str>) -> Self {
        let config = state.get(&Position::key(zone)).and_then(|config| config.spec::<Config>());
        config.and_then(|config| serde_json::from_str(&config.config).ok()).unwrap_or_default()
    }

    /// Builds the write that stores this state. The state for a zone is owned by its Zone, and is deleted with it.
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

/// Whether two identifiers name the same store. The suffixes for the version of the rules and for settings are ignored.
pub(crate) fn is_same_store(one: &str, other: &str) -> bool {
    one.split(' ').next() == other.split(' ').next()
}

/// Returns the identifier of a store, and creates one if there is none. A store that was lost and recreated gets a new one.
///
/// # Errors
/// If a new identifier cannot be stored.
pub async fn store_id(store: &dyn Store) -> Result<String, PositionError> {
    let key = Key::global(CONFIG, STORE_ID);
    loop {
        if let Some(config) = store.snapshot().get(&key).and_then(|config| config.spec::<Config>()) {
            return Ok(format!("{} {RULES}", config.config));
        }
        let spec = Spec::from_typed(Config { config: Uuid::new_v4().to_string() })?;
        let txn = Txn::new().require_absent(key.clone()).put(key.clone(), Labels::new(), spec);
        match store.commit(txn).await {
            // If another writer was faster, its identifier has been applied here by now, and the next iteration reads it.
            Ok(_) | Err(CommitError::Guard(GuardFailure::Exists(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
