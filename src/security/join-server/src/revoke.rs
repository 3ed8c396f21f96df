//! Decides how to revoke a member, a join token, or any other token.

pub(crate) mod user;

use api_types::{CertificateRevocation, IssuedTokenState, MachineRevocation, RevokeRequest, RevokeResponse};
use controllers::identities::rotation_request::{issues_certificates, list_obstacles, request_in_zone};
use identity::token::{JoinGrant, JoinedMember, JwtError, KeyRing, TokenError, claimed_ring, secret_data, token_id};
use join_client::JoinRefusal;
use model::kinds::mesh_tls::{MeshTls, TlsMode};
use model::kinds::mesh_trust::rollout::{TRUSTED_ZONE, is_managed_copy};
use model::kinds::references::explain_foreign_origin;
use model::kinds::secret::Secret;
use model::labels::{self, LabelSubject, Site};
use model::registry::{MESH, MESH_TLS, MESH_TRUST};
use model::{Key, Labels, Spec, Timestamp};
use store::{Put, State, StatusChange, Txn};
use uuid::Uuid;

use crate::issued;
use crate::ledger::MemberLedger;
use crate::platform;
use crate::readmit::LostMember;
use crate::records::{self, JoinTokenRecord};
use crate::signing::validate_with_secrets;

/// Why nothing can be revoked.
#[derive(Debug, thiserror::Error)]
pub enum RevokeError {
    #[error("a machine needs the name of its mesh")]
    NoMesh,
    #[error("there is no mesh {0:?}: see `kumactl get meshes`")]
    UnknownMesh(String),
    #[error("this is a global control plane: name the zone of the machine with --zone")]
    NoZone,
    /// With the name of this zone.
    #[error("this is the control plane of zone {0:?}: ask that of the machine's zone, or the global one")]
    OtherZone(String),
    #[error(
        "machine {name:?} of mesh {mesh:?} has not joined this zone, has left, or was revoked before: see `kumactl get members`. \
         If it did not use a join token, run `kumactl revoke token FILE`. Its certificates are valid until `kumactl rotate mesh-ca \
         --mesh {mesh}` has ended; add --resume to wait for an earlier revocation"
    )]
    UnknownMachine { mesh: String, name: String },
    #[error(
        "zone {0:?} has not joined this control plane, or was revoked before. If it did not use a join token, run \
         `kumactl revoke token FILE`"
    )]
    UnknownZone(String),
    #[error("the join token has expired, was revoked before, or belongs to another control plane")]
    UnknownJoinToken,
    #[error("this is not a user, zone or dataplane token with a mesh")]
    NotAToken,
    #[error("the token was revoked before, or belongs to another control plane")]
    UnknownMemberToken,
    #[error(
        "this control plane has no record of a token with this ID: see `kumactl get tokens`. If the token was signed offline or \
         issued before release 0.3, pass its file instead, or run `kumactl revoke user NAME`"
    )]
    UnknownTokenId,
    #[error("the token has no usable id (jti): delete its signing key instead")]
    NoTokenId,
    #[error("no key of this control plane has signed the token: revoke it where it was issued")]
    ForeignToken,
    /// The list of revoked tokens belongs to another control plane. The text says where to change it.
    #[error("{0}")]
    ForeignList(String),
    /// A record or the list of revoked tokens cannot be built.
    #[error("{0}")]
    Internal(Box<dyn std::error::Error + Send + Sync>),
}

impl From<JoinRefusal> for RevokeError {
    fn from(error: JoinRefusal) -> Self {
        Self::Internal(error.into())
    }
}

type Revocation = Result<(RevokeResponse, Txn), RevokeError>;

/// The response to a request, and the transaction that makes it true. That is empty if there is nothing left to revoke.
///
/// `has_offline_keys` tells whether the settings list public keys for a ring, which may have signed a token instead of a
/// stored key.
///
/// # Errors
/// If this control plane does not know the member or the token, or cannot revoke it.
pub fn plan_revocation(
    state: &State,
    request: &RevokeRequest,
    site: &Site,
    has_offline_keys: impl Fn(&KeyRing) -> bool,
) -> Result<(RevokeResponse, Txn), RevokeError> {
    match request {
        RevokeRequest::Zone(zone) => {
            let member = records::member(state, "", zone).ok_or_else(|| RevokeError::UnknownZone(zone.clone()))?;
            Ok(revoke_member(state, &member))
        }
        RevokeRequest::Machine(machine) => revoke_machine(state, machine, site, clock::now()),
        RevokeRequest::JoinToken(id) => revoke_join_token(state, id),
        RevokeRequest::Joins { within_seconds } => revoke_joins(state, *within_seconds, clock::now()),
        RevokeRequest::Token(id) if Uuid::try_parse(id.trim()).is_ok() => revoke_by_id(state, id.trim(), site),
        RevokeRequest::Token(text) => revoke_token(state, text.trim(), site, has_offline_keys),
    }
}

