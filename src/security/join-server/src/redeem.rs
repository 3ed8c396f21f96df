//! Decides whether a machine or zone may join. Pure, except for the random id of a new member.

use std::net::IpAddr;

use identity::token::JoinedMember;
use jiff::SignedDuration;
use join_client::messages::RedeemRequest;
use join_client::{JoinRefusal, TrustAnchors};
use model::kinds::zone_insight::ZoneInsight;
use model::names::{DISPLAY_NAME_LEN_MAX, check_name};
use model::registry::MESH;
use model::{Key, Timestamp};
use oidc::VerifiedPlatformToken;
use store::{State, Txn};

use crate::ledger::MemberLedger;
use crate::name_reuse::check_name_is_free;
use crate::platform;
use crate::records::{self, JoinTokenRecord};

/// What the server knows about a join request, besides its body.
pub(crate) struct JoinAttempt<'a> {
    /// The source address.
    pub(crate) address: IpAddr,
    pub(crate) now: Timestamp,
    /// The current CAs of the server.
    pub(crate) anchors: &'a TrustAnchors,
    /// The series of the ledger in which to count the member.
    pub(crate) series: &'a str,
    /// Whether the zone runs on Kubernetes.
    pub(crate) is_in_cluster: bool,
    /// The token of the machine's platform, if it meets the requirement of the join token.
    pub(crate) platform_token: Option<&'a VerifiedPlatformToken>,
}

/// The member, and the transaction that counts the use and stores it. That is empty for a repeated request.
pub(crate) fn redeem(
    state: &State,
    request: &RedeemRequest,
    attempt: &JoinAttempt<'_>,
) -> Result<(JoinedMember, Txn), JoinRefusal> {
    let grant = &request.token.grant;
    let join_token_id = request.token.id();
    let secret_hash = request.secret.hash();
    let now = attempt.now;
    if request.token.expires <= now {
        return Err(JoinRefusal::Expired(request.token.expires));
    }
    let mut record = JoinTokenRecord::find(state, &join_token_id).ok_or(JoinRefusal::UnknownToken)?;
    if record.platform.is_some() && attempt.platform_token.is_none() {
        return Err(JoinRefusal::PlatformToken("it is missing: pass it with --platform-token-file".to_owned()));
    }
    // An honest client has checked this, but a thief skips it.
    if attempt.anchors.select_pinned(&request.token.pins).is_none() {
        return Err(JoinRefusal::CaReplaced);
    }
    let mesh = grant.mesh();
    let name = grant.zone().unwrap_or(&request.name);
    check_meshes(state, request)?;
    let previous = records::member(state, mesh, name);
    let own = previous.as_ref().filter(|previous| previous.secret_hash == secret_hash);
    if let Some(own) = own.filter(|own| own.join_token_id == join_token_id) {
        return Ok((own.clone(), Txn::new()));
    }
    if record.used >= record.uses {
        return Err(JoinRefusal::Used(record.uses));
    }
    record.used += 1;
    // The use comes first, for stores that write one resource after the other.
    let mut txn = records::put(Txn::new(), state, &JoinTokenRecord::record(&join_token_id), &record)?;
    if let Some(token) = attempt.platform_token {
        txn = platform::use_token(txn, state, request, token, now)?;
    }
    let other = previous.as_ref().filter(|_| own.is_none());
    // A member that joins again for the same purpose keeps its id, and so its connection.
    let kept = own.filter(|own| own.grant.has_same_purpose(grant));
    // A machine that is reinstalled during maintenance stays drained.
    let predecessor =
        other.filter(|other| other.grant.has_same_purpose(grant) && other.grant.labels() == grant.labels());
    let drained = predecessor.and_then(|predecessor| records::find_drained(state, predecessor));
    if grant.zone().is_some() {
        if other.is_some_and(|other| other.expires > now) {
            return Err(JoinRefusal::ZoneTaken(name.to_owned()));
        }
        if own.is_none() && state.spec(&ZoneInsight::key(name)).is_some_and(ZoneInsight::is_online) {
            return Err(JoinRefusal::ZoneOnline(name.to_owned()));
        }
    } else if kept.is_none() {
        check_machine_name(name)?;
        if attempt.is_in_cluster {
            check_name_in_cluster(state, mesh, name)?;
        }
        // A Kubernetes Service replaces the source address with that of a node.
        let address = Some(attempt.address).filter(|_| !attempt.is_in_cluster);
        other.map(|holder| check_name_is_free(state, holder, grant, address, now)).transpose()?;
        if drained.is_none() {
            txn = records::free_dataplane(txn, state, mesh, name, previous.as_ref())?;
        }
    }
    let member_record = JoinedMember::record(mesh, name);
    let (token_id, serial) = if let Some(kept) = kept {
        (kept.token_id.clone(), kept.serial.clone())
    } else {
        let mut ledger = MemberLedger::find(state).unwrap_or_else(MemberLedger::generate);
        let serial = ledger.count_new(attempt.series);
        txn = records::put(txn, state, &MemberLedger::RECORD, &ledger)?;
        (JoinedMember::new_token_id(&member_record.key()), Some(serial))
    };
    let member = JoinedMember {
        name: name.to_owned(),
        grant: grant.clone(),
        token_id,
        join_token_id,
        secret_hash,
        lifetime_s: record.lifetime_s,
        expires: now + SignedDuration::from_secs(record.lifetime_s.into()),
        follows_replicas: record.follows_replicas,
        joined: Some(now),
        address: Some(attempt.address),
        serial,
        platform: attempt.platform_token.map(|token| token.identity.clone()),
        invited_by: record.creator.iter().flat_map(|creator| creator.list_users()).cloned().collect(),
    };
    if let Some(drained) = drained {
        txn = records::hand_over(txn, drained, &member)?;
    }
    let txn = records::put(txn, state, &member_record, &member)?;
    Ok((member, txn))
}

