//! The position up to which a control plane has received the changes of the other control plane. The position is committed
//! together with the received resources, in a Config resource that is never synchronized.

use model::kinds::config::{Record, TextFormat};
use model::registry::{CONFIG, ZONE};
use model::{Key, Labels};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::{CommitError, Event, GuardFailure, KindFilter, Put, Revision, State, StatusChange, Store, Txn};
use uuid::Uuid;
use wire::zone_link as proto;

use super::refused_resource::RefusedResource;

/// The identifier of a store.
const STORE_ID: Record<String, TextFormat> = Record::fixed("zone-link-store-id");
/// The maximum length of a store identifier in bytes. Longer ones are truncated.
const STORE_ID_LEN_MAX: usize = 256;
/// The version of the rules that decide which resources are sent. The version is part of the store identifier, so an upgrade
/// that changes the rules invalidates the receiver's position. The receiver then gets a full sync, and deletes the copies that
/// it is no longer allowed to have.
const RULES: u32 = 4;

/// A position in the change feed of another control plane's store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The identifier of the sender's store.
    pub store: String,
    /// The latest revision of the sender's store that was received completely.
    pub revision: u64,
    /// The [`store::Fingerprint`] of `revision`. Without a fingerprint, the sender cannot detect that its store was rolled back,
    /// so it does not resume from this position.
    pub fingerprint: Option<u64>,
}

/// The stored state of the exchange with another control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ExchangeState {
    /// The position up to which the other control plane's changes were received.
    pub(super) position: Option<Position>,
    pub(super) refused: Vec<RefusedResource>,
    /// If the sender is a zone: the client that most recently connected under the zone's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) caller: Option<Caller>,
    /// In a zone: the cluster ID of a global control plane whose changes are refused until an administrator confirms it.
    #[serde(rename = "otherGlobal", skip_serializing_if = "Option::is_none")]
    pub(super) other_global: Option<String>,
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

    /// Waits until the zone's stored `Caller` is cleared. The `Caller` is cleared when a client sends the zone's resources over
    /// KDS.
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

    /// Whether a `Caller` is stored for the zone. Only link connections send a store identifier; KDS connections do not.
    pub(crate) fn is_known(state: &State, zone: &str) -> bool {
        ExchangeState::read(state, Some(zone)).caller.is_some()
    }

    /// Whether the zone's most recent connection sent the store identifier `store`.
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

    /// The key of the Config that stores the position in the change feed of `zone`. If `zone` is `None`, the key is for the
    /// position in the feed of the global control plane.
    pub fn key(zone: Option<&str>) -> Key {
        ExchangeState::record(zone).key()
    }

    /// Whether a sender can resume from this position. The history of `state` must still contain the position's revision, with
    /// the same fingerprint.
    pub(super) fn leads_to(&self, state: &State) -> bool {
        state.fingerprint_at(Revision(self.revision)).is_some_and(|own| self.fingerprint == Some(own.0))
    }

    /// Whether `key` names a Config that stores a position.
    pub fn is_key(key: &Key) -> bool {
        key.kind == CONFIG && key.name.starts_with(Self::KEY_PREFIX)
    }
}

/// Returns the global control plane's resources that a zone has rejected. `state` is the state of the zone's store.
pub fn refused_by_zone(state: &State) -> Vec<RefusedResource> {
    ExchangeState::read(state, None).refused
}

impl ExchangeState {
    fn record(zone: Option<&str>) -> Record<Self> {
        let sender = zone.map_or_else(|| "global".to_owned(), |zone| format!("zone-{zone}"));
        Record::named(format!("{}{sender}", Position::KEY_PREFIX))
    }

    /// Reads the stored exchange state. A missing or invalid record counts as empty, which causes a full sync.
    pub(super) fn read(state: &State, zone: Option<&str>) -> Self {
        state.record(&Self::record(zone)).unwrap_or_default()
    }

    /// Builds the write that stores this state. If the sender is a zone, the record is owned by the Zone resource, and is
    /// deleted together with that resource.
    pub(super) fn put(&self, zone: Option<&str>) -> Result<Put, serde_json::Error> {
        let record = Self::record(zone);
        Ok(Put {
            key: record.key(),
            labels: Labels::new(),
            spec: record.encode(self)?,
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

/// Whether two identifiers name the same store. Ignores the suffixes that encode the `RULES` version and the sender's settings.
pub(crate) fn is_same_store(one: &str, other: &str) -> bool {
    one.split(' ').next() == other.split(' ').next()
}

/// Returns the identifier of a store, and creates one if there is none. A store that was lost and recreated gets a new one.
///
/// # Errors
/// If a new identifier cannot be stored.
pub async fn store_id(store: &dyn Store) -> Result<String, PositionError> {
    loop {
        if let Some(id) = store.snapshot().record(&STORE_ID) {
            return Ok(format!("{id} {RULES}"));
        }
        let txn = Txn::new().require_absent(STORE_ID.key()).put_record(&STORE_ID, &Uuid::new_v4().to_string())?;
        match store.commit(txn).await {
            // If another writer created the identifier first, that write has been applied locally by now, and the next iteration
            // reads the identifier.
            Ok(_) | Err(CommitError::Guard(GuardFailure::Exists(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
