//! `POST /tokens/revoke`: revokes a member, a join token, or any other token.

use api_types::{MachineRevocation, RevokeRequest, RevokeResponse};
use diagnostics::{RevokeMachineAnswer, RevokeMachineQuestion};
use identity::token::KeyRing;
use model::Key;
use model::labels::Site;
use model::registry::ZONE;
use store::{ConflictRetries, ReadMode, State};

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
    let response = match &request {
        RevokeRequest::Machine(machine @ MachineRevocation { zone: Some(zone), .. })
            if call.settings().site == Site::Global =>
        {
            revoke_in_zone(&call, zone, machine).await?
        }
        _ => commit_revocation(&call, &request).await?,
    };
    if let RevokeRequest::Joins { .. } = request {
        // Nobody can join any more, so this finds all who were faster than the first transaction.
        commit_revocation(&call, &request).await?;
    }
    Ok(with_detail(json::response(&response), response.revoked))
}

async fn revoke_in_zone(call: &Call, zone: &str, machine: &MachineRevocation) -> Result<RevokeResponse, Problem> {
    if call.api.store.snapshot().get(&Key::global(ZONE, zone)).is_none() {
        return Err(Problem::invalid_field(
            REVOKE_TITLE,
            "zone",
            format!("there is no zone {zone:?}: see `kumactl get zones`"),
        ));
    }
    let question = RevokeMachineQuestion {
        machine: machine.clone(),
        author: call.user.name.clone(),
        token: call.credential.token_id().map(str::to_owned),
        address: call.address,
    };
    match call.api.status.peers.ask_zone(zone, &question).await {
        Ok(RevokeMachineAnswer::Revoked(response)) => Ok(response),
        Ok(RevokeMachineAnswer::Refused(why)) => Err(Problem::invalid_because(REVOKE_TITLE, why)),
        Err(why) => Err(Problem::unavailable(format!(
            "zone {zone} has not confirmed the revocation ({why}): run the command on the control plane of that zone"
        ))),
    }
}

async fn commit_revocation(call: &Call, request: &RevokeRequest) -> Result<RevokeResponse, Problem> {
    let settings = call.settings();
    let plan = |state: &State| {
        join_server::plan_revocation(state, request, &settings.site, |ring| has_offline_keys(settings, ring))
            .map_err(Problem::from)
    };
    Ok(call.update(REVOKE_TITLE, ReadMode::Consistent, ConflictRetries::attempts(ATTEMPTS_MAX), plan).await?.value)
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
