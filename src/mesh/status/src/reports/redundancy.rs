//! `GET /replicas`: whether the control plane can lose a machine. It works with every store, and without a leader.

use std::collections::BTreeMap;

use identity::Action;
use model::UnappliedReason::{DatabaseUnavailable, KubernetesUnavailable, ZoneDisconnected};
use schemars::JsonSchema;
use serde::Serialize;

use super::list::UnappliedList;
use crate::control_plane::UnappliedStatus;
use crate::replicas::replica_admin::GroupStatus;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json;
use crate::response::silent::Silent;

/// The replicas of this control plane.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RedundancyReport {
    /// How many more machines may fail; absent if the control plane is already impaired.
    #[serde(skip_serializing_if = "Option::is_none")]
    spare_machines: Option<usize>,
    /// Whether it can lose a machine, in one sentence.
    summary: String,
    /// What follows from that, and what to do.
    advice: &'static str,
    items: Vec<ReplicaSummary>,
    /// Lost connections to the store or to the global control plane.
    faults: Vec<UnappliedStatus>,
}

#[derive(Clone, Default, Serialize, JsonSchema)]
struct ReplicaSummary {
    /// Its ID in the Raft group; null with other stores.
    id: Option<u64>,
    /// Empty if it did not answer.
    instance: String,
    /// Where other replicas reach it; empty if unknown.
    address: String,
    /// `leader`, `voter` or `learner` with Raft, otherwise `leader` or `follower`.
    role: &'static str,
    /// Empty if it did not answer.
    release: String,
    /// Whether it has answered this request.
    current: bool,
    /// Why it does not count; null if it works.
    problem: Option<String>,
}

pub(super) async fn answer(call: Call) -> Answer {
    call.may(Action::ViewControlPlaneMetadata)?;
    let mut list = UnappliedList::of_all_replicas(&call.api).await;
    list.retain(|item| [DatabaseUnavailable, KubernetesUnavailable, ZoneDisconnected].contains(&item.reason));
    let group = call.api.group.as_ref().map(|group| group.status());
    let items = summaries(&list, group.as_ref());
    let (spare_machines, summary, advice) = if group.is_some() {
        with_raft(&items)
    } else {
        let store_works = list.items.iter().all(|item| item.reason == ZoneDisconnected);
        without_raft(&items, &call.settings().store_type, store_works)
    };
    Ok(json::response(&RedundancyReport { spare_machines, summary, advice, items, faults: list.items }))
}

