//! `web-1` is in the stage, and `web-2` is not. Both call `orders`.

use std::sync::Arc;

use call_stats::*;
use model::kinds::mesh_rollout::StageMembers;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use xds::Touched;
use xds::view::PolicyReach;

use crate::{DrainStage, RolloutBaseline, StageFacts, StageObservation, StageRequest};

const START: u32 = 1_800_000_000;
const NOW: u32 = START + 30;

fn calls(requests: u64, failed: u64, millis: u64) -> CallTally {
    let mut tally = CallTally { requests, ..CallTally::default() };
    tally.add_failures(FailureCause::Timeout, failed);
    tally.add_latencies(millis, requests - failed);
    tally
}

/// The calls before the rollout, of the staged proxy, and of the other one. For `edge`, both are instances of that gateway.
fn record(table: &TrafficTable, service: &str, tallies: [CallTally; 3]) {
    record_at(table, START - 60, service, tallies);
}

fn record_at(table: &TrafficTable, before: u32, service: &str, tallies: [CallTally; 3]) {
    let (kind, role) = if service == "edge" { ("mgw", CallRole::Server) } else { ("msvc", CallRole::Caller(None)) };
    let port = table.add_port(ReportedPort {
        service: format!("kri_{kind}_m___{service}_"),
        section: "80".into(),
        mesh: "m".into(),
    });
    let reports = [(before, "web-1", false), (START + 10, "web-1", true), (START + 10, "web-2", false)];
    for ((time, name, is_staged), tally) in
        reports.into_iter().zip(tallies).filter(|(_, it)| *it != CallTally::default())
    {
        let workload = Arc::new(CallingWorkload { name: "web".to_owned(), services: Vec::new() });
        let calls = TargetCalls::new(CallSide::Outbound, String::new(), [(None, tally)], &[]);
        table.record(time, &ReportingProxy { name: name.into(), workload, is_staged }, &port, role.clone(), &calls);
    }
}

fn observe(table: &TrafficTable, is_connected: bool) -> StageObservation {
    observe_stage(table, is_connected, None)
}

fn build_query() -> StageQuery {
    let proxies = [("web-1".into(), "web".into())].into();
    StageQuery { mesh: "m".to_owned(), proxies, stage_age_s: 30, rollout_age_s: 30, ..StageQuery::default() }
}

fn read_traffic(table: &TrafficTable) -> StageTraffic {
    let mut traffic = StageTraffic::default();
    let sent = serde_json::to_value(table.compare_stage(NOW, &build_query())).unwrap();
    traffic.add(serde_json::from_value(sent).unwrap());
    traffic
}

fn observe_stage(table: &TrafficTable, is_connected: bool, drain: Option<DrainStage>) -> StageObservation {
    observe_traffic(read_traffic(table), is_connected, drain)
}

fn observe_traffic(traffic: StageTraffic, is_connected: bool, drain: Option<DrainStage>) -> StageObservation {
    let query = build_query();
    let services = ["kri_msvc_m___orders_".to_owned()].into();
    let facts = StageFacts {
        request: &StageRequest::default(),
        query: &query,
        members: &StageMembers { all: false, proxies: ["web-1".to_owned()].into() },
        traffic: &traffic,
        reach: &[PolicyReach { proxies: Touched::All, services, ..PolicyReach::default() }],
        answered: &is_connected.then(|| ("web-1".into(), true)).into_iter().collect(),
        rejections: Vec::new(),
        served: [].into(),
        others: 1,
        is_online: &|_| false,
        thresholds: TrafficThresholds::default(),
        drain,
    };
    facts.observe()
}

#[test]
fn old_failures_are_not_blamed_on_a_change_after_a_restart() {
    let none = CallTally::default;
    let earlier = TrafficTable::new(0, 99);
    record(&earlier, "orders", [calls(1000, 150, 5), none(), none()]);
    let stored = RolloutBaseline::record("m");
    let spec = stored.encode(&RolloutBaseline::new(model::Timestamp::UNIX_EPOCH, &read_traffic(&earlier))).unwrap();
    for (failed, is_restored, is_reverted) in [(150, false, true), (150, true, false), (600, true, true)] {
        let restarted = TrafficTable::new(0, 99);
        record(&restarted, "orders", [none(), calls(1000, failed, 5), none()]);
        let mut traffic = read_traffic(&restarted);
        if is_restored {
            stored.decode(&spec).unwrap().restore(&mut traffic);
        }
        let problems = observe_traffic(traffic, true, None).problems;
        assert_eq!(!problems.is_empty(), is_reverted, "{failed}: {problems:?}");
    }
}

