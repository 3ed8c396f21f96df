//! The verdict on the only stage before `all`, of two policies with one proxy each in the zone `east`.

use model::Timestamp;
use model::kinds::mesh_rollout::{MeshRollout, RolloutStatus};
use serde_json::{Value, json};

use super::selection::zone;
use crate::ZoneResults;
use crate::progress::Progress;

/// The zones give the same answers when the stage begins and after so many seconds. A zone without one is offline.
fn judge(edit: fn(&mut Value), answers: &Value, seconds: i64) -> String {
    let policies = ["a", "b"].map(|name| json!({"type": "MeshTimeout", "name": name}));
    let mut spec =
        json!({"policies": policies, "strategy": {"pause": "10s", "stages": [{"proxies": 1}, {"proxies": "all"}]}});
    edit(&mut spec);
    let spec: MeshRollout = serde_json::from_value(spec).unwrap();
    let status = RolloutStatus { policies: vec![Default::default(); 2], ..RolloutStatus::default() };
    let mut progress = Progress { spec: &spec, status, now: Timestamp::UNIX_EPOCH, is_automatic: false };
    let candidates = [("east".to_owned(), zone(&[("web-1", 99, 0), ("db-1", 99, 1)]))].into();
    progress.begin(
        0,
        &ZoneResults { answers: candidates, missing: [("kuma".into(), "it runs Kuma".into())].into() },
        |_| true,
    );
    assert_eq!(
        Vec::from_iter(&progress.status.notes),
        ["Zone kuma is in no stage, and gets the policies untested: it runs Kuma."]
    );
    let missing =
        ["east", "west"].into_iter().filter(|zone| answers[zone].is_null()).map(|it| (it.into(), "offline".into()));
    let zones = ZoneResults { answers: serde_json::from_value(answers.clone()).unwrap(), missing: missing.collect() };
    progress.judge(&zones);
    progress.now = Timestamp::from_second(seconds).unwrap();
    let step = progress.judge(&zones);
    let RolloutStatus { phase, message, problems, .. } = progress.status;
    if step == crate::progress::Step::Begin(1) {
        "passed".to_owned()
    } else {
        format!("{step:?}, {phase:?}: {}", problems.first().unwrap_or(&message))
    }
}

