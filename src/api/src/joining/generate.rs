//! `POST /tokens/join`: creates a join token.

use api_types::{JoinTokenRequest, JoinTokenResponse};
use identity::token::{JoinGrant, PlatformRequirement};
use join_server::NewJoinToken;
use rbac::{AccessVerb, Right};

use crate::admin::server_names::{add_names, replica_hosts};
use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::sources;
use crate::response::errors::Problem;
use crate::response::joining::JOIN_TOKEN_TITLE;
use crate::response::json;
use crate::tokens::{
    check_join_token_validity, check_zone_token, ensure_own_key, names_stored_key_holder, state_with_key,
};

pub(crate) async fn generate(call: Call) -> Answer {
    let mut request: JoinTokenRequest = call.json_body()?;
    if let JoinGrant::ZoneIngress { replica, .. } = &mut request.grant {
        *replica |= call.api.status.group.is_some();
    }
    let grant = &request.grant;
    match grant.zone() {
        Some(zone) => check_zone_token(&call, zone)?,
        None => call.permissions.check(&Right::new(AccessVerb::GenerateDataplaneToken, grant.mesh()))?,
    }
    if matches!(grant, JoinGrant::ZoneEgress { .. } | JoinGrant::Gateway { .. })
        || names_stored_key_holder(&call, grant.mesh(), "", grant.workload())
    {
        sources::check_received_keys(&call, grant.mesh())?;
    }
    request.platform.as_ref().map(|requirement| check_platform(&call, requirement)).transpose()?;
    check_join_token_validity(&call, &request)?;
    let state = call.acknowledged_state().await?;
    call.api.joining.check_token_request(&state, &request).await?;
    if call.settings().site.is_federated_zone() {
        ensure_own_key(&call, grant.mesh()).await?;
    }
    let state = state_with_key(&call, &join_server::key_ring(grant)).await?;
    let replica_count = call.api.status.peers.replicas.as_ref().map_or(1, |peers| peers.members().len());
    let mut draft = call.api.joining.draft_token(&state, &request, replica_hosts(&call.api), replica_count).await?;
    if !draft.uncovered_hosts().is_empty() && add_names(&call, draft.uncovered_hosts()).await? {
        draft.mark_hosts_covered();
    }
    let creator = call.describe_creator(&state);
    let NewJoinToken { token, warnings, key, txn } = draft.finish(&state, creator, clock::now())?;
    call.commit(txn).await?.map_err(|error| Problem::from_commit(JOIN_TOKEN_TITLE, &key, &error))?;
    let issued = format!("join token {} for {grant}, uses: {}, expires {:.0}", token.id(), request.uses, token.expires);
    Ok(with_detail(json::response(&JoinTokenResponse { token: token.to_string(), warnings }), issued))
}

/// Refuses an issuer from a user who may not send the control plane to a URL, and an audience whose tokens are valid at the API too.
fn check_platform(call: &Call, requirement: &PlatformRequirement) -> Result<(), Problem> {
    sources::check_local_source(call, "platform.issuer")?;
    if call.settings().oidc.accepts_audience(&requirement.issuer, &requirement.audience) {
        let why = "is the one with which users sign in at the API: choose another --audience";
        return Err(Problem::invalid_field(JOIN_TOKEN_TITLE, "platform.audience", why));
    }
    Ok(())
}
