//! Timelines and their symptoms.

use super::*;

const NOW: u32 = 1_800_000_004;

/// A timeline from phases: for how many seconds each bucket of five seconds has which calls.
fn build(phases: &[(u32, CallTally)]) -> Timeline {
    let tallies: Vec<_> = phases.iter().flat_map(|(seconds, tally)| (0..seconds / 5).map(move |_| tally)).collect();
    let buckets = tallies.iter().zip((NOW + 1 - 5 * tallies.len() as u32..).step_by(5));
    let buckets = buckets.filter(|(tally, _)| ***tally != CallTally::default());
    Timeline(
        buckets.map(|(tally, start)| TimeBucket { start, first_failure_s: None, tally: (*tally).clone() }).collect(),
    )
}

fn calls(requests: u64, failed: u64, millis: u64) -> CallTally {
    let mut tally = CallTally { requests, ..CallTally::default() };
    tally.add_failures(FailureCause::Timeout, failed);
    tally.add_latencies(millis, requests - failed);
    tally
}

/// The symptoms, and for how many seconds they have lasted.
fn judge(timeline: &Timeline) -> Vec<(Symptom, u32)> {
    let found = TrafficThresholds::default().find_symptoms(&[(&SeriesSubject::Sent, timeline)], NOW);
    found.into_iter().map(|(_, episode)| (episode.symptom, NOW + 1 - episode.since)).collect()
}

#[test]
fn a_symptom_begins_and_ends_with_its_calls() {
    let good = |s| (s, calls(25, 0, 5));
    let bad = |s| (s, calls(25, 25, 5));
    let idle = |s| (s, CallTally::default());
    let failing = Symptom::Failing(FailureCause::Timeout);
    let waiting = |tally| CallTally { waiting: 5, ..tally };
    let rarely = Vec::from_iter((0..5).flat_map(|_| [(5, calls(1, 1, 5)), idle(40)]));
    let stalled = |requests| CallTally { stalled: 4, streaming: 4, ..calls(requests, 0, 5) };
    let cancelled = |cancelled| CallTally { cancelled, ..calls(25, 0, 5) };
    for (what, phases, expected) in [
        ("healthy", vec![good(300)], None),
        ("an outage", vec![good(300), bad(10)], Some((failing, 10))),
        ("a long one", vec![good(300), bad(1800)], Some((failing, 1800))),
        ("a few percent of many", vec![(300, calls(1000, 10, 5)), (60, calls(1000, 60, 5))], Some((failing, 60))),
        ("below the threshold", vec![(300, calls(1000, 45, 5))], None),
        ("four calls", vec![(5, calls(4, 4, 5)), idle(10)], None),
        ("a quiet caller", rarely, Some((failing, 225))),
        ("fixed", vec![bad(300), (5, calls(1, 0, 5))], None),
        ("nothing shows that it is fixed", vec![bad(10), idle(30)], Some((failing, 40))),
        ("idle since", vec![bad(10), idle(70)], None),
        ("again", vec![bad(100), good(60), (10, calls(25, 12, 5))], Some((failing, 10))),
        ("slow", vec![good(60), (20, calls(25, 0, 400))], Some((Symptom::Slow, 20))),
        ("always slow", vec![(300, calls(25, 0, 2000))], None),
        ("slower, but fast", vec![good(60), (20, calls(25, 0, 60))], None),
        ("hanging", vec![good(60), idle(10), (5, waiting(CallTally::default()))], Some((Symptom::Waiting, 15))),
        ("long polls", vec![(300, waiting(calls(1, 0, 55_000)))], None),
        ("stalled", vec![good(60), (20, stalled(0))], Some((Symptom::Stalled, 25))),
        ("idle streams at night", vec![(300, stalled(100)), (60, stalled(0))], None),
        ("some users cancel", vec![good(60), (60, cancelled(5))], None),
        ("most clients leave", vec![good(60), (20, cancelled(20))], Some((Symptom::Cancelled, 20))),
    ] {
        assert_eq!(judge(&build(&phases)), Vec::from_iter(expected), "{what}");
    }
}

#[test]
fn one_percent_of_errors_is_no_symptom_in_thousands_of_series() {
    let mut state = 1_u64;
    let mut fails = |_: &u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33).is_multiple_of(100)
    };
    for per_bucket in [1, 2, 5, 10, 25].repeat(1000) {
        let phases = [(); 12].map(|()| (5, calls(per_bucket, (0..per_bucket).filter(&mut fails).count() as u64, 5)));
        assert_eq!(judge(&build(&phases)), [], "{phases:?}");
    }
}

#[test]
fn calls_have_stopped_only_if_they_were_steady_until_a_change() {
    let steady = |seconds| (seconds, calls(5, 0, 5));
    let idle = |seconds| (seconds, CallTally::default());
    for (what, phases, change_age_s, has_stopped) in [
        ("stopped", vec![steady(120), idle(40)], 45, true),
        ("a short pause", vec![steady(120), idle(15)], 20, false),
        ("an earlier change", vec![steady(120), idle(40)], 100, false),
        ("a batch", vec![steady(30), idle(40)], 45, false),
        ("a job that pauses", vec![steady(90), idle(30), steady(20), idle(40)], 45, false),
    ] {
        assert_eq!(build(&phases).find_stop(&[NOW - change_age_s], NOW).is_some(), has_stopped, "{what}");
    }
}

#[test]
fn a_baseline_keeps_an_episode_whose_past_is_lost() {
    let whole = build(&[(120, calls(25, 0, 5)), (100, calls(25, 0, 400))]);
    let (_, episode) = TrafficThresholds::default().find_symptoms(&[(&SeriesSubject::Sent, &whole)], NOW).remove(0);
    let after_restart = Timeline(whole.since(NOW - 20).to_vec());
    assert_eq!(judge(&after_restart), []);
    assert_eq!(judge(&after_restart.with_past(&episode.to_baseline())), [(Symptom::Slow, 100)]);
}

#[test]
fn the_time_between_two_samples_is_no_recovery() {
    let pool = (300, CallTally { active_connections: 3, ..CallTally::default() });
    let reconnects = |unanswered| (5, CallTally { connections: 12, unanswered, ..CallTally::default() });
    for buckets in 4..12 {
        let hanging = (0..buckets).map(|index| reconnects(if index % 2 == 1 { 24 } else { 0 }));
        let found = judge(&build(&Vec::from_iter([pool.clone()].into_iter().chain(hanging))));
        assert!(matches!(found[..], [(Symptom::Unanswered, _)]), "{buckets}: {found:?}");
    }
}
