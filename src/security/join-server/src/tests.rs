//! Decisions about joins, on a state in memory.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api_types::MachineRevocation;
use identity::token::{JoinedMember, PlatformIdentity, PlatformRequirement};
use jiff::SignedDuration;
use join_client::messages::RedeemRequest;
use join_client::{JoinGrant, JoinRefusal, JoinToken, MemberSecret, TrustAnchors};
use model::kinds::dataplane::{Presence, Registration};
use model::kinds::zone_insight::ZoneInsight;
use model::labels::Site;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH};
use model::{Key, Labels, Spec, Timestamp};
use oidc::VerifiedPlatformToken;
use serde_json::json;
use store::{State, Txn};

use crate::RefusedJoins;
use crate::records::{self, JoinTokenRecord};
use crate::redeem::{JoinAttempt, redeem};
use crate::revoke::{revoke_joins, revoke_machine};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;
const HOUR: SignedDuration = SignedDuration::from_hours(1);

static ANCHORS: LazyLock<TrustAnchors> = LazyLock::new(|| anchors("AAAA"));

fn anchors(base64: &str) -> TrustAnchors {
    TrustAnchors::from_pem(&format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n"))
}

/// An attempt from `10.0.0.<host>`.
fn attempt(host: u8, now: Timestamp) -> JoinAttempt<'static> {
    JoinAttempt {
        address: [10, 0, 0, host].into(),
        now,
        anchors: &ANCHORS,
        series: "series",
        is_in_cluster: false,
        platform_token: None,
    }
}

fn store(state: &mut State, key: Key, spec: Spec) {
    state.apply(&Txn::new().put(key, Labels::new(), spec), NOW, 1).unwrap();
}

fn token(state: &mut State, grant: JoinGrant, uses: u32) -> JoinToken {
    store(state, Key::global(MESH, "default"), Spec::from_typed(json!({})).unwrap());
    let token = JoinToken::generate(Vec::new(), grant, &ANCHORS, NOW + HOUR);
    let record = JoinTokenRecord { uses, used: 0, expires: NOW + HOUR, lifetime_s: 7200, ..JoinTokenRecord::default() };
    let txn = records::put(Txn::new(), state, &JoinTokenRecord::record(&token.id()), &record).unwrap();
    state.apply(&txn, NOW, 1).unwrap();
    token
}

fn workload(name: &str) -> JoinGrant {
    JoinGrant::Workload { mesh: "default".to_owned(), workload: name.to_owned(), labels: [].into() }
}

fn request(token: &JoinToken, name: &str) -> RedeemRequest {
    RedeemRequest {
        token: token.clone(),
        name: name.into(),
        secret: MemberSecret::generate(),
        meshes: Vec::new(),
        platform_token: None,
    }
}

fn join(state: &mut State, request: &RedeemRequest) -> Result<JoinedMember, JoinRefusal> {
    let (member, txn) = redeem(state, request, &attempt(1, NOW))?;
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
    let (_, concurrent) = redeem(state, &request(&token, "c"), &attempt(1, NOW)).unwrap();
    join(state, &request(&token, "b")).unwrap();
    assert!(state.apply(&concurrent, NOW, 1).is_err());
    assert_eq!(join(state, &request(&token, "c")), Err(JoinRefusal::Used(2)));
    assert_eq!(redeem(state, &first, &attempt(1, NOW + HOUR)).unwrap_err(), JoinRefusal::Expired(NOW + HOUR));
    state.apply(&records::removal(state, &member), NOW, 1).unwrap();
    assert_eq!(join(state, &first), Err(JoinRefusal::Used(2)));
}