#[test]
fn calls_must_be_worse_than_before_and_than_elsewhere() {
    let [good, bad, none] = [(100, 2), (100, 100), (0, 0)].map(|(all, failed)| move || calls(all, failed, 5));
    let mut denied = CallTally { requests: 100, ..none() };
    denied.add_failures(FailureCause::Denied, 100);
    let lines = [
        ("all fail", [good(), bad(), good()]),
        ("a quarter fails", [calls(500, 10, 5), calls(100, 25, 5), calls(500, 10, 5)]),
        ("others are denied", [good(), bad(), denied]),
        ("the only caller", [good(), bad(), none()]),
        ("nothing to compare with", [none(), bad(), none()]),
        ("slow", [good(), calls(100, 2, 900), good()]),
        ("hanging", [good(), CallTally { waiting: 20, ..none() }, good()]),
        ("404", [good(), CallTally { client_errors: 98, ..good() }, good()]),
        ("three of three", [good(), calls(3, 3, 5), good()]),
        ("background errors", [good(), calls(100, 6, 5), good()]),
        ("a fix", [bad(), good(), bad()]),
        ("an older outage", [bad(), bad(), none()]),
        ("an outage everywhere", [good(), bad(), bad()]),
        ("its first second", [good(), calls(9, 9, 5), calls(5, 5, 5)]),
        ("no calls", [good(), none(), good()]),
    ]
    .map(|(what, tallies)| {
        let table = TrafficTable::new(0, 99);
        record(&table, "orders", tallies);
        record(&table, "unrelated", [(); 3].map(|()| calls(100_000, 0, 5)));
        let StageObservation { problems, doubt, evidence, .. } = observe(&table, true);
        let verdict = problems.first().cloned().or(doubt.map(|_| "doubt".to_owned()));
        format!("{what}: {}\n", verdict.unwrap_or_else(|| format!("{} calls speak for it", evidence[0])))
    });
    expect_test::expect![[r#"
        all fail: 100% of the calls from web to orders:80 fail (timeout): 100 of 100, against 2% before and 2% at other proxies
        a quarter fails: 25% of the calls from web to orders:80 fail (timeout): 25 of 100, against 2% before and 2% at other proxies
        others are denied: 100% of the calls from web to orders:80 fail (timeout): 100 of 100, against 2% before and 0% at other proxies
        the only caller: 100% of the calls from web to orders:80 fail (timeout): 100 of 100, against 2% before
        nothing to compare with: 100% of the calls from web to orders:80 fail (timeout): 100 of 100, against 5% tolerated
        slow: 100% of the calls from web to orders:80 are slow (over 106ms): 98 of 98, against 0% before and 0% at other proxies
        hanging: 100% of the calls from web to orders:80 wait for a response: 20 of 20, against 0% before and 0% at other proxies
        404: 98% of the calls from web to orders:80 get a client error: 98 of 100, against 0% before and 0% at other proxies
        three of three: doubt
        background errors: 94 calls speak for it
        a fix: 98 calls speak for it
        an older outage: 0 calls speak for it
        an outage everywhere: 0 calls speak for it
        its first second: doubt
        no calls: 0 calls speak for it
    "#]].assert_eq(&lines.concat());
}

#[test]
fn a_slow_canary_is_not_reverted_into_an_outage() {
    for (previous, is_slow) in [(calls(100, 0, 5), true), (calls(100, 100, 5), false)] {
        let table = TrafficTable::new(0, 99);
        record(&table, "orders", [calls(200, 0, 5), previous, CallTally::default()]);
        let [orders, canary] = ["orders", "canary"].map(|name| {
            table.add_port(ReportedPort {
                service: format!("kri_msvc_m___{name}_"),
                section: "80".into(),
                mesh: "m".into(),
            })
        });
        let workload = Arc::new(CallingWorkload { name: "web".to_owned(), services: Vec::new() });
        let proxy = ReportingProxy { name: "web-1".into(), workload, is_staged: true };
        let slow = TargetCalls::new(CallSide::Outbound, String::new(), [(None, calls(20, 0, 900))], &[]);
        table.record(START + 10, &proxy, &canary, CallRole::Caller(Some(Arc::clone(&orders.port))), &slow);
        let problems = observe(&table, true).problems.concat();
        assert_eq!(problems.contains("backend canary:80 are slow"), is_slow, "{problems}");
    }
}

#[test]
fn a_drain_may_add_the_distance_to_another_region_but_no_failures() {
    for (staged, is_reverted) in [(calls(100, 0, 250), false), (calls(100, 0, 3000), true), (calls(100, 50, 5), true)] {
        let table = TrafficTable::new(0, 99);
        record(&table, "orders", [calls(100, 0, 5), staged, CallTally::default()]);
        let problems = observe_stage(&table, true, Some(DrainStage::LeavesZone("west".to_owned()))).problems;
        assert_eq!(!problems.is_empty(), is_reverted, "{problems:?}");
    }
}

#[test]
fn the_last_failures_of_an_outage_do_not_revert_its_fix() {
    for (failed, is_reverted) in [(8, false), (100, true)] {
        let table = TrafficTable::new(0, 99);
        record_at(&table, START - 60, "orders", [calls(1000, 0, 5), CallTally::default(), CallTally::default()]);
        record_at(&table, START - 5, "orders", [calls(20, 20, 5), calls(failed, failed, 5), calls(0, 0, 5)]);
        assert_eq!(!observe(&table, true).problems.is_empty(), is_reverted, "{failed}");
    }
}

#[test]
fn two_percent_of_errors_stop_none_of_ten_thousand_stages() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..10_000 {
        let table = TrafficTable::new(0, 99);
        let sizes = [(); 3].map(|()| 1 << random.random_range(0..10));
        record(
            &table,
            "orders",
            sizes.map(|all| calls(all, (0..all).filter(|_| random.random_bool(0.02)).count() as u64, 5)),
        );
        assert_eq!(observe(&table, true).problems, [""; 0]);
    }
}

#[test]
fn a_crash_stops_a_stage_but_a_restart_or_a_new_connection_does_not() {
    let restarted = Some(true);
    let resumed = Some(false);
    for (what, ended, age_s, is_announced, back, expected) in [
        ("a crash", &["web-1"][..], 10, false, None, (1, 0)),
        ("a crash, and systemd restarts it", &["web-1"], 1, false, restarted, (1, 0)),
        ("a crash before the stage", &["web-1"], 31, false, restarted, (0, 0)),
        ("it may still return", &["web-1"], 9, false, None, (0, 1)),
        ("a reload, or another replica", &["web-1"], 20, false, resumed, (0, 0)),
        ("a restart", &["web-1"], 20, true, restarted, (0, 0)),
        ("the network of all", &["web-1", "web-2"], 20, false, None, (0, 0)),
    ] {
        let table = TrafficTable::new(0, 99);
        let mesh = "m".into();
        ended.iter().for_each(|name| table.disconnect(NOW - age_s, &mesh, &(*name).into(), is_announced));
        back.into_iter().for_each(|has_started| table.connect(&mesh, &"web-1".into(), true, has_started));
        let seen = observe(&table, back.is_some());
        assert_eq!((seen.problems.len(), seen.pending.len()), expected, "{what}");
    }
}

fn unrouted(requests: u64, failed: u64) -> CallTally {
    let mut tally = calls(requests, 0, 5);
    tally.add_failures(FailureCause::NoRoute, failed);
    tally
}

#[test]
fn a_small_lost_route_stops_a_stage_but_a_scanner_does_not() {
    for (what, usual, left, is_stopped) in
        [("the first 404s", 0, 90, true), ("a backend loses its requests", 20, 0, true), ("a scanner", 20, 90, false)]
    {
        let table = TrafficTable::new(0, 99);
        record(&table, "edge", [usual, usual + 90, usual].map(|failed| unrouted(20_000, failed)));
        record(&table, "orders", [90, left, 90].map(|all| calls(all, 0, 5)));
        record(&table, "unrelated", [(); 3].map(|()| calls(19_800, 0, 5)));
        let problems = observe(&table, true).problems.concat();
        assert_eq!(
            problems.starts_with("0.") && problems.contains("fail (no route)"),
            is_stopped,
            "{what}: {problems}"
        );
    }
}

#[test]
fn requests_without_a_route_count_as_failed_calls() {
    let table = TrafficTable::new(0, 99);
    record(&table, "edge", [0, 100, 0].map(|failed| unrouted(100, failed)));
    record(&table, "orders", [100, 0, 100].map(|all| calls(all, 0, 5)));
    let counts = observe(&table, true).calls;
    assert_eq!([counts.staged, counts.before].map(|it| (it.failed, it.total)), [(100, 100), (0, 100)]);
}
