//! Decides whether a machine or zone may join. Pure, except for the random id of a new member.

use identity::token::JoinedMember;
use jiff::SignedDuration;
use join::JoinRefusal;
use join::messages::RedeemRequest;
use model::kinds::zone_insight::ZoneInsight;
use model::names::{DISPLAY_NAME_LEN_MAX, check_name};
use model::registry::{DATAPLANE, MESH};
use model::{Key, Timestamp};
use store::{State, Txn};

use crate::records::{self, JoinTokenRecord, is_registered_by};

/// The member, and the transaction that counts the use and stores it. That is empty for a repeated request.
pub(crate) fn redeem(
    state: &State,
    request: &RedeemRequest,
    now: Timestamp,
) -> Result<(JoinedMember, Txn), JoinRefusal> {
    let (grant, join_token_id, secret_hash) = (&request.token.grant, request.token.id(), request.secret.hash());
    if request.token.expires <= now {
        return Err(JoinRefusal::Expired(request.token.expires));
    }
    let mut record = JoinTokenRecord::find(state, &join_token_id).ok_or(JoinRefusal::UnknownToken)?;
    let (mesh, name) = (grant.mesh(), grant.zone().unwrap_or(&request.name));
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
    let mut txn = records::put(Txn::new(), state, JoinTokenRecord::key(&join_token_id), &record)?;
    let is_taken = own.is_none() && previous.as_ref().is_some_and(|previous| previous.expires > now);
    // A member that joins again for the same purpose keeps its id, and so its connection.
    let kept_id = own.filter(|own| own.grant == *grant).map(|own| own.token_id.clone());
    if grant.zone().is_some() {
        if is_taken {
            return Err(JoinRefusal::ZoneTaken(name.to_owned()));
        }
        if own.is_none() && state.spec(&ZoneInsight::key(name)).is_some_and(ZoneInsight::is_online) {
            return Err(JoinRefusal::ZoneOnline(name.to_owned()));
        }
    } else {
        check_machine_name(name)?;
        let (dataplane, mesh, name) = (Key::new(DATAPLANE, mesh, name), mesh.to_owned(), name.to_owned());
        txn = match state.get(&dataplane) {
            _ if is_taken => return Err(JoinRefusal::NameTaken { mesh, name }),
            _ if kept_id.is_some() => txn,
            None => txn.require_absent(dataplane),
            Some(stored) if own.is_some_and(|own| is_registered_by(stored, own)) => txn.delete(dataplane),
            // A token with its name would be granted all of its labels.
            Some(_) => return Err(JoinRefusal::DataplaneExists { mesh, name }),
        };
    }
    let key = JoinedMember::key(mesh, name);
    let member = JoinedMember {
        name: name.to_owned(),
        grant: grant.clone(),
        token_id: kept_id.unwrap_or_else(|| JoinedMember::new_token_id(&key)),
        join_token_id,
        secret_hash,
        lifetime_s: record.lifetime_s,
        expires: now + SignedDuration::from_secs(record.lifetime_s.into()),
        follows_replicas: record.follows_replicas,
    };
    let txn = records::put(txn, state, key, &member)?;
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

/// The global control plane refuses a Dataplane with a longer name.
fn check_machine_name(name: &str) -> Result<(), JoinRefusal> {
    if name.len() <= DISPLAY_NAME_LEN_MAX && check_name(name).into_result().is_ok() {
        return Ok(());
    }
    Err(JoinRefusal::Invalid(format!(
        "--name: expected a DNS name in lower case, of at most {DISPLAY_NAME_LEN_MAX} characters"
    )))
}

#[cfg(test)]
mod tests {
    use join::{JoinGrant, JoinToken, MemberSecret, TrustAnchors};
    use model::{Labels, Spec};
    use serde_json::json;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;
    const HOUR: SignedDuration = SignedDuration::from_hours(1);

    fn store(state: &mut State, key: Key, spec: Spec) {
        state.apply(&Txn::new().put(key, Labels::new(), spec), NOW, 1).unwrap();
    }

    fn token(state: &mut State, grant: JoinGrant, uses: u32) -> JoinToken {
        store(state, Key::global(MESH, "default"), Spec::from_typed(json!({})).unwrap());
        let token = JoinToken::generate(Vec::new(), grant, &TrustAnchors::from_pem(""), NOW + HOUR);
        let record = JoinTokenRecord { uses, used: 0, expires: NOW + HOUR, lifetime_s: 7200, follows_replicas: true };
        let txn = records::put(Txn::new(), state, JoinTokenRecord::key(&token.id()), &record).unwrap();
        state.apply(&txn, NOW, 1).unwrap();
        token
    }

    fn workload(name: &str) -> JoinGrant {
        JoinGrant::Workload { mesh: "default".to_owned(), workload: name.to_owned() }
    }

    fn request(token: &JoinToken, name: &str) -> RedeemRequest {
        RedeemRequest { token: token.clone(), name: name.into(), secret: MemberSecret::generate(), meshes: Vec::new() }
    }

    fn join(state: &mut State, request: &RedeemRequest) -> Result<JoinedMember, JoinRefusal> {
        let (member, txn) = redeem(state, request, NOW)?;
        state.apply(&txn, NOW, 1).unwrap();
        Ok(member)
    }

    #[test]
    fn a_use_is_counted_once_for_each_machine() {
        let state = &mut State::new();
        let token = token(state, workload("web"), 2);
        let first = request(&token, "a");
        let member = join(state, &first).unwrap();
        assert_eq!(join(state, &first).as_ref(), Ok(&member));
        let (_, concurrent) = redeem(state, &request(&token, "c"), NOW).unwrap();
        join(state, &request(&token, "b")).unwrap();
        assert!(state.apply(&concurrent, NOW, 1).is_err());
        assert_eq!(join(state, &request(&token, "c")), Err(JoinRefusal::Used(2)));
        assert_eq!(redeem(state, &first, NOW + HOUR).unwrap_err(), JoinRefusal::Expired(NOW + HOUR));
        state.apply(&records::removal(state, &member), NOW, 1).unwrap();
        assert_eq!(join(state, &first), Err(JoinRefusal::Used(2)));
    }

    #[test]
    fn a_join_takes_nothing_that_belongs_to_another() {
        let state = &mut State::new();
        let mut web = token(state, workload("web"), 9);
        join(state, &request(&web, "a")).unwrap();
        assert!(matches!(join(state, &request(&web, "a")), Err(JoinRefusal::NameTaken { .. })));
        store(state, Key::new(DATAPLANE, "default", "db-1"), Spec::from_typed(json!({})).unwrap());
        assert!(matches!(join(state, &request(&web, "db-1")), Err(JoinRefusal::DataplaneExists { .. })));
        assert!(matches!(join(state, &request(&web, "")), Err(JoinRefusal::Invalid(_))));
        web.grant = workload("db");
        assert_eq!(join(state, &request(&web, "b")), Err(JoinRefusal::UnknownToken));

        let [east, west] = ["east", "west"].map(|zone| token(state, JoinGrant::Zone { zone: zone.into() }, 9));
        assert_eq!(join(state, &request(&east, "west")).unwrap().name, "east");
        assert_eq!(join(state, &request(&east, "")), Err(JoinRefusal::ZoneTaken("east".into())));
        let online = json!({"subscriptions": [{"connectTime": "2020-01-01T00:00:00Z"}]});
        store(
            state,
            ZoneInsight::key("west"),
            Spec::from_typed(serde_json::from_value::<ZoneInsight>(online).unwrap()).unwrap(),
        );
        assert_eq!(join(state, &request(&west, "")), Err(JoinRefusal::ZoneOnline("west".into())));
    }

    #[test]
    fn a_machine_that_joins_as_another_workload_loses_its_previous_tokens() {
        let state = &mut State::new();
        let secret = MemberSecret::generate();
        let [first, same, other] = ["web", "web", "db"].map(|name| {
            let request = RedeemRequest { secret: secret.clone(), ..request(&token(state, workload(name), 1), "a") };
            join(state, &request).unwrap().token_id
        });
        assert!(first == same && first != other);
    }

    #[test]
    fn expired_records_are_collected() {
        let state = &mut State::new();
        let token = token(state, workload("web"), 1);
        join(state, &request(&token, "a")).unwrap();
        assert_eq!([0, 1, 170, 171].map(|hours| records::expired(state, NOW + HOUR * hours).len()), [0, 1, 1, 2]);
    }
}
