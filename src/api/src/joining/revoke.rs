//! `POST /tokens/revoke`: revokes a member, a join token, or any other token.

use api_types::{RevokeRequest, RevokeResponse};
use identity::token::KeyRing;
use store::CommitError;

use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::joining::REVOKE_TITLE;
use crate::response::json;
use crate::settings::Settings;

/// How often a revocation is tried while others write the same resources. Then the user gets the conflict.
const ATTEMPTS_MAX: usize = 5;

pub(crate) async fn revoke(call: Call) -> Answer {
    let request: RevokeRequest = call.json_body()?;
    let response = commit_revocation(&call, &request).await?;
    if let RevokeRequest::Joins { .. } = request {
        // Nobody can join any more, so this finds all who were faster than the first transaction.
        commit_revocation(&call, &request).await?;
    }
    Ok(with_detail(json::response(&response), response.revoked))
}

async fn commit_revocation(call: &Call, request: &RevokeRequest) -> Result<RevokeResponse, Problem> {
    let (settings, mut attempts) = (call.settings(), 1..ATTEMPTS_MAX);
    loop {
        let state = call.api.store.consistent().await.map_err(|error| Problem::from_read(&error))?;
        let (response, txn) =
            join_server::plan_revocation(&state, request, &settings.site, |ring| has_offline_keys(settings, ring))?;
        let Some(key) = txn.ops.first().map(|op| op.key().clone()) else { return Ok(response) };
        match call.commit(txn).await? {
            Ok(_) => return Ok(response),
            Err(CommitError::Guard(_)) if attempts.next().is_some() => {}
            Err(error) => return Err(Problem::from_commit(REVOKE_TITLE, &key, &error)),
        }
    }
}

/// Whether the settings list public keys for such tokens.
fn has_offline_keys(settings: &Settings, ring: &KeyRing) -> bool {
    let section = match ring {
        KeyRing::User => "/apiServer/authn/tokens",
        KeyRing::Zone => "/multizone/global/kds/auth/zoneToken",
        KeyRing::Dataplane { .. } => "/dpServer/authn/dpProxy/dpToken",
    };
    settings.config.pointer(&format!("{section}/validator/publicKeys/0")).is_some()
}