fn summaries(list: &UnappliedList, group: Option<&GroupStatus>) -> Vec<ReplicaSummary> {
    let mut by_id = BTreeMap::new();
    for health in &list.replicas {
        let (id, address) = health.peer.clone().unwrap_or((group.map_or(0, |group| group.id), String::new()));
        let summary = ReplicaSummary {
            id: None,
            instance: health.instance.clone(),
            address,
            role: if health.knows_leader { "leader" } else { "follower" },
            release: health.release.clone(),
            current: health.peer.is_none(),
            problem: (group.is_some() && !health.knows_leader).then(|| "it knows no leader".to_owned()),
        };
        by_id.insert(id, summary);
    }
    let failed = |why: &str| ReplicaSummary { role: "follower", problem: Some(why.to_owned()), ..Default::default() };
    for silent in &list.unknown {
        if let Silent::Replica { id, address, why, .. } = silent {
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
type Verdict = (Option<usize>, String, &'static str);

/// Voters with the same host in their addresses fail together.
fn with_raft(replicas: &[ReplicaSummary]) -> Verdict {
    let voters = || replicas.iter().filter(|replica| replica.role != "learner");
    let mut by_host = BTreeMap::<_, usize>::new();
    for voter in voters().filter(|voter| voter.problem.is_none()) {
        *by_host.entry(voter.address.rsplit_once(':').map(|(host, _)| host)).or_default() += 1;
    }
    let mut machines: Vec<_> = by_host.into_values().collect();
    machines.sort_unstable();
    let (total, working) = (voters().count(), machines.iter().sum::<usize>());
    let majority = total / 2 + 1;
    let remaining = |lost: usize| machines.iter().rev().skip(lost).sum::<usize>();
    let spare = (0..machines.len()).rfind(|lost| remaining(*lost) >= majority);
    let count = format!("{working} of {total} voters work, and writes need {majority}");
    let (summary, advice) = match spare {
        None => (
            "No. This replica has no majority, and cannot write.".to_owned(),
            "Proxies keep their configuration. Start the missing replicas, or repair the network between them. If they \
             are lost for good, see `kuma-cp recover --help`.",
        ),
        Some(0) if total == 1 => (
            "No. There is only one voting replica.".to_owned(),
            "Without it, running proxies keep their configuration, but get no changes or certificates, and new ones \
             cannot start. Add two replicas with `kumactl raft add`, and keep a backup.",
        ),
        Some(0) if working < total => (
            format!("No: {count}."),
            "Start the missing replica before you stop another. If it is lost for good, run `kumactl raft remove`, and \
             add a new one.",
        ),
        Some(0) if working == majority => (format!("No: {count}."), "Add a third replica with `kumactl raft add`."),
        Some(0) => ("No. Too many voters run on the same machine.".to_owned(), "Give each replica its own machine."),
        Some(_) => (
            format!("Yes: {count}."),
            "If the leader fails, the others elect a new one. Proxies move to another replica.",
        ),
    };
    (spare, summary, advice)
}

fn without_raft(replicas: &[ReplicaSummary], store: &str, store_works: bool) -> Verdict {
    let working = replicas.iter().filter(|replica| replica.problem.is_none()).count();
    let no = |spare, why: &str, advice| (spare, format!("No. {why}."), advice);
    if store == "memory" {
        let advice = "They are lost when it ends. Save them with `kumactl export`, and set `store.type` to `raft`.";
        no(Some(0), "All resources are in the memory of one process", advice)
    } else if !store_works {
        no(None, "A replica cannot reach the store", "Proxies keep their configuration. Repair the store first.")
    } else if !replicas.iter().any(|replica| replica.role == "leader") {
        no(None, "No replica is the leader", "Another replica takes over when the lease of the last leader expires.")
    } else if working < 2 {
        let advice = "Without it, running proxies keep their configuration, but get no changes or certificates, and \
                      new ones cannot start. Run a second replica on another machine (with Helm: `controlPlane.replicas`).";
        no(Some(0), "Only one replica works", advice)
    } else {
        let advice = if store == "kubernetes" {
            "Not checked: that the Pods run on different nodes, and that the Kubernetes API server survives the loss."
        } else {
            "Not checked: that the replicas run on different machines, and that the database survives the loss."
        };
        (Some(working - 1), format!("Yes, if they run on different machines. {working} replicas work."), advice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One host for each replica, of which the first leads. `!` marks one that is down, and `?` a learner.
    fn replicas(hosts: &str) -> Vec<ReplicaSummary> {
        let replica = |(index, host): (usize, &str)| ReplicaSummary {
            address: format!("{host}:{index}"),
            role: match index {
                0 if !host.ends_with('!') => "leader",
                _ if host.ends_with('?') => "learner",
                _ => "voter",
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
            ("a a b", Some(0)),
            ("a b c d e", Some(2)),
            ("a a b c d", Some(1)),
        ] {
            assert_eq!(with_raft(&replicas(hosts)).0, spare, "{hosts}");
        }
    }

    #[test]
    fn other_stores_need_a_leader_and_a_second_replica() {
        for (hosts, store, store_works, spare) in [
            ("a", "memory", true, Some(0)),
            ("a b!", "kubernetes", true, Some(0)),
            ("a b", "kubernetes", true, Some(1)),
            ("a b", "postgres", false, None),
            ("a! b c", "postgres", true, None),
        ] {
            assert_eq!(without_raft(&replicas(hosts), store, store_works).0, spare, "{store}: {hosts}");
        }
    }
}
