//! Whether the control plane can lose a machine. It works with every store, and without a leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{
    GroupStatus, RedundancyReport, ReplicaRole, ReplicaSummary, StoreType, UnappliedList, UnreachablePeer,
};
use model::FaultReason::{DatabaseUnavailable, KubernetesUnavailable, ZoneDisconnected};
use model::labels::Site;

use crate::faults::own::FaultCollector;

/// Asks all replicas, and decides how many machines may fail.
pub async fn report_redundancy(faults: &Arc<FaultCollector>, store_type: StoreType) -> RedundancyReport {
    let mut list = faults.collect_replica_faults().await;
    list.retain(|item| [DatabaseUnavailable, KubernetesUnavailable, ZoneDisconnected].contains(&item.reason));
    let group = faults.group.as_ref().map(|group| group.status());
    let items = summarize(&list, group.as_ref());
    let (spare_machines, summary, advice) = if group.is_some() {
        judge_raft(&items, &faults.site)
    } else {
        let store_works = list.items.iter().all(|item| item.reason == ZoneDisconnected);
        judge_other_store(&items, &faults.site, store_type, store_works)
    };
    RedundancyReport { spare_machines, summary, advice, items, faults: list.items }
}

fn summarize(list: &UnappliedList, group: Option<&GroupStatus>) -> Vec<ReplicaSummary> {
    let mut by_id = BTreeMap::new();
    for health in &list.replicas {
        let (id, address) = health.peer.clone().unwrap_or((group.map_or(0, |group| group.id), String::new()));
        let summary = ReplicaSummary {
            id: None,
            instance: health.instance.clone(),
            address,
            role: if health.knows_leader { ReplicaRole::Leader } else { ReplicaRole::Follower },
            release: health.release.clone(),
            current: health.peer.is_none(),
            problem: health.describe_problem().map(str::to_owned),
        };
        by_id.insert(id, summary);
    }
    let failed =
        |why: &str| ReplicaSummary { role: ReplicaRole::Follower, problem: Some(why.to_owned()), ..Default::default() };
    for peer in &list.unknown {
        if let UnreachablePeer::Replica { id, address, why, .. } = peer {
            by_id.insert(*id, ReplicaSummary { address: address.clone(), ..failed(why) });
        }
    }
    let Some(group) = group else { return by_id.into_values().collect() };
    let members = group.replicas.iter().map(|member| {
        let summary = by_id.remove(&member.id).unwrap_or_else(|| failed("it has not been asked yet"));
        ReplicaSummary { id: Some(member.id), address: member.address.clone(), role: member.role, ..summary }
    });
    members.collect()
}

/// The spare machines, the summary and the advice.
type Verdict = (Option<usize>, String, String);

/// The effects of losing the last replica.
fn describe_outage(site: &Site) -> &'static str {
    match site {
        Site::Global => {
            "Without it, zones keep serving their proxies, and new proxies can start. But zones get no changes from it or \
             from other zones, and new zones cannot join."
        }
        Site::Zone { .. } => {
            "Without it, running proxies keep their configuration, but get no changes or certificates, and new ones \
             cannot start."
        }
    }
}

/// Voters with the same host in their addresses fail together.
fn judge_raft(replicas: &[ReplicaSummary], site: &Site) -> Verdict {
    let voters = || replicas.iter().filter(|replica| replica.role.is_voter());
    let mut by_host = BTreeMap::<_, usize>::new();
    for voter in voters().filter(|voter| voter.problem.is_none()) {
        *by_host.entry(voter.address.rsplit_once(':').map(|(host, _)| host)).or_default() += 1;
    }
    let mut machines: Vec<_> = by_host.into_values().collect();
    machines.sort_unstable();
    let total = voters().count();
    let working = machines.iter().sum::<usize>();
    let majority = total / 2 + 1;
    let remaining = |lost: usize| machines.iter().rev().skip(lost).sum::<usize>();
    let spare = (0..machines.len()).rfind(|lost| remaining(*lost) >= majority);
    let count = format!("{working} of {total} voters work, and writes need {majority}");
    let (summary, advice) = match spare {
        None if voters().all(|voter| !voter.instance.is_empty()) => {
            (format!("No: {count}."), "Proxies keep their configuration. Fix the problems of the listed replicas.")
        }
        None => (
            "No. This replica has no majority, and cannot write.".to_owned(),
            "Proxies keep their configuration. Start the missing replicas, or repair the network between them. If they \
             are lost for good, see `kuma-cp recover --help`.",
        ),
        Some(0) if total == 1 => {
            let remedy = if replicas.iter().any(|replica| replica.role == ReplicaRole::NonVoting) {
                "Read replicas do not vote. Make three replicas voters with `kumactl raft promote` or `kumactl raft add`"
            } else {
                "Add two replicas with `kumactl raft add`"
            };
            let advice = format!("{} {remedy}, and keep a backup.", describe_outage(site));
            return (spare, "No. There is only one voting replica.".to_owned(), advice);
        }
        Some(0) if working < total => (
            format!("No: {count}."),
            "Start or fix the failed replica before you stop another. If it is lost for good, run `kumactl raft remove`, and \
             add a new one.",
        ),
        Some(0) if working == majority => (format!("No: {count}."), "Add a third replica with `kumactl raft add`."),
        Some(0) => ("No. Too many voters run on the same machine.".to_owned(), "Give each replica its own machine."),
        Some(_) => (
            format!("Yes: {count}."),
            "If the leader fails, the others elect a new one. Proxies move to another replica.",
        ),
    };
    (spare, summary, advice.to_owned())
}

