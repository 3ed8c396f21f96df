//! `POST /tokens/revoke`: revokes a member, a join token, or any other token.

use identity::Action;
use identity::token::{JoinGrant, JoinedMember, JwtError, KeyRing, TokenError, claimed_ring, secret_data, token_id};
use join::messages::{RevokeRequest, RevokeResponse};
use model::kinds::mesh_trust::rollout::{TRUSTED_ZONE, is_managed_copy};
use model::kinds::secret::Secret;
use model::labels::{self, LabelSubject};
use model::registry::{CONFIG, GLOBAL_SECRET, MESH, MESH_TRUST};
use model::{Key, Labels, Spec, Timestamp};
use store::{CommitError, Put, State, StatusChange, Txn};

use super::records::{self, JoinTokenRecord};
use crate::history::audit::with_detail;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::rules::foreign_stored;
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::Settings;
use crate::tokens::validate_with_secrets;

const TITLE: &str = "Nothing was revoked";

/// How often a revocation is tried while others write the same resources. Then the user gets the conflict.
const ATTEMPTS_MAX: usize = 5;

type Revocation = Result<(RevokeResponse, Txn), Problem>;

pub(crate) async fn revoke(call: Call) -> Answer {
    call.may(Action::Write(GLOBAL_SECRET))?;
    let request: RevokeRequest = serde_json::from_slice(&call.body).map_err(Problem::bad_request)?;
    let mut attempts = 1..ATTEMPTS_MAX;
    loop {
        let state = call.api.store.consistent().await.map_err(|error| Problem::from_read(&error))?;
        let (response, txn) = match &request {
            RevokeRequest::Zone(zone) => by_name(&state, "", zone),
            RevokeRequest::Machine { mesh, .. } if mesh.is_empty() => Err(Problem::mesh_missing(TITLE, mesh)),
            RevokeRequest::Machine { .. } if call.settings().zone().is_none() => {
                Err(Problem::invalid_because(TITLE, "run the command on the control plane of the machine's zone"))
            }
            RevokeRequest::Machine { mesh, name } => by_name(&state, mesh, name),
            RevokeRequest::JoinToken(id) => join_token(&state, id),
            RevokeRequest::Token(text) => token(call.settings(), &state, text.trim()),
        }?;
        let Some(key) = txn.ops.first().map(|op| op.key().clone()) else { return Ok(json::response(&response)) };
        match call.commit(txn).await? {
            Ok(_) => return Ok(with_detail(json::response(&response), response.revoked)),
            Err(CommitError::Guard(_)) if attempts.next().is_some() => {}
            Err(error) => return Err(Problem::from_commit(TITLE, &key, &error)),
        }
    }
}

fn describe(mesh: &str, name: &str) -> String {
    if mesh.is_empty() { format!("zone {name:?}") } else { format!("machine {name:?} of mesh {mesh:?}") }
}

fn by_name(state: &State, mesh: &str, name: &str) -> Revocation {
    let missing = format!(
        "{} has not joined this control plane, or was revoked before. If it did not use a join token, run \
         `kumactl revoke token FILE`",
        describe(mesh, name)
    );
    member(state, &records::member(state, mesh, name).ok_or_else(|| Problem::not_found_because(TITLE, missing))?)
}

fn member(state: &State, member: &JoinedMember) -> Revocation {
    let id = &member.join_token_id;
    let record = state.get(&JoinTokenRecord::key(id)).and_then(|record| JoinTokenRecord::read(record));
    let is_usable = record.is_some_and(|record| record.used < record.uses && record.expires > Timestamp::now());
    let warning = is_usable.then(|| format!("it can join again until you run `kumactl revoke join-token {id}`"));
    let is_trusted = |zone: &&str| {
        state.of_kind(MESH_TRUST).any(|trust| is_managed_copy(trust) && trust.label(TRUSTED_ZONE) == Some(*zone))
    };
    let trusted = member.grant.zone().filter(is_trusted).map(|zone| {
        format!("other zones trust the CAs that it has published until you run `kumactl delete zone {zone}`")
    });
    let certified = matches!(member.grant, JoinGrant::Workload { .. }).then(|| {
        "it can make calls until its certificate expires: if it was stolen, deny its SPIFFE ID too".to_owned()
    });
    let revoked = describe(member.grant.mesh(), &member.name);
    Ok((
        RevokeResponse { revoked, warnings: warning.into_iter().chain(trusted).chain(certified).collect() },
        records::removal(state, member),
    ))
}