#[test]
fn a_stage_passes_only_with_evidence() {
    let east = |evidence: [u64; 2]| {
        let counts = json!({"total": evidence[0], "failed": 0});
        let calls = json!({"staged": counts, "before": counts, "others": counts});
        json!({"east": {"running": 2, "evidence": evidence, "calls": calls, "served": ["db"]}})
    };
    let from_west = |service: &str| json!({"east": east([20; 2])["east"], "west": {"remoteProblems": {"east": {service: "calls fail"}}}});
    let plain: fn(&mut Value) = |_| {};
    let lines = [
        ("during the pause", plain, east([20; 2]), 9),
        ("after it", plain, east([20; 2]), 10),
        ("manual", |it| it["strategy"]["stages"][0]["manual"] = json!(true), east([20; 2]), 10),
        ("few calls", plain, east([19; 2]), 29),
        ("too few calls to wait for", plain, east([1; 2]), 30),
        ("none for one policy, before the covering stage", plain, east([999, 0]), 30),
        ("idle", plain, east([0; 2]), 10),
        ("idle, continue", |it| it["strategy"]["withoutTraffic"] = json!("Continue"), east([0; 2]), 10),
        ("promoted", |it| it["promoted"] = json!(1), east([0; 2]), 0),
        ("promoted too late", |it| it["promoted"] = json!(1), json!({"east": {"problems": ["calls fail"]}}), 0),
        ("its proxies have left", plain, json!({"east": {}}), 30),
        ("a proxy hangs", plain, json!({"east": {"running": 1, "pending": ["db-1"], "evidence": [99, 99]}}), 61),
        ("its zone is offline", |it| it["strategy"]["withoutTraffic"] = json!("Continue"), json!({"west": {}}), 61),
        (
            "a zone in no stage claims evidence",
            plain,
            json!({"east": east([0; 2])["east"], "west": east([99; 2])["east"]}),
            30,
        ),
        ("callers in another zone", plain, from_west("db"), 10),
        ("their calls to another service", plain, from_west("mail"), 10),
    ]
    .map(|(what, edit, answers, seconds)| format!("{what}: {}\n", judge(edit, &answers, seconds)));
    expect_test::expect![[r#"
        during the pause: Stay, Progressing: observing its calls for 10s
        after it: passed
        manual: Stay, Paused: waiting for approval
        few calls: Stay, Progressing: waiting for more calls
        too few calls to wait for: Stay, Paused: there is no evidence: fewer than 20 calls that the change applies to have succeeded
        none for one policy, before the covering stage: passed
        idle: Stay, Paused: there is no evidence: fewer than 20 calls that the change applies to have succeeded
        idle, continue: passed
        promoted: passed
        promoted too late: Stay, Reverted: In zone east, calls fail
        its proxies have left: Begin(0), Paused: there is no evidence: no proxy of this stage is connected
        a proxy hangs: Stay, Reverted: proxy db-1 has not accepted the change in 60s
        its zone is offline: Stay, Paused: waiting for zone east: offline
        a zone in no stage claims evidence: Stay, Paused: there is no evidence: fewer than 20 calls that the change applies to have succeeded
        callers in another zone: Stay, Reverted: In zone west, calls fail
        their calls to another service: passed
    "#]].assert_eq(&lines.concat());
}

#[test]
fn a_zone_that_does_not_answer_neither_skips_a_stage_nor_fails_it() {
    let spec = MeshRollout { policies: vec![Default::default()], ..MeshRollout::default() };
    let status = RolloutStatus { policies: vec![Default::default()], ..RolloutStatus::default() };
    let mut progress = Progress { spec: &spec, status, now: Timestamp::UNIX_EPOCH, is_automatic: false };
    let offline = || [("east".to_owned(), "offline".to_owned())].into();
    let answers = [("east".to_owned(), zone(&[("web-1", 99, 0), ("web-2", 99, 0)]))].into();
    progress.begin(0, &ZoneResults { answers, missing: [].into() }, |_| true);
    progress.begin(1, &ZoneResults { answers: [].into(), missing: offline() }, |_| true);
    assert_eq!((progress.status.stages.len(), &*progress.status.message), (1, "waiting for zone east: offline"));

    progress.now = Timestamp::from_second(600).unwrap();
    progress.judge(&ZoneResults { answers: [].into(), missing: offline() });
    let answers = serde_json::from_value(json!({"east": {"pending": ["web-1"]}})).unwrap();
    progress.judge(&ZoneResults { answers, missing: [].into() });
    assert_eq!(progress.status.message, "waiting for proxy web-1");
}

#[test]
fn calls_that_would_break_must_be_accepted_exactly() {
    for (accepted, is_automatic, expected) in [
        ("", false, "Reverted: If that is intended, add --accept web:db,web:mail"),
        (
            "web:db",
            true,
            "Reverted: If that is intended, add to the labels of the policy: `accept.rollout.kuma.io/web: db_mail`",
        ),
        ("web:db web:mail", false, "Progressing: "),
    ] {
        let accept = accepted.split_whitespace().map(|pair| pair.parse().unwrap()).collect();
        let spec = MeshRollout { policies: vec![Default::default()], accept, ..MeshRollout::default() };
        let status = RolloutStatus { policies: vec![Default::default()], ..RolloutStatus::default() };
        let mut progress = Progress { spec: &spec, status, now: Timestamp::UNIX_EPOCH, is_automatic };
        let mut east = zone(&[("web-1", 99, 0)]);
        east.broken = ["web:db", "web:mail"].map(|pair| (pair.parse().unwrap(), "denied".to_owned())).into();
        progress.begin(0, &ZoneResults { answers: [("east".to_owned(), east)].into(), missing: [].into() }, |_| true);
        let RolloutStatus { phase, mut problems, members, .. } = progress.status;
        assert_eq!(format!("{phase:?}: {}", problems.pop().unwrap_or_default()), expected);
        assert_eq!(members.is_empty(), phase.has_ended());
    }
}

/// The message of a covering stage in which only the first of two policies has had calls.
fn judge_covering_stage(kinds: [&str; 2], backend: Option<&str>) -> String {
    let policies = json!([{"type": kinds[0], "name": "a"}, {"type": kinds[1], "name": "b"}]);
    let strategy = json!({"pause": "10s", "backend": backend, "stages": [{"proxies": 1}, {"proxies": "all"}]});
    let spec: MeshRollout = serde_json::from_value(json!({"policies": policies, "strategy": strategy})).unwrap();
    let status = RolloutStatus { policies: vec![Default::default(); 2], ..RolloutStatus::default() };
    let mut progress = Progress { spec: &spec, status, now: Timestamp::UNIX_EPOCH, is_automatic: false };
    let answers = [("east".to_owned(), zone(&[("web-1", 99, 0), ("web-2", 99, 0), ("db-1", 1, 1)]))].into();
    let candidates = ZoneResults { answers, missing: [].into() };
    progress.begin(0, &candidates, |_| true);
    progress.begin(1, &candidates, |_| true);
    assert_eq!(progress.status.members["east"].to_string(), "db-1, web-1");
    let answers = serde_json::from_value(json!({"east": {"running": 2, "evidence": [999, 0]}})).unwrap();
    let observed = ZoneResults { answers, missing: [].into() };
    for seconds in [0, 30] {
        progress.now = Timestamp::from_second(seconds).unwrap();
        progress.judge(&observed);
    }
    progress.status.message
}

#[test]
fn no_whole_zone_gets_a_policy_that_the_covering_stage_has_not_tested() {
    assert_eq!(
        judge_covering_stage(["MeshTimeout"; 2], None),
        "there is no evidence: too few calls have tested MeshTimeout b"
    );
}

#[test]
fn the_routes_of_a_canary_share_their_evidence_if_they_have_the_same_kind() {
    assert!(!judge_covering_stage(["MeshHTTPRoute"; 2], Some("v2")).contains("no evidence"));
    assert!(judge_covering_stage(["MeshHTTPRoute", "MeshTCPRoute"], Some("v2")).contains("MeshTCPRoute b"));
}