fn describe(mesh: &str, name: &str) -> String {
    if mesh.is_empty() { format!("zone {name:?}") } else { format!("machine {name:?} of mesh {mesh:?}") }
}

pub(crate) fn revoke_machine(state: &State, machine: &MachineRevocation, site: &Site, now: Timestamp) -> Revocation {
    let MachineRevocation { mesh, name, zone, is_compromised } = machine;
    let own_zone = site.zone().ok_or(RevokeError::NoZone)?;
    if mesh.is_empty() {
        return Err(RevokeError::NoMesh);
    }
    if zone.as_ref().is_some_and(|zone| zone != own_zone) {
        return Err(RevokeError::OtherZone(own_zone.to_owned()));
    }
    let unknown = || match state.get(&Key::global(MESH, mesh)) {
        Some(_) => RevokeError::UnknownMachine { mesh: mesh.clone(), name: name.clone() },
        None => RevokeError::UnknownMesh(mesh.clone()),
    };
    let member = records::member(state, mesh, name).ok_or_else(unknown)?;
    if *is_compromised { revoke_compromised(state, &member, now) } else { Ok(revoke_member(state, &member)) }
}

/// Revokes the tokens of a machine, and replaces the CAs that have signed its certificates. Both are in one transaction, so the
/// machine cannot get a certificate from a new CA.
fn revoke_compromised(state: &State, member: &JoinedMember, now: Timestamp) -> Revocation {
    let mesh = member.grant.mesh();
    let mut txn = platform::revoke_identity(records::removal(state, member), state, member)?;
    let of_join_token = warn_of_join_token(state, member).filter(|_| member.platform.is_none());
    let of_others = warn_of_other_members(state, member).filter(|_| member.platform.is_none());
    let warnings = [of_join_token, of_others, warn_of_plaintext(state, mesh), warn_of_stored_keys(&member.grant)];
    let mut response = RevokeResponse::new(describe(mesh, &member.name), warnings.into_iter().flatten().collect());
    let obstacles = list_obstacles(state, mesh, |_| true);
    if !issues_certificates(state, mesh) {
        response
            .warnings
            .push("the mesh has no mTLS, so the machine can still call every port that it reaches".to_owned());
    } else if obstacles.is_empty() {
        let requested = request_in_zone(txn, state, mesh, now.as_second());
        let (with_rotation, rotation) = requested.map_err(|error| RevokeError::Internal(error.into()))?;
        txn = with_rotation;
        response.certificates = Some(CertificateRevocation::Rotation(rotation));
    } else {
        response.certificates = Some(CertificateRevocation::Obstacles(obstacles));
    }
    Ok((response, txn))
}

/// Revokes only the tokens of a member.
fn revoke_member(state: &State, member: &JoinedMember) -> (RevokeResponse, Txn) {
    let is_trusted = |zone: &&str| {
        state.list_kind(MESH_TRUST).any(|trust| is_managed_copy(trust) && trust.label(TRUSTED_ZONE) == Some(*zone))
    };
    let trusted = member.grant.zone().filter(is_trusted).map(|zone| {
        format!("other zones trust the CAs that it has published until you run `kumactl delete zone {zone}`")
    });
    let mesh = member.grant.mesh();
    let warnings = [
        warn_of_join_token(state, member),
        trusted,
        warn_of_certificate(state, mesh),
        warn_of_stored_keys(&member.grant),
    ];
    let response = RevokeResponse::new(describe(mesh, &member.name), warnings.into_iter().flatten().collect());
    (response, records::removal(state, member))
}

fn warn_of_join_token(state: &State, member: &JoinedMember) -> Option<String> {
    let id = &member.join_token_id;
    let record = JoinTokenRecord::find(state, id)?;
    let is_usable = record.used < record.uses && record.expires > clock::now();
    is_usable.then(|| format!("it can join again until you run `kumactl revoke join-token {id}`"))
}

/// The thief may have used the join token on the disk to join under other names.
fn warn_of_other_members(state: &State, member: &JoinedMember) -> Option<String> {
    const NAMES_MAX: usize = 5;
    let mut others: Vec<_> = records::members_with_join_times(state)
        .filter(|(_, other)| other.join_token_id == member.join_token_id && other.name != member.name)
        .collect();
    others.sort_by_key(|(joined, _)| std::cmp::Reverse(*joined));
    let names: Vec<_> = others.iter().take(NAMES_MAX).map(|(_, other)| other.name.as_str()).collect();
    (!others.is_empty()).then(|| {
        format!(
            "{} other machine(s) have joined with its join token, most recently {}: revoke those that you do not recognize \
             in `kumactl get members`",
            others.len(),
            names.join(", ")
        )
    })
}

