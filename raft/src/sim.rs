//! Simulates a group of replicas in virtual time. The network and the disks fail at random, and an oracle checks that the
//! responses to clients were correct. Each replica runs on its own simulated host, a `Machine`, with the real log,
//! sled and snapshots: the faults of a disk are injected below them.
//!
//! Time comes from tokio's paused clock. Faults, client operations, delays and election timeouts are all derived from
//! one seed. With `--cfg tokio_unstable`, which `.cargo/config.toml` sets, the seed also determines tokio's random
//! choices, so it reproduces a run exactly. Without that flag, a seed reproduces the faults but not every interleaving.
//! A failed run prints its seed and the command that reproduces it. `RAFT_SIM_SEEDS=n` runs n seeds, and
//! `RAFT_SIM_SEED=m` starts with seed m.

mod corruption;
mod crashes;
mod disk;
mod faults;
mod group;
mod machine;
mod members;
mod network;
mod oracle;
mod page_cache;
mod panics;
mod quorum_loss;
mod run;

use disk::SyncTarget;
use run::{Bug, run};

fn seeds() -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("RAFT_SIM_SEED");
    let count =
        number("RAFT_SIM_SEEDS").unwrap_or(if first.is_some() { 1 } else { test_support::short_or_long(4, 200) });
    let first = first.unwrap_or(0);
    first..first + count
}

/// The shell command that reruns the simulation with this seed.
fn replay(seed: u64) -> String {
    format!("RAFT_SIM_SEED={seed} ./test.sh sim::no_promise")
}

#[test]
fn no_promise_is_broken_under_faults() {
    let mut acknowledged = 0;
    let mut snapshots = 0;
    for seed in seeds() {
        let outcome = run(seed, None);
        assert!(outcome.violations.is_empty(), "{}\n{}", replay(seed), outcome.violations.join("\n"));
        acknowledged += outcome.acknowledged;
        snapshots += outcome.snapshots_sent;
    }
    println!("{acknowledged} acknowledged writes, {snapshots} snapshots sent");
    // With only one seed, faults may block the clients for the whole run, so no progress is required.
    assert!(acknowledged > 50 || seeds().count() == 1, "the clients get work done between the faults");
}

#[cfg(tokio_unstable)]
#[test]
#[ignore = "long"]
fn a_seed_repeats_the_whole_run() {
    for seed in 0..20 {
        let one = run(seed, None);
        let other = run(seed, None);
        assert_eq!((one.digest, one.snapshots_sent), (other.digest, other.snapshots_sent), "seed {seed}");
    }
}

/// Tests the simulation itself: with `bug` injected, at least one seed must report a violation.
fn is_found(bug: Bug) {
    let found = (0..40).find(|seed| !run(*seed, Some(bug)).violations.is_empty());
    println!("{bug:?}: found with seed {found:?}");
    assert!(found.is_some(), "{bug:?} was not found");
}

#[test]
fn a_missing_sync_of_the_log_is_found() {
    is_found(Bug::MissingSync(SyncTarget::LogFile));
}

#[test]
fn a_missing_sync_of_sled_is_found() {
    is_found(Bug::MissingSync(SyncTarget::Sled));
}

#[test]
fn a_missing_sync_of_a_snapshot_is_found() {
    is_found(Bug::MissingSync(SyncTarget::Snapshot));
}

#[test]
fn a_missing_sync_of_a_directory_is_found() {
    is_found(Bug::MissingSync(SyncTarget::Directory));
}

#[test]
fn a_stale_read_is_found() {
    is_found(Bug::StaleRead);
}

#[test]
fn a_lost_feed_entry_is_found() {
    is_found(Bug::LostFeedEntry);
}
