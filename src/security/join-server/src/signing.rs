//! Signs and verifies tokens with the keys in the store.

use identity::token::{
    DataplaneClaims, JoinGrant, JoinedMember, KeyRing, MemberClaims, SigningKey, SigningKeyError, TokenError,
    Validator, ZoneClaims, issue_with_id, latest_signing_key, secret_data,
};
use jiff::SignedDuration;
use join_client::JoinRefusal;
use model::Key;
use model::labels::{ENABLED, GATEWAY, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS};
use model::registry::{GLOBAL_SECRET, SECRET};
use store::State;

use crate::records::unavailable;
use crate::service::JoinServer;

/// The keys that sign the tokens of members with this grant.
pub fn key_ring(grant: &JoinGrant) -> KeyRing {
    if grant.zone().is_some() { KeyRing::Zone } else { KeyRing::dataplane(grant.mesh()) }
}

/// The stored key that signs new tokens.
///
/// # Errors
/// If there is none, or the newest one cannot be read.
pub fn find_signing_key(state: &State, ring: &KeyRing) -> Result<SigningKey, SigningKeyError> {
    let secrets: Vec<_> = match ring {
        KeyRing::User | KeyRing::Zone => state.list_kind(GLOBAL_SECRET).collect(),
        KeyRing::Dataplane { mesh } => state.in_mesh(SECRET, mesh).collect(),
    };
    latest_signing_key(ring, secrets.into_iter().map(|secret| &**secret))
}

/// Whether a token is valid and has the signature of a stored key, whatever it grants.
pub(crate) fn validate_with_secrets(state: &State, ring: KeyRing, token: &str) -> Result<(), TokenError> {
    validate(ring, token, &|key| secret_data(state.get(key)?))
}

/// Whether a token would be valid if the record of this member were stored.
pub(crate) fn is_valid_with_record(state: &State, member: &JoinedMember, token: &str) -> bool {
    let record = JoinedMember::key(member.grant.mesh(), &member.name);
    let read = |key: &Key| if *key == record { serde_json::to_vec(member).ok() } else { secret_data(state.get(key)?) };
    validate(key_ring(&member.grant), token, &read).is_ok()
}

fn validate(ring: KeyRing, token: &str, read: &dyn Fn(&Key) -> Option<Vec<u8>>) -> Result<(), TokenError> {
    let validator = Validator { ring, public_keys: &[], use_secrets: true, in_memory: false };
    // Missing claims are empty, so any type of claims will do.
    validator.validate::<ZoneClaims>(token, read, clock::now()).map(drop)
}

/// The key for the tokens of such a member, if the settings allow the server to issue them.
pub(crate) fn find_issuer_key(
    server: &dyn JoinServer,
    state: &State,
    grant: &JoinGrant,
) -> Result<SigningKey, JoinRefusal> {
    if let Some(why) = server.explain_unusable_settings() {
        return Err(JoinRefusal::Invalid(why));
    }
    find_signing_key(state, &key_ring(grant)).map_err(unavailable)
}

/// A new token for a member.
pub(crate) fn sign(member: &JoinedMember, key: &SigningKey) -> Result<String, JoinRefusal> {
    // A machine can read its token, and must not learn the names of users from it.
    let member = &JoinedMember { invited_by: Vec::new(), ..member.clone() };
    let JoinedMember { name, grant, token_id, lifetime_s, .. } = member.clone();
    let lifetime = SignedDuration::from_secs(lifetime_s.into());
    let now = clock::now();
    let role = match &grant {
        JoinGrant::Zone { .. } => {
            let claims = ZoneClaims { zone: name, scope: Some(vec![ZoneClaims::CONTROL_PLANE_SCOPE.to_owned()]) };
            return issue_with_id(&MemberClaims { claims, member }, token_id, lifetime, key, now).map_err(unavailable);
        }
        JoinGrant::Workload { .. } => None,
        JoinGrant::ZoneIngress { .. } => Some((LISTENER_ZONE_INGRESS, ENABLED)),
        JoinGrant::ZoneEgress { .. } => Some((LISTENER_ZONE_EGRESS, ENABLED)),
        JoinGrant::Gateway { gateway, .. } => Some((GATEWAY, gateway.as_str())),
    };
    let fixed_labels = grant.labels().iter().filter_map(|(label, value)| Some((label.as_str(), value.as_deref()?)));
    let claims = DataplaneClaims {
        name,
        mesh: grant.mesh().to_owned(),
        tags: fixed_labels.chain(role).map(|(label, value)| (label.to_owned(), vec![value.to_owned()])).collect(),
        proxy_type: String::new(),
        workload: grant.workload().to_owned(),
    };
    issue_with_id(&MemberClaims { claims, member }, token_id, lifetime, key, now).map_err(unavailable)
}
