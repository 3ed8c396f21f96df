//! Keeps a global control plane with another cluster ID from changing a zone.
//!
//! A full sync deletes what the sender does not have, and overwrites the rest. So a global control plane that was set up anew would
//! take the identities and permissions of its zones with it. The cluster ID arrives as a Config, on the link and over KDS. The inbox
//! commits nothing before it has seen that Config, and discards all changes if the ID is not the stored one. An administrator
//! confirms the sender by storing its ID, and the zone then connects again for a full sync.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::config::CLUSTER_ID_RECORD;
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::registry::CONFIG;
use model::{Key, Labels};
use store::{KindFilter, Snapshot, State, Store, Txn};

use super::message;
use super::position::ExchangeState;
use super::refused_resource::RefusedResource;
use super::sender::Sender;
use crate::flow::ResourceCopy;

/// Stands for the cluster ID of a global control plane that sends none.
const NO_ID: &str = "none";

/// What an inbox knows of the cluster ID of its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SenderCheck {
    /// The sender is a zone.
    Unnecessary,
    /// The ID has not arrived yet.
    Pending,
    /// The sender may change the store.
    Passed,
    /// The sender has this other ID.
    Failed(String),
}

/// What an inbox does with its pending changes.
pub(super) enum Verdict {
    Commit,
    /// It keeps them until the cluster ID has arrived.
    Wait,
    /// It discards them, and stores this state instead. Both control planes report the refusal in it.
    Discard(ExchangeState),
    /// It has discarded earlier changes, so it needs a full sync.
    Reconnect,
}

/// The changes that an inbox is about to commit.
pub(super) struct PendingChanges<'a> {
    /// `None` is a deletion.
    pub(super) changes: &'a BTreeMap<Key, Option<ResourceCopy>>,
    /// In a full sync: the stored copies that it has not included.
    pub(super) not_sent: Option<&'a BTreeSet<Key>>,
    /// Whether the changes end a transaction or a full sync.
    pub(super) is_complete: bool,
}

impl SenderCheck {
    pub(super) fn new(sender: &Sender, state: &State) -> Self {
        match (sender, state.record(&CLUSTER_ID_RECORD)) {
            (Sender::Zone { .. }, _) => Self::Unnecessary,
            (Sender::Global { .. }, Some(_)) => Self::Pending,
            (Sender::Global { .. }, None) => Self::Passed,
        }
    }

    /// Learns the ID from the changes, and decides about them.
    pub(super) fn decide(&mut self, state: &State, pending: &PendingChanges<'_>) -> Verdict {
        let sent = match (&*self, self.find_sent_id(pending)) {
            (Self::Unnecessary, _) => return Verdict::Commit,
            (Self::Pending, None) if !pending.is_complete => return Verdict::Wait,
            // Without a full sync, the sender has resumed at the stored position, so it is the same one.
            (Self::Pending | Self::Passed, None) => {
                *self = Self::Passed;
                return Verdict::Commit;
            }
            (Self::Failed(earlier), None) => earlier.clone(),
            (_, Some(sent)) => sent,
        };
        match find_previous(state, &sent) {
            Some(previous) => {
                let refused = vec![build_refusal(&previous, &sent)];
                *self = Self::Failed(sent.clone());
                Verdict::Discard(ExchangeState { refused, other_global: Some(sent), ..ExchangeState::default() })
            }
            None if matches!(self, Self::Failed(_)) => Verdict::Reconnect,
            None => {
                *self = Self::Passed;
                Verdict::Commit
            }
        }
    }

    /// The cluster ID that the changes would give the zone; `None` if they say nothing about it.
    fn find_sent_id(&self, pending: &PendingChanges<'_>) -> Option<String> {
        let key = CLUSTER_ID_RECORD.key();
        let Some(change) = pending.changes.get(&key) else {
            let is_left_out = pending.not_sent.is_some_and(|keys| *self == Self::Pending || keys.contains(&key));
            return (pending.is_complete && is_left_out).then(|| NO_ID.to_owned());
        };
        let id = change.as_ref().and_then(|copy| CLUSTER_ID_RECORD.decode(&copy.spec)).filter(|id| !id.is_empty());
        Some(id.unwrap_or_else(|| NO_ID.to_owned()))
    }
}

fn build_refusal(previous: &str, sent: &str) -> RefusedResource {
    let reason = format!(
        "the global control plane has another cluster ID than the one from which the zone has its resources \
         ({previous}), so the zone keeps them and takes no changes. Copy what you need with \
         `kumactl export --profile from-global`. Then run `kumactl confirm-global {sent}` in the zone, which deletes \
         what the global control plane does not have"
    );
    RefusedResource::new(&message::id(&CLUSTER_ID_RECORD.key()), &reason)
}

/// Why a global control plane was not confirmed.
#[derive(Debug, thiserror::Error)]
pub enum ConfirmGlobalError {
    #[error("no global control plane waits for a confirmation here: run this in the zone that `kumactl check` names")]
    NoneWaits,
    #[error("the global control plane that waits for a confirmation has the cluster ID {0}")]
    OtherId(String),
    #[error(transparent)]
    Encoding(#[from] serde_json::Error),
}

/// The write that lets the global control plane with this ID change the zone. It is empty if that one already may.
///
/// # Errors
/// Unless the zone has refused a global control plane with this ID.
pub fn confirm_global(state: &State, cluster_id: &str) -> Result<Txn, ConfirmGlobalError> {
    let waiting = ExchangeState::read(state, None).other_global;
    if state.record(&CLUSTER_ID_RECORD).as_deref() == Some(cluster_id)
        && waiting.as_ref().is_none_or(|id| id == cluster_id)
    {
        return Ok(Txn::new());
    }
    let waiting = waiting.ok_or(ConfirmGlobalError::NoneWaits)?;
    if waiting != cluster_id {
        return Err(ConfirmGlobalError::OtherId(waiting));
    }
    let labels = Labels::from([(ORIGIN.to_owned(), ORIGIN_GLOBAL.to_owned())]);
    let spec = CLUSTER_ID_RECORD.encode(&waiting)?;
    Ok(Txn::new().require_as_in(state, CLUSTER_ID_RECORD.key()).put(CLUSTER_ID_RECORD.key(), labels, spec))
}

/// Waits until an administrator confirms a global control plane after the state `start`.
pub(crate) async fn until_global_is_confirmed(store: &dyn Store, start: Snapshot) {
    let previous = start.record(&CLUSTER_ID_RECORD);
    drop(start);
    let mut events = store.watch(None, KindFilter::Only(vec![CONFIG]));
    while events.next().await.is_some() {
        let state = store.snapshot();
        let Some(current) = state.record(&CLUSTER_ID_RECORD).filter(|id| Some(id) != previous.as_ref()) else {
            continue;
        };
        if ExchangeState::read(&state, None).other_global == Some(current) {
            return;
        }
    }
    // The store has stopped, so the control plane is shutting down.
    std::future::pending().await
}

/// The cluster ID of the global control plane from which the zone has resources, unless it is `sent`. A zone that has been
/// standalone has an ID of its own, but no such resources.
fn find_previous(state: &State, sent: &str) -> Option<String> {
    let has_copies = || state.iter().any(|stored| stored.label(ORIGIN) == Some(ORIGIN_GLOBAL));
    state.record(&CLUSTER_ID_RECORD).filter(|stored| stored != sent && has_copies())
}