#[test]
fn a_join_takes_nothing_that_belongs_to_another() {
    let state = &mut State::new();
    let mut web = token(state, workload("web"), 9);
    join(state, &request(&web, "a")).unwrap();
    assert!(matches!(redeem(state, &request(&web, "a"), &attempt(2, NOW)), Err(JoinRefusal::NameTaken { .. })));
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
fn in_a_cluster_a_machine_takes_no_name_of_a_pod_or_of_another_machine() {
    let state = &mut State::new();
    let [web, db] = ["web", "db"].map(|name| token(state, workload(name), 9));
    store(state, Key::global(MESH, "other"), Spec::from_typed(json!({})).unwrap());
    let grant = JoinGrant::Workload { mesh: "other".to_owned(), workload: "api".to_owned(), labels: [].into() };
    let of_other_mesh = token(state, grant, 9);
    join(state, &request(&web, "a")).unwrap();
    let in_cluster = JoinAttempt { is_in_cluster: true, ..attempt(1, NOW) };
    for (token, name, expected) in
        [(&web, "web-1.shop", "have dots"), (&db, "a", "another machine has"), (&of_other_mesh, "a", "another mesh")]
    {
        let refusal = redeem(state, &request(token, name), &in_cluster).unwrap_err();
        assert!(refusal.to_string().contains(expected), "{refusal}");
    }
}

#[test]
fn a_machine_that_joins_with_other_labels_keeps_its_id_and_gets_the_new_labels() {
    let state = &mut State::new();
    let first = request(&token(state, workload("web"), 1), "a");
    let before = join(state, &first).unwrap();
    let stored = serde_json::to_value(&before.grant).unwrap();
    assert_eq!(stored, json!({"workload": {"mesh": "default", "workload": "web"}}));

    let labels = [("tier".to_owned(), Some("db".to_owned()))].into();
    let grant = JoinGrant::Workload { mesh: "default".to_owned(), workload: "web".to_owned(), labels };
    let second = RedeemRequest { token: token(state, grant.clone(), 1), ..first };
    let after = join(state, &second).unwrap();
    assert_eq!((after.token_id, after.grant), (before.token_id, grant));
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

#[test]
fn the_token_of_a_platform_admits_one_machine_and_no_compromised_one() {
    let state = &mut State::new();
    let issuer = "https://cloud.example".to_owned();
    let [web, db] = [("web", "sub"), ("db", "host.id")].map(|(name, claim)| {
        let token = token(state, workload(name), 9);
        let mut record = JoinTokenRecord::find(state, &token.id()).unwrap();
        let requirement = json!({"issuer": issuer, "requiredClaims": {}, "machineClaim": claim});
        record.platform = Some(serde_json::from_value::<PlatformRequirement>(requirement).unwrap());
        let txn = records::put(Txn::new(), state, &JoinTokenRecord::record(&token.id()), &record).unwrap();
        state.apply(&txn, NOW, 1).unwrap();
        token
    });
    let join_as = |state: &mut State, request: &RedeemRequest, machine: &str, fingerprint: &str| {
        let claims =
            BTreeMap::from(["sub", "host.id"].map(|claim| (claim.to_owned(), format!("{claim} of {machine}"))));
        let claim = JoinTokenRecord::find(state, &request.token.id()).unwrap().platform.unwrap().machine_claim;
        let identity = PlatformIdentity { issuer: issuer.clone(), id: claims[&claim].clone(), claim };
        let verified =
            VerifiedPlatformToken { identity, claims, fingerprint: fingerprint.to_owned(), expires: NOW + HOUR };
        let attempt = JoinAttempt { platform_token: Some(&verified), ..attempt(1, NOW) };
        let (_, txn) = redeem(state, request, &attempt).map_err(|refusal| refusal.to_string())?;
        state.apply(&txn, NOW, 1).unwrap();
        Ok::<_, String>(())
    };
    let first = request(&web, "a");
    assert!(matches!(join(state, &first), Err(JoinRefusal::PlatformToken(_))));
    for _ in 0..2 {
        assert_eq!(join_as(state, &first, "i-1", "t1"), Ok(()));
    }
    assert!(join_as(state, &request(&db, "b"), "i-1", "t1").unwrap_err().contains("already admitted"));
    for token in [&web, &db] {
        assert!(join_as(state, &request(token, "spare"), "i-1", "t2").unwrap_err().contains("has already joined"));
    }

    let machine = MachineRevocation { mesh: "default".into(), name: "a".into(), zone: None, is_compromised: true };
    let (_, txn) = revoke_machine(state, &machine, &Site::universal_zone("east"), NOW).unwrap();
    state.apply(&txn, NOW, 1).unwrap();
    for token in [&web, &db] {
        assert!(join_as(state, &request(token, "c"), "i-1", "t3").unwrap_err().contains("was revoked"));
    }
    assert_eq!(join_as(state, &request(&web, "c"), "i-2", "t4"), Ok(()));
    let count_expired = |now| {
        records::expired(state, now).iter().filter(|(key, _)| key.name.starts_with(records::PLATFORM_PREFIX)).count()
    };
    assert_eq!([NOW + HOUR, NOW + HOUR * 2].map(count_expired), [0, 4]);
}

#[test]
fn a_join_token_ends_with_the_ca_that_it_pins() {
    let state = &mut State::new();
    let request = request(&token(state, workload("web"), 1), "a");
    let refusal = redeem(state, &request, &JoinAttempt { anchors: &anchors("BBBB"), ..attempt(1, NOW) });
    assert_eq!(refusal.unwrap_err(), JoinRefusal::CaReplaced);
}

#[test]
fn only_a_successor_takes_the_name_of_a_machine_that_is_gone() {
    let serving = Some(Presence::Serving);
    let offline = Some(Presence::Offline(NOW));
    // The holder has joined as `web` from host 1. An error tells whether to retry.
    for (case, presence, is_connected, age_s, name, host, expected) in [
        ("shut down", None, false, 60, "web", 2, Ok(())),
        ("lost power", offline, false, 60, "web", 2, Ok(())),
        ("another workload at its address", serving, false, 5, "db", 1, Ok(())),
        ("another workload elsewhere", None, false, 60, "db", 2, Err(false)),
        ("connected", serving, true, 60, "web", 2, Err(false)),
        ("its connection has not timed out", serving, true, 60, "web", 1, Err(true)),
        ("reconnecting", serving, false, 60, "web", 2, Err(true)),
        ("starting", None, false, 5, "web", 2, Err(true)),
    ] {
        let state = &mut State::new();
        let dataplane = Key::new(DATAPLANE, "default", "a");
        let [first, second] = ["web", name].map(|name| request(&token(state, workload(name), 1), "a"));
        let token_id = join(state, &first).unwrap().token_id;
        if let Some(presence) = presence {
            store(state, dataplane.clone(), Spec::from_typed(json!({})).unwrap());
            let status = Registration { token_id: token_id.clone(), presence, ..Registration::default() };
            state.apply(&Txn::new().put_status(dataplane.clone(), Spec::from_typed(status).unwrap()), NOW, 1).unwrap();
        }
        if is_connected {
            let insight = DATAPLANE_INSIGHT.codec.admit(json!({"subscriptions": [{"connectTime": NOW}]})).unwrap();
            store(state, Key::new(DATAPLANE_INSIGHT, "default", "a"), insight);
        }
        let result = match redeem(state, &second, &attempt(host, NOW + SignedDuration::from_secs(age_s))) {
            Ok((member, txn)) => {
                state.apply(&txn, NOW, 1).unwrap();
                assert!(member.token_id != token_id && state.get(&dataplane).is_none(), "{case}");
                Ok(())
            }
            Err(JoinRefusal::NameTaken { retry, .. }) => Err(retry),
            Err(other) => panic!("{case}: {other}"),
        };
        assert_eq!(result, expected, "{case}");
    }
}

#[test]
fn a_refusal_is_reported_until_its_machine_joins_and_quotes_no_anonymous_client() {
    let state = &mut State::new();
    let refusals = RefusedJoins::default();
    let known = token(state, workload("web"), 1);
    let unknown = token(&mut State::new(), workload("web"), 1);
    for (token, name, host) in [(&known, "a", 1), (&unknown, "b", 2), (&unknown, "c", 3)] {
        refusals.record(state, &request(token, name), &attempt(host, NOW - HOUR), &JoinRefusal::UnknownToken);
    }
    let names = |state: &State| refusals.report(state).iter().map(|it| it.key.name.to_string()).collect::<Vec<_>>();
    assert_eq!(names(state), ["a", "default"]);
    join(state, &request(&known, "other-name")).unwrap();
    assert_eq!(names(state), ["default"]);

    for count in 2..=102 {
        refusals.record(state, &request(&known, &format!("vm-{count}")), &attempt(4, NOW), &JoinRefusal::UnknownToken);
        assert_eq!(refusals.report(state)[0].message.starts_with("more than 100 joins were refused"), count > 100);
    }
}

#[test]
fn a_revocation_of_joins_ends_all_join_tokens_and_spares_older_members() {
    for (within_seconds, members) in [(3599, 1), (3600, 0), (u64::MAX, 0)] {
        let state = &mut State::new();
        let token = token(state, workload("web"), 9);
        join(state, &request(&token, "a")).unwrap();
        let (_, txn) = revoke_joins(state, within_seconds, NOW + HOUR).unwrap();
        state.apply(&txn, NOW, 1).unwrap();
        assert_eq!(records::members(state).count(), members);
        assert_eq!(join(state, &request(&token, "b")), Err(JoinRefusal::UnknownToken));
    }
}
