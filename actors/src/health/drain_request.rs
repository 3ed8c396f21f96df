//! Handles the request of a machine to drain or undrain its own instance.

use std::sync::Arc;

use controllers::services::drain::{DrainAction, DrainAuthor, DrainRefusal, plan_drain};
use http::HeaderMap;
use store::{CommitError, ConflictRetries, ReadError, ReadMode, State, Txn, UpdateError};

use super::update::{ATTEMPTS_MAX, Reporter};
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Why a machine could not drain or undrain its instance.
#[derive(Debug, thiserror::Error)]
pub enum MachineDrainError {
    /// The token is not valid for the Dataplane.
    #[error(transparent)]
    Token(AdmissionError),
    /// A user has written the Dataplane, or another token has registered it.
    #[error(
        "the Dataplane {0} was not registered with the token of this machine: use `kumactl drain instance` and \
         `kumactl undrain instance`"
    )]
    NotRegistered(ProxyId),
    /// The action is not possible for this instance.
    #[error(transparent)]
    Refused(#[from] DrainRefusal),
    /// The replica cannot read the newest state.
    #[error("the store of the control plane is unavailable, so try again later: {0}")]
    Read(#[from] ReadError),
    /// The store has not confirmed the write.
    #[error("the control plane could not store the change, so try again: {0}")]
    Commit(#[from] CommitError),
}

impl From<AdmissionError> for MachineDrainError {
    fn from(error: AdmissionError) -> Self {
        match error {
            AdmissionError::NotRegistered(id) | AdmissionError::OtherToken(id) => Self::NotRegistered(id),
            other => Self::Token(other),
        }
    }
}

/// A token that may send the stop notice for a Dataplane may also drain it, because both only end the calls to that instance.
pub(crate) async fn handle_drain_request(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
    action: DrainAction<'_>,
) -> Result<(), MachineDrainError> {
    let token = PresentedToken::from_headers(headers, clock::now())?;
    // The first check keeps anonymous clients from causing consistent reads.
    admit_reporter(shared, Arc::clone(&token), id)?;
    let key = id.dataplane();
    let plan = |state: &State| -> Result<((), Txn), MachineDrainError> {
        let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
        let reporter = Reporter { stops: true, ..Reporter::new(id, &token, grants, "") };
        if let Some(stored) = state.get(&key) {
            reporter.check(shared, state, stored)?;
        }
        let planned = plan_drain(state, &shared.settings.site_of(id), &key, action, DrainAuthor::Machine, clock::now());
        Ok(((), planned?.map(|txn| token.guard(txn, state)).unwrap_or_default()))
    };
    let retries = ConflictRetries::attempts(ATTEMPTS_MAX).including_unknown();
    let updated =
        store::update(&*shared.store, ReadMode::CaughtUp, retries, plan).await.map_err(UpdateError::flatten)?;
    if let Some(revision) = updated.revision {
        tracing::info!(proxy = %id, %revision, ?action, "a machine changed its maintenance");
    }
    Ok(())
}