fn warn_of_certificate(state: &State, mesh: &str) -> Option<String> {
    issues_certificates(state, mesh).then(|| {
        let remedy = format!("kumactl rotate mesh-ca --mesh {mesh}");
        format!("it can make calls until its certificate expires: if it was stolen, also run `{remedy}`")
    })
}

fn warn_of_plaintext(state: &State, mesh: &str) -> Option<String> {
    let is_permissive = |tls: &MeshTls| tls.rules.iter().any(|rule| rule.default.mode == Some(TlsMode::Permissive));
    let policy = state.in_mesh(MESH_TLS, mesh).find(|policy| policy.spec().is_some_and(is_permissive))?;
    Some(format!("it can still call the ports that {} makes Permissive, without a certificate", policy.key))
}

fn warn_of_stored_keys(grant: &JoinGrant) -> Option<String> {
    let keys = match grant {
        JoinGrant::Gateway { .. } => "the private keys of the gateway",
        JoinGrant::ZoneEgress { .. } => "the credentials for external services",
        JoinGrant::Workload { .. } | JoinGrant::ZoneIngress { .. } | JoinGrant::Zone { .. } => return None,
    };
    Some(format!("its disk has {keys}: if it was stolen, replace and revoke these"))
}

fn revoke_join_token(state: &State, id: &str) -> Revocation {
    let key = JoinTokenRecord::record(id).key();
    let warnings: Vec<_> = records::members(state)
        .filter(|member| member.join_token_id == id)
        .map(|member| format!("{} has joined with it, and stays", describe(member.grant.mesh(), &member.name)))
        .collect();
    let txn = if state.get(&key).is_some() { Txn::new().delete(key) } else { Txn::new() };
    if txn.is_empty() && warnings.is_empty() {
        return Err(RevokeError::UnknownJoinToken);
    }
    Ok((RevokeResponse::new(format!("join token {id}"), warnings), txn))
}

/// The new ledger keeps out the members that could still return, and those that a thief of the signing key would forge.
///
/// The transaction has no guards, with which a thief who keeps joining could make it fail. So it misses a member that joins before
/// it is committed, and must be planned and committed twice.
pub(crate) fn revoke_joins(state: &State, within_seconds: u64, now: Timestamp) -> Revocation {
    let tokens: Vec<_> = JoinTokenRecord::list(state).map(|(id, ..)| JoinTokenRecord::record(id).key()).collect();
    let since = now.as_second().saturating_sub_unsigned(within_seconds);
    let (recent, older): (Vec<_>, Vec<_>) =
        records::members_with_join_times(state).partition(|(joined, _)| joined.as_second() >= since);
    let revoked = format!("{} join token(s) and {} member(s)", tokens.len(), recent.len());
    let txn = tokens.into_iter().fold(Txn::new(), Txn::delete);
    let mut txn = records::put(txn, state, &MemberLedger::RECORD, &MemberLedger::generate())?;
    txn.guards.clear();
    txn.ops.extend(recent.iter().flat_map(|(_, member)| records::removal(state, member).ops));
    let certified = "revoked members can make calls until you run `kumactl rotate mesh-ca` and restart the proxies";
    let warnings = [
        (!recent.is_empty()).then(|| certified.to_owned()),
        (!older.is_empty())
            .then(|| format!("members that joined earlier stay ({}): see `kumactl get members`", older.len())),
    ];
    let named =
        recent.iter().map(|(_, it)| format!("{} must join again if it is yours", describe(it.grant.mesh(), &it.name)));
    Ok((RevokeResponse::new(revoked, named.chain(warnings.into_iter().flatten()).collect()), txn))
}

