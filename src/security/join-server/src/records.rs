//! The records of join tokens and members. They are Configs, so the API does not serve them and zones do not get them.

use std::sync::Arc;
use std::time::Duration;

use api_types::JoinTokenCreator;
use identity::token::{JoinGrant, JoinedMember, PlatformRequirement};
use jiff::SignedDuration;
use join_client::JoinRefusal;
use model::kinds::config::{Record, record_text};
use model::kinds::dataplane::{Dataplane, Presence, Registration, registering_token};
use model::registry::{CONFIG, DATAPLANE};
use model::{Key, Resource, Spec, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::{ExpiredRecords, State, Store, Txn};

use crate::issued;
use crate::ledger::MemberLedger;

const PREFIX: &str = "join-token-";
/// Starts the name of a [`PlatformRecord`].
pub(crate) const PLATFORM_PREFIX: &str = "join-platform-";

/// How often the leader deletes expired records.
const DELETE_INTERVAL: Duration = Duration::from_hours(1);
/// How long the record of an expired member is kept. Its open stream lasts up to this long by default.
const MEMBER_KEPT: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The record of a join token. Its name contains the hash of the token, which covers the grant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct JoinTokenRecord {
    pub(crate) uses: u32,
    pub(crate) used: u32,
    pub(crate) expires: Timestamp,
    /// See [`JoinedMember`].
    pub(crate) lifetime_s: u32,
    pub(crate) follows_replicas: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) platform: Option<PlatformRequirement>,
    /// This and the following fields are only for lists. Release 0.1.0 did not record them.
    pub(crate) grant: Option<JoinGrant>,
    pub(crate) pins: Option<Vec<String>>,
    pub(crate) creator: Option<JoinTokenCreator>,
}

impl JoinTokenRecord {
    pub(crate) fn record(id: &str) -> Record<Self> {
        Record::named(format!("{PREFIX}{id}"))
    }

    pub(crate) fn find(state: &State, id: &str) -> Option<Self> {
        state.record(&Self::record(id))
    }

    /// All records, each with the id of its token and its creation time.
    pub(crate) fn list(state: &State) -> impl Iterator<Item = (&str, Timestamp, Self)> {
        state.list_kind(CONFIG).filter_map(|stored| {
            Some((stored.key.name.strip_prefix(PREFIX)?, stored.meta.creation_time, Self::read(stored)?))
        })
    }

    fn read(resource: &Resource) -> Option<Self> {
        resource.key.name.starts_with(PREFIX).then_some(resource).and_then(Record::<Self>::parse)
    }
}

/// The record of a platform's token that was used, or of a machine that a join token no longer admits. Its name says which.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlatformRecord {
    /// From this time on, nobody could join with that token anyway.
    pub(crate) expires: Timestamp,
}

impl PlatformRecord {
    fn read(resource: &Resource) -> Option<Self> {
        resource.key.name.starts_with(PLATFORM_PREFIX).then_some(resource).and_then(Record::<Self>::parse)
    }
}

/// Whether it is the key of the ledger, or of a record of this module.
pub fn belongs_to_joining(key: &Key) -> bool {
    let has_prefix = [PREFIX, PLATFORM_PREFIX].iter().any(|prefix| key.name.starts_with(prefix));
    key.kind == CONFIG && (JoinedMember::is_key(key) || has_prefix || *key == MemberLedger::RECORD.key())
}

/// Whether it is the key of the record without which a join token is invalid.
pub fn is_join_token_key(key: &Key) -> bool {
    key.kind == CONFIG && key.name.starts_with(PREFIX)
}

/// All machines and zones that have joined and were not revoked, including those whose tokens have expired.
pub fn members(state: &State) -> impl Iterator<Item = JoinedMember> {
    state.list_kind(CONFIG).filter_map(|record| JoinedMember::read(record))
}

/// The same, with the times at which they joined.
pub(crate) fn members_with_join_times(state: &State) -> impl Iterator<Item = (Timestamp, JoinedMember)> {
    state.list_kind(CONFIG).filter_map(|record| {
        JoinedMember::read(record).map(|member| (member.joined.unwrap_or(record.meta.creation_time), member))
    })
}

/// The members whose records were written in or after the second of `time`. The others are not parsed.
pub(crate) fn members_written_since(state: &State, time: Timestamp) -> impl Iterator<Item = JoinedMember> {
    let recent = state.list_kind(CONFIG).filter(move |it| it.meta.modification_time.as_second() >= time.as_second());
    recent.filter_map(|record| JoinedMember::read(record))
}

