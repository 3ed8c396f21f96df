//! Reports go into a table, and come out as answers.

use std::sync::Arc;

use proptest::prelude::*;

use crate::*;

const START: u32 = 1_800_000_000;

fn record_calls(table: &TrafficTable, now: u32, caller: &str, calls: &TargetCalls) {
    let workload = Arc::new(CallingWorkload { name: caller.to_owned(), services: Vec::new() });
    let port = table.add_port(ReportedPort { service: "orders".to_owned(), section: "80".into(), mesh: "m".into() });
    table.record(
        now,
        &ReportingProxy { name: caller.into(), workload, is_staged: false },
        &port,
        CallRole::Caller(None),
        calls,
    );
}

fn record(table: &TrafficTable, now: u32, caller: &str, requests: u64, failed: u64) {
    let mut tally = CallTally { requests, ..CallTally::default() };
    tally.add_failures(FailureCause::Timeout, failed);
    let samples = Vec::from_iter((failed > 0).then(FailureSample::default));
    let calls = TargetCalls::new(CallSide::Outbound, String::new(), [(None, tally)], &samples);
    record_calls(table, now, caller, &calls);
}

/// The answer as another replica reads it.
fn ask(table: &TrafficTable, [own_now, now]: [u32; 2], series: SeriesFilter) -> TrafficSnapshot {
    let snapshot = table.query(own_now, &TrafficQuery { mesh: Some("m".to_owned()), ..TrafficQuery::new(series, now) });
    serde_json::from_value(serde_json::to_value(snapshot).unwrap()).unwrap()
}

const DETAILS: SeriesFilter = SeriesFilter::Details { with_outgoing: false };

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn each_window_has_exactly_its_calls(pauses in prop::collection::vec(0..60_u32, 1..200), window_s in 1..=RETENTION_S) {
        let table = TrafficTable::new(1, 9);
        let mut now = START;
        let mut times = Vec::new();
        for pause in pauses {
            now += pause;
            record(&table, now, "web", 1, 0);
            times.push(now);
        }
        for window_s in [window_s, 30, 60, 61, 600, 601] {
            let expected = times.iter().filter(|time| **time >= window_start(now, window_s)).count() as u64;
            let sums = ask(&table, [now; 2], SeriesFilter::Sums { window_s, with_callers: true }).ports.remove(0).series;
            prop_assert_eq!(Vec::from_iter(sums.iter().map(|(_, it)| it.sum_since(0).requests)), [expected; 2]);
        }
    }
}

#[test]
fn memory_is_bounded_and_a_full_table_says_so() {
    let table = TrafficTable::new(1, 2);
    let end = START + 2 * RETENTION_S;
    for now in (START..=end).step_by(5) {
        record(&table, now, "web", 10, 1);
        record(&table, now, "batch", 10, (now == end - 600).into());
    }
    let mut answer = TrafficSnapshot::merge(vec![ask(&table, [end; 2], DETAILS)]);
    let PortSnapshot { series, failures, .. } = answer.ports.remove(0);
    assert_eq!(
        Vec::from_iter(series.iter().map(|(_, it)| (it.0.len(), it.sum_since(end).requests))),
        [(72, 20), (32, 10)]
    );
    assert_eq!((failures.len(), &*failures[0].proxy), (40, "batch"), "a noisy caller displaces no other");
    assert_eq!(answer.gaps, [(TrafficGap::TableFull, end)].into());

    table.expire(end + 2 * RETENTION_S, |_, _| false);
    assert_eq!((table.series(), table.list_ports().len(), ask(&table, [end; 2], DETAILS).gaps.len()), (0, 0, 0));
}

#[test]
fn replicas_add_up_despite_their_clocks_and_a_lost_one_is_noticed() {
    let [first, second] = [1, 2].map(|id| TrafficTable::new(id, 9));
    let late = START + 86_400;
    record(&first, START - 10, "web", 3, 3);
    record(&second, late - 10, "web", 2, 2);
    second.add_previous_table(late - 10, &"m".into(), 1);
    let suspects = SeriesFilter::Suspects(TrafficThresholds { replicas: 2, ..TrafficThresholds::default() });
    let answers = vec![ask(&first, [START; 2], suspects), ask(&second, [late, START], suspects)];

    assert_eq!(TrafficSnapshot::merge(answers[1..].to_vec()).gaps, [(TrafficGap::Restart, START - 10)].into());
    let both = TrafficSnapshot::merge(answers);
    assert!(both.gaps.is_empty() && both.ports[0].is_suspect, "neither has five failures, but their sum has");
    assert_eq!(both.ports[0].series[0].1.sum_since(0).requests, 5);
}

#[test]
fn batches_keep_the_time_of_their_calls_and_a_malformed_report_spoils_no_other() {
    let table = TrafficTable::new(1, 9);
    let addresses = ["10.0.0.1:80", "[fd00::1]:443"].map(|it| it.parse().unwrap());
    let rows = addresses.map(|address| (Some(address), CallTally { requests: 1, ..CallTally::default() }));
    let calls = TargetCalls::new(CallSide::Outbound, String::new(), rows, &[]);
    let mut malformed = calls.clone();
    malformed.endpoints.truncate(3);
    for now in [START, START + 4, START + 20] {
        record_calls(&table, now, "web", &malformed);
        (0..500).for_each(|_| record_calls(&table, now, "web", &calls));
    }
    let series = ask(&table, [START + 30; 2], DETAILS).ports.remove(0).series;
    for address in addresses {
        let (_, timeline) = series.iter().find(|(subject, _)| *subject == SeriesSubject::Endpoint(address)).unwrap();
        let counts = Vec::from_iter(timeline.0.iter().map(|it| (it.start - START, it.tally.requests)));
        assert_eq!(counts, [(0, 1000), (20, 500)]);
    }
}

proptest! {
    #[test]
    fn the_search_skips_no_series_with_a_symptom(
        reports in prop::collection::vec((1..20_u32, 0..=20_u64), 1..12), divisor in 1..6_u64, kind in 0..8_u8, replicas in 1..4_u32,
    ) {
        let table = TrafficTable::new(1, 9);
        let mut now = START;
        for (pause, bad) in [(0, 0), (5, 0)].into_iter().chain(reports) {
            let mut tally = CallTally { requests: 20, ..CallTally::default() };
            let bad = bad / divisor;
            tally.add_latencies(1, 20 - bad);
            match kind {
                0 => tally.add_failures(FailureCause::Timeout, bad),
                1 => tally.add_latencies(110, bad),
                2 => tally.waiting = bad,
                3 => tally.failed_connects = bad,
                4 => tally.unanswered = bad,
                5 => tally.cancelled = bad,
                6 => tally.stalled = 3 * bad,
                _ => tally.client_errors = bad,
            }
            now += pause;
            record_calls(&table, now, "web", &TargetCalls::new(CallSide::Outbound, String::new(), [(None, tally)], &[]));
        }
        let thresholds = TrafficThresholds { replicas, ..TrafficThresholds::default() };
        let now = now + 5;
        let all = ask(&table, [now; 2], DETAILS).ports.remove(0).series;
        let found = thresholds.find_symptoms(&Vec::from_iter(all.iter().map(|(subject, it)| (subject, it))), now);
        prop_assert_eq!(ask(&table, [now; 2], SeriesFilter::Suspects(thresholds)).ports[0].is_suspect, !found.is_empty());
    }
}