fn revoke_token(state: &State, text: &str, site: &Site, has_offline_keys: impl Fn(&KeyRing) -> bool) -> Revocation {
    let ring = claimed_ring(text).ok_or(RevokeError::NotAToken)?;
    let id = token_id(text);
    if let Some(lost) = LostMember::find(state, text) {
        return Ok((revoke_member(state, &lost.member).0, lost.count(state)?));
    }
    if JoinedMember::key_of_token(&id).is_some() {
        let member = JoinedMember::find_by_token(&id, |key| state.get(key)).ok_or(RevokeError::UnknownMemberToken)?;
        return Ok(revoke_member(state, &member));
    }
    if id.is_empty() || id.contains(|c: char| c == ',' || c.is_whitespace()) {
        return Err(RevokeError::NoTokenId);
    }
    let mut response = RevokeResponse::new(format!("token {id}"), warn_of_issued_with(state, &id));
    if ring.has_revoked(&id, &|key| secret_data(state.get(key)?)) {
        return Ok((response, Txn::new()));
    }
    let is_for_proxy = matches!(ring, KeyRing::Dataplane { .. });
    // A global control plane sends its list to the zones, whose keys it does not know.
    let has_unknown_keys = is_for_proxy && *site == Site::Global || has_offline_keys(&ring);
    if !has_unknown_keys && is_signed_elsewhere(state, &ring, text) {
        return Err(RevokeError::ForeignToken);
    }
    if let KeyRing::Dataplane { mesh, .. } = &ring {
        response.warnings.extend(warn_of_certificate(state, mesh));
    }
    if is_for_proxy && matches!(site, Site::Zone { federated: true, .. }) {
        response.warnings.push("if the global control plane has issued the token, revoke it there too".to_owned());
    }
    Ok((response, add_to_list(state, site, &ring, &[&id])?))
}

fn revoke_by_id(state: &State, id: &str, site: &Site) -> Revocation {
    let ring = issued::find_key_ring(state, id).ok_or(RevokeError::UnknownTokenId)?;
    let is_revoked = ring.has_revoked(id, &|key| secret_data(state.get(key)?));
    let txn = if is_revoked { Txn::new() } else { add_to_list(state, site, &ring, &[id])? };
    Ok((RevokeResponse::new(format!("token {id}"), warn_of_issued_with(state, id)), txn))
}

/// Names the usable tokens that were issued with a user token, because its thief may have issued them.
fn warn_of_issued_with(state: &State, id: &str) -> Vec<String> {
    let now = clock::now();
    let tokens = issued::list_tokens(state, now).into_iter();
    let tokens = tokens.filter(|it| it.state == IssuedTokenState::Valid && it.creator.token.as_deref() == Some(id));
    let join_tokens = JoinTokenRecord::list(state).filter(|(.., record)| {
        record.expires > now && record.creator.as_ref().is_some_and(|it| it.token.as_deref() == Some(id))
    });
    let names = tokens.map(|it| format!("token {} for {}", it.id, it.subject));
    let names = names.chain(join_tokens.map(|(id, ..)| format!("join token {id}")));
    names.map(|name| format!("{name} was issued with it, and stays valid")).collect()
}

/// Only the signature counts. An expired token can be revoked, because its streams may still be open.
fn is_signed_elsewhere(state: &State, ring: &KeyRing, token: &str) -> bool {
    matches!(
        validate_with_secrets(state, ring.clone(), token),
        Err(TokenError::KeyNotFound(_) | TokenError::Unacceptable { cause: JwtError::Signature, .. })
    )
}

/// A mesh has two lists. A global control plane writes the GlobalSecret and a zone the Secret, so they do not collide.
fn add_to_list(state: &State, site: &Site, ring: &KeyRing, ids: &[&str]) -> Result<Txn, RevokeError> {
    let mut lists = ring.revocations().into_iter();
    let key = if *site == Site::Global { lists.next() } else { lists.next_back() };
    let key = key.ok_or_else(|| RevokeError::Internal("there is no list of revoked tokens".into()))?;
    let stored = state.get(&key);
    if let Some(why) = stored.and_then(|stored| explain_foreign_origin(stored, site)) {
        return Err(RevokeError::ForeignList(why));
    }
    let data = stored.and_then(|stored| secret_data(stored)).unwrap_or_default();
    let mut list = text_files::decode_lossy(&data).trim_end().as_bytes().to_vec();
    list.extend((!list.is_empty()).then_some(b',').into_iter().chain(ids.join(",").into_bytes()));
    let spec = Spec::from_typed(Secret::new(list)).map_err(|error| RevokeError::Internal(error.into()))?;
    let given = stored.map_or_else(Labels::new, |stored| stored.meta.labels.clone());
    let labels = labels::compute(&given, &LabelSubject::new(key.kind, &spec, &key.mesh, &key.name), site);
    let labels = labels.map_err(|error| RevokeError::Internal(error.into()))?;
    let owner = (!key.mesh.is_empty()).then(|| Key::global(MESH, &key.mesh));
    let txn = Txn::new().require_as_in(state, key.clone());
    Ok(txn.put_with(Put { key, labels, spec, status: StatusChange::Keep, owner, times: None }))
}
