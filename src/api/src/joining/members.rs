//! The paths under `/join`, which machines and zones call. Their credentials are in the body.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use axum::routing::{MethodRouter, post};
use bytes::Bytes;
use http::StatusCode;
use identity::token::{
    DataplaneClaims, JoinGrant, JoinedMember, KeyRing, SigningKey, TokenError, ZoneClaims, expiry, issue_with_id,
    key_id, token_id,
};
use jiff::SignedDuration;
use join::messages::{
    CA_PATH, LEAVE_PATH, MemberCredential, MemberProof, REDEEM_PATH, RENEW_PATH, RedeemRequest, ServerIntroduction,
};
use join::{JoinRefusal, TrustAnchors};
use model::Timestamp;
use model::labels::{ENABLED, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS};
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{CommitError, State, Txn};

use super::addresses;
use super::records::{self, unavailable};
use super::redeem::redeem;
use crate::history::audit::AUDIT_LOG;
use crate::response::json;
use crate::settings::ApiState;
use crate::tokens::{signing_key, validate_with_secrets};

/// Enough for a zone with a thousand meshes. A longer request is refused before it is parsed.
const REQUEST_BYTES_MAX: usize = 64 * 1024;
/// How long a request is repeated while others write the same record. Then the client is told to try again.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(5);
/// A token is replaced after this fraction of its lifetime, so a member can be off for nearly all of it.
const RENEWALS_PER_LIFETIME: u32 = 30;
/// Members ask at least this often, in seconds, so that they learn of new keys, CAs and replicas.
const ASK_INTERVAL_MAX_S: u32 = 3600;
/// Zones are few, so they poll for new replicas, at this interval in seconds. Proxies are told when to ask.
const ZONE_ASK_INTERVAL_S: u32 = 20;
/// A member with a new token asks again after this many seconds, which shows that it has stored it.
const CONFIRM_AFTER_S: u32 = 10;

/// The routes. The caller adds the limits for anonymous clients.
pub fn router(api: &Arc<ApiState>) -> Router {
    Router::new()
        .route(CA_PATH, handler(api, introduce))
        .route(REDEEM_PATH, handler(api, admit))
        .route(RENEW_PATH, handler(api, renew))
        .route(LEAVE_PATH, handler(api, leave))
}

fn handler<R, A, F>(api: &Arc<ApiState>, answer: fn(Arc<ApiState>, R) -> F) -> MethodRouter
where
    R: DeserializeOwned + Send + 'static,
    A: Serialize + 'static,
    F: Future<Output = Result<A, JoinRefusal>> + Send + 'static,
{
    let api = Arc::clone(api);
    post(move |body: Bytes| async move {
        let request = Some(body).filter(|body| body.len() <= REQUEST_BYTES_MAX);
        let Some(request) = request.and_then(|body| serde_json::from_slice(&body).ok()) else {
            return refusal(&JoinRefusal::Invalid("the control plane cannot read the request".to_owned()));
        };
        answer(api, request).await.map_or_else(|why| refusal(&why), |answer| json::response(&answer))
    })
}

fn refusal(why: &JoinRefusal) -> Response {
    metrics::counter!("join_requests_refused_total").increment(1);
    let mut response = json::response(why);
    let is_unavailable = matches!(why, JoinRefusal::Unavailable(_));
    *response.status_mut() = if is_unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::FORBIDDEN };
    response
}

async fn introduce(api: Arc<ApiState>, (): ()) -> Result<ServerIntroduction, JoinRefusal> {
    Ok(ServerIntroduction { ca_pem: ca_pem(&api)?, now: Timestamp::now() })
}

async fn admit(api: Arc<ApiState>, request: RedeemRequest) -> Result<MemberCredential, JoinRefusal> {
    // The machines of an autoscaling group all write the record of their token. Anonymous clients never take a turn.
    let is_valid = redeem(&api.store.snapshot(), &request, Timestamp::now()).is_ok();
    let turn = if is_valid { api.join_turn.acquire().await.ok() } else { None };
    let (member, key) = commit(&api, |state| {
        let (member, txn) = redeem(state, &request, Timestamp::now())?;
        let key = issuer_key(&api, state, &member.grant)?;
        Ok(((member, key), txn))
    })
    .await?;
    drop(turn);
    tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, join_token = member.join_token_id, "joined");
    credential(&api, &member, sign(&member, &key)?, CONFIRM_AFTER_S)
}

async fn renew(api: Arc<ApiState>, proof: MemberProof) -> Result<MemberCredential, JoinRefusal> {
    let expires = expiry(&proof.token).unwrap_or_default();
    let (member, key) = commit(&api, |state| {
        let mut member = authenticate(state, &proof)?;
        validate_with_secrets(state, ring(&member.grant), &proof.token).map_err(|error| match error {
            TokenError::Revoked => JoinRefusal::Revoked,
            TokenError::NotYetValid(_) | TokenError::Key(_) => unavailable(error),
            TokenError::Unacceptable { cause, .. } => JoinRefusal::NotRenewable(cause.to_string()),
            TokenError::KeyNotFound(_) => JoinRefusal::NotRenewable("its signing key was deleted".to_owned()),
        })?;
        let (key, mut txn) = (issuer_key(&api, state, &member.grant)?, Txn::new());
        if expires > member.expires {
            member.expires = expires;
            txn = records::put(txn, state, JoinedMember::key(member.grant.mesh(), &member.name), &member)?;
        }
        Ok(((member, key), txn))
    })
    .await?;
    let age_s = i64::from(member.lifetime_s) - expires.duration_since(Timestamp::now()).as_secs();
    if age_s > i64::from(member.lifetime_s / RENEWALS_PER_LIFETIME) || key_id(&proof.token) != key.id {
        tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, "renewed");
        return credential(&api, &member, sign(&member, &key)?, CONFIRM_AFTER_S);
    }
    let polls = member.follows_replicas && member.grant.zone().is_some();
    credential(&api, &member, proof.token, if polls { ZONE_ASK_INTERVAL_S } else { ASK_INTERVAL_MAX_S })
}