fn judge_other_store(replicas: &[ReplicaSummary], site: &Site, store: StoreType, store_works: bool) -> Verdict {
    let working = replicas.iter().filter(|replica| replica.problem.is_none()).count();
    let no = |spare, why: &str, advice: &str| (spare, format!("No. {why}."), advice.to_owned());
    if store == StoreType::Memory {
        let advice = "They are lost when it ends. Save them with `kumactl export --profile no-dataplanes \
            --include-admin`, and set `store.type` to `raft`.";
        no(Some(0), "All resources are in the memory of one process", advice)
    } else if !store_works {
        no(None, "A replica cannot reach the store", "Proxies keep their configuration. Repair the store first.")
    } else if !replicas.iter().any(|replica| replica.role == ReplicaRole::Leader) {
        no(None, "No replica is the leader", "Another replica takes over when the lease of the last leader expires.")
    } else if working < 2 {
        let remedy = "Run a second replica on another machine (with Helm: `controlPlane.replicas`).";
        no(Some(0), "Only one replica works", &format!("{} {remedy}", describe_outage(site)))
    } else {
        let advice = if store == StoreType::Kubernetes {
            "Not checked: that the Pods run on different nodes, and that the Kubernetes API server survives the loss."
        } else {
            "Not checked: that the replicas run on different machines, and that the database survives the loss."
        };
        (
            Some(working - 1),
            format!("Yes, if they run on different machines. {working} replicas work."),
            advice.to_owned(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One host for each replica, of which the first leads. `!` marks one that is down, `?` a learner, and `*` a read replica.
    fn replicas(hosts: &str) -> Vec<ReplicaSummary> {
        let replica = |(index, host): (usize, &str)| ReplicaSummary {
            address: format!("{host}:{index}"),
            role: match index {
                0 if !host.ends_with('!') => ReplicaRole::Leader,
                _ if host.ends_with('?') => ReplicaRole::Learner,
                _ if host.ends_with('*') => ReplicaRole::NonVoting,
                _ => ReplicaRole::Voter,
            },
            problem: host.ends_with('!').then(String::new),
            ..Default::default()
        };
        hosts.split(' ').enumerate().map(replica).collect()
    }

    #[test]
    fn a_raft_group_must_keep_a_majority() {
        for (hosts, spare) in [
            ("a", Some(0)),
            ("a b", Some(0)),
            ("a b c", Some(1)),
            ("a b c!", Some(0)),
            ("a b! c!", None),
            ("a b? c?", Some(0)),
            ("a b* c*", Some(0)),
            ("a b c*", Some(0)),
            ("a b c d* e*", Some(1)),
            ("a b! c! d* e*", None),
            ("a a b", Some(0)),
            ("a b c d e", Some(2)),
            ("a a b c d", Some(1)),
        ] {
            assert_eq!(judge_raft(&replicas(hosts), &Site::Global).0, spare, "{hosts}");
        }
    }

    #[test]
    fn only_a_zone_says_that_new_proxies_cannot_start_without_it() {
        for (site, stops_proxies) in [(Site::Global, false), (Site::universal_zone("east"), true)] {
            let alone = replicas("a");
            for (_, _, advice) in
                [judge_raft(&alone, &site), judge_other_store(&alone, &site, StoreType::Postgres, true)]
            {
                assert_eq!(advice.contains("cannot start"), stops_proxies, "{advice}");
            }
        }
    }

    #[test]
    fn other_stores_need_a_leader_and_a_second_replica() {
        for (hosts, store, store_works, spare) in [
            ("a", StoreType::Memory, true, Some(0)),
            ("a b!", StoreType::Kubernetes, true, Some(0)),
            ("a b", StoreType::Kubernetes, true, Some(1)),
            ("a b", StoreType::Postgres, false, None),
            ("a! b c", StoreType::Postgres, true, None),
        ] {
            assert_eq!(
                judge_other_store(&replicas(hosts), &Site::Global, store, store_works).0,
                spare,
                "{store}: {hosts}"
            );
        }
    }
}