fn join_token(state: &State, id: &str) -> Revocation {
    let key = JoinTokenRecord::key(id);
    let members = state.of_kind(CONFIG).filter_map(|record| JoinedMember::read(record));
    let warnings: Vec<_> = members
        .filter(|member| member.join_token_id == id)
        .map(|member| format!("{} has joined with it, and stays", describe(member.grant.mesh(), &member.name)))
        .collect();
    let txn = if state.get(&key).is_some() { Txn::new().delete(key) } else { Txn::new() };
    if txn.is_empty() && warnings.is_empty() {
        let missing = "the join token has expired, was revoked before, or belongs to another control plane";
        return Err(Problem::not_found_because(TITLE, missing));
    }
    Ok((RevokeResponse { revoked: format!("join token {id}"), warnings }, txn))
}

fn token(settings: &Settings, state: &State, text: &str) -> Revocation {
    let refused = |why: &str| Problem::invalid_because(TITLE, why);
    let ring = claimed_ring(text).ok_or_else(|| refused("this is not a user, zone or dataplane token with a mesh"))?;
    let id = token_id(text);
    if JoinedMember::key_of_token(&id).is_some() {
        let found = JoinedMember::of_token(&id, |key| state.get(key));
        let missing = "the token was revoked before, or belongs to another control plane";
        return member(state, &found.ok_or_else(|| refused(missing))?);
    }
    if id.is_empty() || id.contains(|c: char| c == ',' || c.is_whitespace()) {
        return Err(refused("the token has no usable id (jti): delete its signing key instead"));
    }
    let mut response = RevokeResponse { revoked: format!("token {id}"), warnings: Vec::new() };
    if ring.has_revoked(&id, &|key| secret_data(state.get(key)?)) {
        return Ok((response, Txn::new()));
    }
    if !may_be_accepted(settings, state, &ring, text) {
        return Err(refused("no key of this control plane has signed the token: revoke it where it was issued"));
    }
    if matches!(ring, KeyRing::Dataplane { .. }) && settings.is_federated_zone() {
        response.warnings.push("if the global control plane has issued the token, revoke it there too".to_owned());
    }
    Ok((response, add_to_list(settings, state, &ring, &id)?))
}

/// Whether a revocation here can have any effect. Expired tokens count, because their streams may still be open.
fn may_be_accepted(settings: &Settings, state: &State, ring: &KeyRing, token: &str) -> bool {
    let section = match ring {
        KeyRing::User => "/apiServer/authn/tokens",
        KeyRing::Zone => "/multizone/global/kds/auth/zoneToken",
        // Its list is sent to the zones, whose keys it does not know.
        KeyRing::Dataplane { .. } if settings.zone().is_none() => return true,
        KeyRing::Dataplane { .. } => "/dpServer/authn/dpProxy/dpToken",
    };
    let has_offline_keys = settings.config.pointer(&format!("{section}/validator/publicKeys/0")).is_some();
    let is_foreign = matches!(
        validate_with_secrets(state, ring.clone(), token),
        Err(TokenError::KeyNotFound(_) | TokenError::Unacceptable { cause: JwtError::Signature, .. })
    );
    has_offline_keys || !is_foreign
}

/// A mesh has two lists. A global control plane writes the GlobalSecret and a zone the Secret, so they do not collide.
fn add_to_list(settings: &Settings, state: &State, ring: &KeyRing, id: &str) -> Result<Txn, Problem> {
    let mut lists = ring.revocations().into_iter();
    let key = if settings.zone().is_none() { lists.next() } else { lists.next_back() };
    let key = key.ok_or_else(|| Problem::internal(TITLE, "there is no list of revoked tokens"))?;
    let stored = state.get(&key);
    if let Some(why) = stored.and_then(|stored| foreign_stored(&key, &stored.meta.labels, settings)) {
        return Err(Problem::invalid_because(TITLE, why));
    }
    let mut list = stored.and_then(|stored| secret_data(stored)).unwrap_or_default().trim_ascii_end().to_vec();
    list.extend((!list.is_empty()).then_some(b',').into_iter().chain(id.bytes()));
    let spec = Spec::of(Secret::new(list)).map_err(|error| Problem::internal(TITLE, error))?;
    let given = stored.map_or_else(Labels::new, |stored| stored.meta.labels.clone());
    let labels = labels::compute(&given, &LabelSubject::new(key.kind, &spec, &key.mesh, &key.name), &settings.site);
    let labels = labels.map_err(|error| Problem::internal(TITLE, error))?;
    let owner = (!key.mesh.is_empty()).then(|| Key::global(MESH, &key.mesh));
    let txn = Txn::new().require_as_in(state, key.clone());
    Ok(txn.put_with(Put { key, labels, spec, status: StatusChange::Keep, owner, times: None }))
}
