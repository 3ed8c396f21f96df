//! Replicas that run, but lag or have a bad disk: all tools say so, and none counts on them.

use std::rc::Rc;

use fleet::resources::to_mesh;
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

/// Lets all syncs of the control plane hang, until the daemon `stall` is killed.
fn stall_disk(replica: &FleetMachine) {
    let pid = replica.sh(r"ss -Htlnp sport = :5681 | grep -oP 'pid=\K\d+'");
    replica.start("stall", &format!("strace -f -o /dev/null -e inject=fdatasync,fsync:delay_enter=600s -p {pid}"));
}

/// Waits until `asked`, and the replica itself, report the problem.
#[track_caller]
fn assert_unhealthy(asked: &FleetMachine, replica: &FleetMachine, problem: &str) {
    until(problem, || {
        let check = asked.run("kumactl check");
        check.code == 1 && check.text.contains("ReplicaUnhealthy") && check.text.contains(problem)
    });
    for command in ["inspect replicas", "raft status", "status"] {
        let shown = replica.run(&format!("kumactl {command}")).text;
        assert!(shown.contains(problem) && !shown.contains("Yes"), "{shown}");
    }
    assert_eq!(replica.get(5680, "/ready"), None);
    assert!(
        replica
            .get(5680, "/metrics")
            .unwrap_or_default()
            .lines()
            .any(|it| it.starts_with("raft_healthy") && it.ends_with(" 0"))
    );
}

/// The leader of `east` and its followers, once all work.
fn wait_for_roles(fleet: &Fleet) -> [Rc<FleetMachine>; 3] {
    let mut replicas = ["east", "east2", "east3"].map(|name| fleet.machine(name));
    until("all replicas work", || replicas.iter().all(|it| it.api("/replicas")["spareMachines"] == 1));
    replicas.sort_by_cached_key(|replica| replica.api("/raft")["role"] != "leader");
    replicas
}

#[test]
#[ignore = "long"]
fn a_replica_that_stalls_or_lags_is_no_redundancy() {
    let Some(fleet) = Fleet::new() else { return };
    if fleet.router().run("strace -V").code != 0 {
        return test_support::skip("strace is not installed");
    }
    let global = fleet.global(1, "");
    fleet.zone("east", 3, "");
    let write = |name| global.apply(&[to_mesh("MeshTimeout", name, json!({"idleTimeout": "7s"}))]);

    let [leader, stalled, healthy] = wait_for_roles(&fleet);
    stall_disk(&stalled);
    assert_unhealthy(&global, &stalled, "disk has stalled");
    let removal = leader.run(&format!("kumactl raft remove {}", healthy.api("/raft")["id"]));
    assert!(removal.text.contains("writes would stop"), "{removal:?}");
    stalled.kill("stall");

    let [leader, follower, _] = wait_for_roles(&fleet);
    stall_disk(&leader);
    assert_unhealthy(&follower, &leader, "disk has stalled");
    write("a");
    until("it has stepped down", || leader.api("/raft")["role"] != "leader");
    until("the zone gets the policy", || follower.sh("kumactl get meshtimeouts -o json").contains("\"7s"));
    assert_unhealthy(&global, &leader, "disk has stalled");
    leader.kill("stall");

    let [leader, lagging, other] = wait_for_roles(&fleet);
    fleet.cut(leader.name(), lagging.name());
    write("b");
    assert_unhealthy(&other, &lagging, "it lags");
    fleet.power_off(&[leader.name(), other.name()]);
    until("the last replica is ready without a quorum", || lagging.get(5680, "/ready").is_some());

    stall_disk(&global);
    assert_unhealthy(&global, &global, "disk has stalled");
}

#[test]
#[ignore = "long"]
fn the_global_control_plane_warns_of_low_disk_space_in_a_zone() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.machine("east").sh("mkdir .kuma; mount -t tmpfs -o size=100m,mode=700 disk .kuma");
    let global = fleet.zones(&["east"]);
    assert!(!global.sh("kumactl check").contains("replica east"));
    fleet.machine("east").sh("fallocate -l $(($(df --output=avail -k .kuma | tail -1) - 9000))K .kuma/other");
    let check = global.sh("kumactl check");
    assert!(check.contains("DiskSpaceLow") && check.contains("replica east"), "{check}");
    fleet.machine("east").sh("head -c 8200K /dev/zero >>.kuma/other");
    let check = global.run("kumactl check");
    assert!(check.code == 1 && check.text.contains("disk is full"), "{check:?}");
}