/// The secret is enough, so a member with an expired token can leave too.
async fn leave(api: Arc<ApiState>, proof: MemberProof) -> Result<(), JoinRefusal> {
    let left = commit(&api, |state| match authenticate(state, &proof) {
        Ok(member) => {
            let record = JoinedMember::key(member.grant.mesh(), &member.name);
            let txn = records::removal(state, &member).require_as_in(state, record);
            Ok((Some(member), txn))
        }
        Err(JoinRefusal::Revoked) => Ok((None, Txn::new())),
        Err(other) => Err(other),
    });
    if let Some(member) = left.await? {
        tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, "left");
    }
    Ok(())
}

/// The member that has this secret. Its token is not verified here.
fn authenticate(state: &State, proof: &MemberProof) -> Result<JoinedMember, JoinRefusal> {
    let id = token_id(&proof.token);
    if JoinedMember::key_of_token(&id).is_none() {
        return Err(JoinRefusal::NotRenewable("it was not issued by joining".to_owned()));
    }
    let member = JoinedMember::of_token(&id, |key| state.get(key)).ok_or(JoinRefusal::Revoked)?;
    if member.secret_hash != proof.secret.hash() {
        return Err(JoinRefusal::NotRenewable("it was issued to another machine".to_owned()));
    }
    Ok(member)
}

/// Decides with all acknowledged writes, and commits the transaction. Decides again after a conflict.
async fn commit<T>(api: &ApiState, decide: impl Fn(&State) -> Result<(T, Txn), JoinRefusal>) -> Result<T, JoinRefusal> {
    let started = tokio::time::Instant::now();
    loop {
        let state = api.store.caught_up().await.map_err(unavailable)?;
        let (decision, txn) = decide(&state)?;
        if txn.is_empty() {
            return Ok(decision);
        }
        match api.store.commit(txn).await {
            Ok(_) => return Ok(decision),
            Err(CommitError::Guard(_) | CommitError::Unknown) if started.elapsed() < CONFLICT_TIMEOUT => {}
            Err(error) => return Err(unavailable(error)),
        }
    }
}

pub(super) fn ring(grant: &JoinGrant) -> KeyRing {
    if grant.zone().is_some() { KeyRing::Zone } else { KeyRing::dataplane(grant.mesh()) }
}

/// The key for the tokens of such a member, if the settings allow to issue them.
pub(super) fn issuer_key(api: &ApiState, state: &State, grant: &JoinGrant) -> Result<SigningKey, JoinRefusal> {
    if let Some(setting) = addresses::server(api)?.missing_setting() {
        return Err(JoinRefusal::Invalid(format!("joining needs the setting {setting} on the control plane")));
    }
    signing_key(state, &ring(grant)).map_err(unavailable)
}

fn sign(member: &JoinedMember, key: &SigningKey) -> Result<String, JoinRefusal> {
    let JoinedMember { name, grant, token_id, lifetime_s, .. } = member.clone();
    let (lifetime, now) = (SignedDuration::from_secs(lifetime_s.into()), Timestamp::now());
    let role = match &grant {
        JoinGrant::Zone { .. } => {
            let claims = ZoneClaims { zone: name, scope: Some(vec![ZoneClaims::CONTROL_PLANE_SCOPE.to_owned()]) };
            return issue_with_id(&claims, token_id, lifetime, key, now).map_err(unavailable);
        }
        JoinGrant::Workload { .. } => None,
        JoinGrant::ZoneIngress { .. } => Some(LISTENER_ZONE_INGRESS),
        JoinGrant::ZoneEgress { .. } => Some(LISTENER_ZONE_EGRESS),
    };
    let claims = DataplaneClaims {
        name,
        mesh: grant.mesh().to_owned(),
        tags: role.into_iter().map(|role| (role.to_owned(), vec![ENABLED.to_owned()])).collect(),
        proxy_type: String::new(),
        workload: grant.workload().to_owned(),
    };
    issue_with_id(&claims, token_id, lifetime, key, now).map_err(unavailable)
}

fn credential(
    api: &ApiState,
    member: &JoinedMember,
    token: String,
    ask_within_s: u32,
) -> Result<MemberCredential, JoinRefusal> {
    Ok(MemberCredential {
        token,
        zone: api.settings.zone().unwrap_or(&member.name).to_owned(),
        ca_pem: ca_pem(api)?,
        addresses: if member.follows_replicas {
            addresses::of_replicas(api, addresses::server(api)?)
        } else {
            Vec::new()
        },
        renew_after_s: ask_within_s.min(member.lifetime_s / RENEWALS_PER_LIFETIME),
    })
}

fn ca_pem(api: &ApiState) -> Result<String, JoinRefusal> {
    Ok(TrustAnchors::of(&addresses::server(api)?.certificates_pem()).to_pem())
}