fn check_meshes(state: &State, request: &RedeemRequest) -> Result<(), JoinRefusal> {
    let is_missing = |mesh: &str| state.get(&Key::global(MESH, mesh)).is_none();
    let mesh = request.token.grant.mesh();
    if !mesh.is_empty() && is_missing(mesh) {
        return Err(JoinRefusal::Invalid(format!("the join token is for mesh {mesh:?}, which was deleted")));
    }
    let missing: Vec<_> = request.meshes.iter().filter(|mesh| is_missing(mesh)).cloned().collect();
    if missing.is_empty() { Ok(()) } else { Err(JoinRefusal::MeshesMissing(missing)) }
}

/// In a cluster, the Dataplanes of the machines of all meshes are objects of one namespace.
fn check_name_in_cluster(state: &State, mesh: &str, name: &str) -> Result<(), JoinRefusal> {
    if model::crd::has_namespace(name) {
        return Err(JoinRefusal::Invalid(
            "--name: in a zone on Kubernetes, only the names of Pods have dots".to_owned(),
        ));
    }
    let mut other_meshes = state.list_kind(MESH).map(|other| &*other.key.name).filter(|other| *other != mesh);
    if other_meshes.any(|other| records::member(state, other, name).is_some()) {
        return Err(JoinRefusal::Invalid(format!(
            "a machine of another mesh has joined as {name:?}: choose another --name"
        )));
    }
    Ok(())
}

/// The global control plane refuses a Dataplane with a longer name.
pub(crate) fn check_machine_name(name: &str) -> Result<(), JoinRefusal> {
    if name.len() <= DISPLAY_NAME_LEN_MAX && check_name(name).into_result().is_ok() {
        return Ok(());
    }
    Err(JoinRefusal::Invalid(format!(
        "--name: expected a DNS name in lower case, of at most {DISPLAY_NAME_LEN_MAX} characters"
    )))
}
