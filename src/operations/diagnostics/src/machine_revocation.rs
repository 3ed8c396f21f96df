//! Revokes a machine for an administrator of the global control plane. Only the zone of a machine has its record.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_types::{MachineRevocation, RevokeRequest, RevokeResponse};
use history::{RecordedCommitError, WriteOrigin};
use model::labels::Site;
use serde::{Deserialize, Serialize};
use status::Question;
use store::{ConflictRetries, Store};
use zones::zone::ZoneAnswerError;

/// How often a revocation is tried while others write the same resources.
const ATTEMPTS_MAX: usize = 5;

/// Asks a zone to revoke one of its machines.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RevokeMachineQuestion {
    pub machine: MachineRevocation,
    /// The user of the global control plane, for the zone's history and audit log.
    pub author: String,
    /// The ID of that user's token, if the request had one.
    pub token: Option<String>,
    /// The source address of that user's request.
    pub address: Option<IpAddr>,
}

/// What a zone has done with a [`RevokeMachineQuestion`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RevokeMachineAnswer {
    Revoked(RevokeResponse),
    /// With the reason and the remedy.
    Refused(String),
}

impl Question for RevokeMachineQuestion {
    type Answer = RevokeMachineAnswer;
    const NAME: &'static str = "revokeMachine";
    const TIMEOUT: Duration = Duration::from_secs(15);
}

/// Revokes the machines of this zone.
pub(crate) struct MachineRevoker {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
}

impl MachineRevoker {
    /// Fails if the store does, in which case the machine may be revoked or not.
    pub(crate) async fn revoke_machine(
        &self,
        RevokeMachineQuestion { machine, author, token, address }: RevokeMachineQuestion,
    ) -> Result<RevokeMachineAnswer, ZoneAnswerError> {
        let store = &*self.store;
        let request = RevokeRequest::Machine(machine);
        let origin = WriteOrigin { author: &author, token: token.as_deref(), address, via: Some("/tokens/revoke") };
        let mut retries = ConflictRetries::attempts(ATTEMPTS_MAX);
        loop {
            let state = store.consistent().await?;
            let (response, txn) = match join_server::plan_revocation(&state, &request, &self.site, |_| false) {
                Ok(planned) => planned,
                Err(refusal) => return Ok(RevokeMachineAnswer::Refused(refusal.to_string())),
            };
            match history::commit(store, txn, &BTreeSet::new(), origin).await {
                Ok(_) => {
                    tracing::info!(target: logging::AUDIT_LOG, author, token, action = "revoke", detail = response.revoked, "request of the global control plane");
                    return Ok(RevokeMachineAnswer::Revoked(response));
                }
                Err(RecordedCommitError::Commit(error)) if retries.should_retry(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}
