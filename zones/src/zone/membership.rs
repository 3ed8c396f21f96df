//! The credentials and addresses that a zone received when it joined its global control plane. They are kept in the store, so
//! all replicas have them.

use std::collections::BTreeSet;
use std::sync::Arc;

use join_client::{MemberSecret, Membership};
use model::kinds::secret::{Secret, ZONE_MEMBERSHIP};
use model::registry::GLOBAL_SECRET;
use model::{Key, Labels, Spec};
use serde::{Deserialize, Serialize};
use store::{CommitError, State, Store, Txn};

/// The content of the GlobalSecret `zone-membership`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ZoneMembership {
    /// A secret that is stored before the first attempt to join. All replicas send this secret with every attempt, so that the
    /// attempts together count as one use of the join token.
    pub secret: MemberSecret,
    /// The IDs of the join tokens that the zone has already used. If a replica is started with one of these tokens, the replica
    /// does not join again.
    pub used_join_tokens: BTreeSet<String>,
    /// The value of `multizone.zone.globalAddress` when the zone joined. As long as the setting is unchanged, the zone connects
    /// to the global control plane's replica addresses from `membership`.
    pub global_address: String,
    /// `None` until the zone has joined.
    pub membership: Option<Membership>,
}

impl ZoneMembership {
    /// Generates the secret for a zone that is about to join.
    pub fn generate() -> Self {
        let secret = MemberSecret::generate();
        Self { secret, used_join_tokens: BTreeSet::new(), global_address: String::new(), membership: None }
    }

    /// Reads the GlobalSecret `zone-membership`; `None` if it is missing or invalid.
    pub fn read(state: &State) -> Option<Self> {
        serde_json::from_slice(state.spec::<Secret>(&key())?.bytes()).ok()
    }

    /// Adds a write of this membership to `txn`. The transaction will fail if the stored membership has changed since `state`.
    ///
    /// # Errors
    /// If the membership cannot be encoded.
    pub fn put(&self, txn: Txn, state: &State) -> Result<Txn, serde_json::Error> {
        let spec = Spec::from_typed(Secret::new(serde_json::to_vec(self)?))?;
        Ok(txn.require_as_in(state, key()).put(key(), Labels::new(), spec))
    }
}

fn key() -> Key {
    Key::global(GLOBAL_SECRET, ZONE_MEMBERSHIP)
}

/// Why a renewed membership was not stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum SaveError {
    #[error("the zone has joined again")]
    JoinedAgain,
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// The source of the token and the CAs of a zone that has joined.
#[derive(Clone)]
pub struct JoinedZone(pub Arc<dyn Store>);

impl JoinedZone {
    /// The current membership; `None` if the zone has not joined.
    pub fn membership(&self) -> Option<Membership> {
        let state = self.0.snapshot();
        let stored = ZoneMembership::read(&state)?.membership?;
        Some(Membership { ca_pem: super::global_ca::updated(&state, stored.ca_pem), ..stored })
    }

    /// The addresses of the global control plane from the stored membership. Returns `None` if an operator has changed the
    /// `configured` address since the zone joined.
    pub(super) fn global_address(&self, configured: &str) -> Option<String> {
        let stored = ZoneMembership::read(&self.0.snapshot()).filter(|stored| stored.global_address == configured)?;
        Some(stored.membership?.urls("grpcs"))
    }

    /// Stores a renewed membership, unless the zone has joined again meanwhile.
    pub(super) async fn save(&self, renewed: Membership) -> Result<(), SaveError> {
        let state = self.0.snapshot();
        let is_current = |previous: &Membership| previous.join_token_id == renewed.join_token_id;
        let stored = ZoneMembership::read(&state).filter(|stored| stored.membership.as_ref().is_some_and(is_current));
        let stored = stored.ok_or(SaveError::JoinedAgain)?;
        let txn = ZoneMembership { membership: Some(renewed), ..stored }.put(Txn::new(), &state)?;
        self.0.commit(txn).await?;
        Ok(())
    }
}

impl std::fmt::Debug for JoinedZone {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("JoinedZone").finish_non_exhaustive()
    }
}
