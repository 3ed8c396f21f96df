//! Checks of the replicas that have answered: their health, disk space, leaders, clocks and versions.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::checks::Finding;
use api_types::checks::codes::VERSION_MISMATCH;
use api_types::{DiskSpace, ReplicaHealth};
use model::Timestamp;
use model::version::RELEASE;

api_types::declare_codes! {
    pub(super) const CODES;
    NO_LEADER = Error "NoLeader" [affects_all_meshes]:
        "no replica that answered knows a leader, so changes fail or are incomplete",
        "bring the store back: the database, the Kubernetes API server, or with Raft a majority of the replicas",
        "operate/incidents.md#writes-fail-with-503-or-504";
    REPLICA_UNHEALTHY = Error "ReplicaUnhealthy":
        "a replica runs, but cannot store changes or does not get them, so it is no redundancy",
        "fix its disk or its network, or replace it; stop no other replica until then",
        "operate/incidents.md#a-replica-is-unhealthy";
    CLOCK_SKEW = Warning "ClockSkew":
        "the clocks of control planes differ, so certificates and tokens may be refused",
        "synchronize the clocks of both machines with NTP";
    DISK_SPACE_LOW = Warning "DiskSpaceLow":
        "the disk of a replica is almost full; the replica exits when it cannot store a write",
        "free some space on the disk of `store.raft.dataDir`, or enlarge it",
        "operate/sizing.md#disks-network-and-limits";
    TWO_VOTERS = Warning "TwoVoters":
        "the Raft group has two voters, so writes stop if either fails",
        "add a third replica",
        "operate/replicas.md";
}

/// A larger difference is a warning. Synchronized clocks differ far less, and joining fails at a minute.
const CLOCK_SKEW_MAX_S: i64 = 10;

/// Space is low below a tenth of the disk, unless this much is left. The alert `KumaDiskSpaceLow` has the same limits.
const DISK_ENOUGH_BYTES: u64 = 2 << 30;

/// All replicas have read their clocks during `asked`, so a slow answer does not look like a wrong clock.
pub(super) fn check_replicas(replicas: &[ReplicaHealth], asked: &Range<Timestamp>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut by_zone = BTreeMap::<&str, Vec<&ReplicaHealth>>::new();
    for replica in replicas {
        let ReplicaHealth { zone, instance, release, unix_time, .. } = replica;
        by_zone.entry(zone).or_default().push(replica);
        let ahead = unix_time.saturating_sub(asked.end.as_second());
        let behind = asked.start.as_second().saturating_sub(*unix_time);
        let (skew, direction) = (ahead, "ahead of").max((behind, "behind"));
        if skew > CLOCK_SKEW_MAX_S {
            let message =
                format!("the clock of replica {instance} is {skew} s {direction} that of the replica that you asked");
            findings.push(Finding::new(CLOCK_SKEW, message).in_zone(zone));
        }
        if let Some(DiskSpace { available_bytes, size_bytes }) = replica.disk
            && available_bytes < DISK_ENOUGH_BYTES.min(size_bytes / 10)
        {
            let available = available_bytes >> 20;
            let size = size_bytes >> 20;
            let message = format!("replica {instance} has {available} MiB of free disk space, of {size} MiB");
            findings.push(Finding::new(DISK_SPACE_LOW, message).in_zone(zone));
        }
        if release != RELEASE {
            let message = format!("replica {instance} has release {release}, the replica that you asked {RELEASE}");
            findings.push(Finding::new(VERSION_MISMATCH, message).in_zone(zone));
        }
    }
    for (zone, replicas) in by_zone {
        let has_leader = replicas.iter().any(|replica| replica.knows_leader);
        for replica in replicas.iter().filter(|replica| has_leader || replica.problem.is_some()) {
            if let Some(problem) = replica.describe_problem() {
                let message = format!("replica {}: {problem}", replica.instance);
                findings.push(Finding::new(REPLICA_UNHEALTHY, message).in_zone(zone));
            }
        }
        if !has_leader {
            findings.push(Finding::from(NO_LEADER).in_zone(zone));
        }
        if replicas.iter().all(|replica| replica.voters == 2) {
            findings.push(Finding::from(TWO_VOTERS).in_zone(zone));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::tests::list_codes;

    #[test]
    fn replicas_are_compared_with_the_one_that_asks() {
        let healthy =
            || ReplicaHealth { release: RELEASE.to_owned(), unix_time: 100, knows_leader: true, ..Default::default() };
        let east = || ReplicaHealth { zone: "east".to_owned(), ..healthy() };
        let disk = |available_mib: u64, size_mib: u64| {
            Some(DiskSpace { available_bytes: available_mib << 20, size_bytes: size_mib << 20 })
        };
        let asked = Timestamp::constant(100, 0)..Timestamp::constant(130, 0);
        for (other, expected) in [
            (ReplicaHealth { unix_time: 140, knows_leader: false, ..healthy() }, ""),
            (ReplicaHealth { unix_time: 141, ..east() }, "ClockSkew"),
            (ReplicaHealth { unix_time: i64::MIN, ..east() }, "ClockSkew"),
            (ReplicaHealth { release: "0.0.1".to_owned(), ..east() }, "VersionMismatch"),
            (ReplicaHealth { knows_leader: false, voters: 2, ..east() }, "NoLeader TwoVoters"),
            (ReplicaHealth { knows_leader: false, voters: 3, ..healthy() }, "ReplicaUnhealthy"),
            (ReplicaHealth { problem: Some("it lags".to_owned()), ..east() }, "ReplicaUnhealthy"),
            (ReplicaHealth { disk: disk(99, 1000), ..east() }, "DiskSpaceLow"),
            (ReplicaHealth { disk: disk(100, 1000), ..east() }, ""),
            (ReplicaHealth { disk: disk(2048, 1_000_000), ..east() }, ""),
        ] {
            assert_eq!(list_codes(check_replicas(&[healthy(), other], &asked)), expected);
        }
    }
}
