//! Checks of replicas and zones: answers, health, disk space, leaders, clocks and versions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::checks::codes;
use api_types::{CheckItem, DiskSpace, ReplicaHealth, UnreachablePeer};
use model::Timestamp;
use model::registry::ZONE;
use model::version::RELEASE;

use super::item::Report;

/// A larger difference is a warning. Synchronized clocks differ far less, and joining fails at a minute.
const CLOCK_SKEW_MAX_S: i64 = 10;

/// Space is low below a tenth of the disk, unless this much is left. The alert `KumaDiskSpaceLow` has the same limits.
const DISK_ENOUGH_BYTES: u64 = 2 << 30;

/// All replicas have read their clocks during `asked`, so a slow answer does not look like a wrong clock.
pub(super) fn check_replicas(report: &mut Report, replicas: &[ReplicaHealth], asked: &Range<Timestamp>) {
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
            report.add(codes::CLOCK_SKEW, CheckItem::new(zone, message));
        }
        if let Some(DiskSpace { available_bytes, size_bytes }) = replica.disk
            && available_bytes < DISK_ENOUGH_BYTES.min(size_bytes / 10)
        {
            let available = available_bytes >> 20;
            let size = size_bytes >> 20;
            let message = format!("replica {instance} has {available} MiB of free disk space, of {size} MiB");
            report.add(codes::DISK_SPACE_LOW, CheckItem::new(zone, message));
        }
        if release != RELEASE {
            let message = format!("replica {instance} has release {release}, the replica that you asked {RELEASE}");
            report.add(codes::VERSION_MISMATCH, CheckItem::new(zone, message));
        }
    }
    for (zone, replicas) in by_zone {
        let has_leader = replicas.iter().any(|replica| replica.knows_leader);
        for replica in replicas.iter().filter(|replica| has_leader || replica.problem.is_some()) {
            if let Some(problem) = replica.describe_problem() {
                let message = format!("replica {}: {problem}", replica.instance);
                report.add(codes::REPLICA_UNHEALTHY, CheckItem::new(zone, message));
            }
        }
        if !has_leader {
            report.add(codes::NO_LEADER, CheckItem::new(zone, codes::NO_LEADER.meaning));
        }
        if replicas.iter().all(|replica| replica.voters == 2) {
            report.add(codes::TWO_VOTERS, CheckItem::new(zone, codes::TWO_VOTERS.meaning));
        }
    }
}

/// Reports each replica and zone that has missed a question, with its first cause.
pub(super) fn check_answers<'a>(report: &mut Report, unreachable: impl Iterator<Item = &'a UnreachablePeer>) {
    let mut reported = BTreeSet::new();
    for peer in unreachable {
        match peer {
            UnreachablePeer::Replica { zone, id, address, why } if reported.insert((zone, Some(id))) => {
                let message = format!("replica {id} at {address} did not answer: {why}");
                report.add(codes::REPLICA_UNREACHABLE, CheckItem::new(zone, message));
            }
            UnreachablePeer::Zone { zone, why, unsupported } if reported.insert((zone, None)) => {
                let (code, what) = if *unsupported {
                    (codes::NOT_CHECKED, "is not checked")
                } else {
                    (codes::ZONE_OFFLINE, "did not answer")
                };
                report.add(code, CheckItem::new("", format!("it {what}: {why}")).about(ZONE, "", zone));
            }
            UnreachablePeer::Replica { .. } | UnreachablePeer::Zone { .. } => {}
        }
    }
    report.complete = reported.is_empty();
}