/// The members that are zone ingresses.
pub fn ingress_members(state: &State) -> impl Iterator<Item = JoinedMember> {
    find_members(state, r#""zoneIngress":"#)
}

/// The members that are instances of gateways.
pub fn gateway_members(state: &State) -> impl Iterator<Item = JoinedMember> {
    find_members(state, r#""gateway":"#)
}

/// Parses only the records that name the grant, so it is cheap with many machines.
fn find_members(state: &State, grant: &'static str) -> impl Iterator<Item = JoinedMember> {
    let candidates = state.list_kind(CONFIG).filter(move |record| {
        JoinedMember::is_key(&record.key) && record_text(record).is_some_and(|text| text.contains(grant))
    });
    candidates.filter_map(|record| JoinedMember::read(record))
}

/// The member with this name. `mesh` is empty for a zone.
pub(crate) fn member(state: &State, mesh: &str, name: &str) -> Option<JoinedMember> {
    state.record(&JoinedMember::record(mesh, name))
}

/// Adds the write of a record, which must not have changed since `state`.
pub(crate) fn put<T: Serialize + DeserializeOwned>(
    txn: Txn,
    state: &State,
    record: &Record<T>,
    value: &T,
) -> Result<Txn, JoinRefusal> {
    txn.require_as_in(state, record.key()).put_record(record, value).map_err(unavailable)
}

pub(crate) fn unavailable(error: impl std::fmt::Display) -> JoinRefusal {
    JoinRefusal::Unavailable(error.to_string())
}

/// Whether a member has registered this Dataplane, and no user has written it since.
fn is_registered_by(dataplane: &Resource, member: &JoinedMember) -> bool {
    registering_token(dataplane) == Some(&member.token_id)
}

/// Makes room for the Dataplane of a new member: deletes the one that the `previous` member with its name has registered.
pub(crate) fn free_dataplane(
    txn: Txn,
    state: &State,
    mesh: &str,
    name: &str,
    previous: Option<&JoinedMember>,
) -> Result<Txn, JoinRefusal> {
    let key = Key::new(DATAPLANE, mesh, name);
    match state.get(&key) {
        None => Ok(txn.require_absent(key)),
        Some(stored) if previous.is_some_and(|previous| is_registered_by(stored, previous)) => Ok(txn.delete(key)),
        // A token with its name would be granted all of its labels.
        Some(_) => Err(JoinRefusal::DataplaneExists { mesh: mesh.to_owned(), name: name.to_owned() }),
    }
}

/// The Dataplane that a member has registered, if it is drained.
pub(crate) fn find_drained<'a>(state: &'a State, member: &JoinedMember) -> Option<&'a Arc<Resource>> {
    let stored = state.get(&Key::new(DATAPLANE, member.grant.mesh(), &member.name))?;
    (is_registered_by(stored, member) && stored.spec::<Dataplane>()?.drain().is_some()).then_some(stored)
}

/// Registers a Dataplane to a new member, whose proxy has yet to start.
pub(crate) fn hand_over(txn: Txn, dataplane: &Resource, member: &JoinedMember) -> Result<Txn, JoinRefusal> {
    let token_id = member.token_id.clone();
    let status = Registration { token_id, agent_id: String::new(), ..Presence::Pending.in_status_of(dataplane) };
    let status = Spec::from_typed(status).map_err(unavailable)?;
    Ok(txn.require_version(dataplane.key.clone(), dataplane.meta.version).put_status(dataplane.key.clone(), status))
}

/// Revokes a member, and deletes the Dataplane that it has registered.
pub(crate) fn removal(state: &State, member: &JoinedMember) -> Txn {
    let mesh = member.grant.mesh();
    let name = &member.name;
    let record = JoinedMember::key(mesh, name);
    let dataplane = Key::new(DATAPLANE, mesh, name);
    // No guard on a version that the member can change: it could keep its revocation from being committed.
    let txn = Txn::new().require_present(record.clone()).delete(record);
    match state.get(&dataplane) {
        _ if member.grant.zone().is_some() => txn,
        Some(stored) if !is_registered_by(stored, member) => txn.require_as_in(state, dataplane),
        Some(_) => txn.delete(dataplane),
        None => txn.require_absent(dataplane),
    }
}

/// Deletes the records of expired tokens and members once an hour. Run it on the leader. It never returns.
pub async fn delete_expired(store: &dyn Store) {
    let mut records = ExpiredRecords::default();
    loop {
        // Not at the start: after a restore, members first show that they have newer tokens than their records say.
        tokio::time::sleep(DELETE_INTERVAL).await;
        let state = store.snapshot();
        for txn in records.confirm(&state, expired(&state, clock::now())) {
            if let Err(error) = store.commit(txn).await {
                tracing::warn!(%error, "could not delete expired records of tokens and members, will try again");
                break;
            }
        }
    }
}

pub(crate) fn expired(state: &State, now: Timestamp) -> Vec<(Key, Txn)> {
    let deletion = |record: &Arc<Resource>| {
        let txn = match JoinedMember::read(record) {
            Some(member) => (now.duration_since(member.expires) > MEMBER_KEPT).then(|| removal(state, &member))?,
            None => {
                let of_join_token = JoinTokenRecord::read(record).map(|token| token.expires);
                let expires = of_join_token.or_else(|| Some(PlatformRecord::read(record)?.expires))?;
                (expires <= now).then(|| Txn::new().delete(record.key.clone()))?
            }
        };
        Some((record.key.clone(), txn.require_as_in(state, record.key.clone())))
    };
    state.list_kind(CONFIG).filter_map(deletion).chain(issued::list_obsolete(state, now)).collect()
}
