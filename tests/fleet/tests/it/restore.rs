//! Control planes are restored from backups that are older than some of their machines and zones.

use std::rc::Rc;

use fleet::{CallKind, Fleet, FleetMachine, seconds, until};
use tokio::time::Instant;

use crate::clocks::{fake_clock, set_clock};
use crate::lockouts::check_says;
use crate::machines::{SERVER, join, standalone, token};

const BACK_UP: &str = "kumactl backup create backup.bin && cp .kuma/store/cluster.keys .";

fn lose_and_restore(machine: &FleetMachine, flags: &str) {
    machine.kill("cp");
    machine.sh("rm -r .kuma; (umask 077; mkdir -p .kuma/store && cp cluster.keys .kuma/store/)");
    machine.sh(&format!("kuma-cp restore {flags} backup.bin"));
    machine.start("cp", "kuma-cp run");
    machine.wait_for_control_plane();
}

fn join_zone(fleet: &Fleet, name: &str) -> Rc<FleetMachine> {
    let zone = fleet.machine(name);
    zone.start("cp", &fleet.machine("global").sh(&format!("kumactl generate join-token --zone {name}")));
    zone.wait_for_control_plane();
    zone
}

fn join_server(fleet: &Fleet, zone: &FleetMachine, name: &str, workload: &str) {
    fleet.machine(name).serve("127.0.0.1:8081");
    join(&fleet.machine(name), &token(zone, &format!("--workload {workload}")), SERVER);
}

#[test]
fn a_restore_fails_no_call_to_instances_services_and_zones_that_are_newer_than_the_backup() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(1, "");
    let east = join_zone(&fleet, "east");
    global.sh(BACK_UP);
    let west = join_zone(&fleet, "west");
    join_server(&fleet, &west, "old", "orders");
    west.sh(BACK_UP);

    join(&fleet.machine("ingress"), &token(&west, "--zone-ingress"), "--no-replica");
    join_server(&fleet, &west, "new", "orders");
    join_server(&fleet, &west, "payments", "payments");
    fleet.machine("old").sh("kuma-dp leave");
    fleet.power_off(&["old"]);
    let mut calls = Vec::new();
    for (name, zone) in [("near", &west), ("far", &east)] {
        let outbounds = "--outbound 20001=orders@west:8080 --outbound 20002=payments@west:8080";
        join(&fleet.machine(name), &token(zone, "--workload client"), outbounds);
        calls.extend([20001, 20002].map(|port| fleet.machine(name).traffic(CallKind::Post, port)));
    }

    let started = Instant::now();
    west.sh("kumactl backup restore backup.bin");
    for restored in [&west, &global] {
        lose_and_restore(restored, "");
        check_says(restored, &["WaitingForReconnects"]);
        until("the control plane has stopped waiting", || {
            let check = global.run("kumactl check");
            check.code == 0
                && !check.text.contains("WaitingForReconnects")
                && !restored.run("kumactl check").text.contains("WaitingForReconnects")
        });
    }
    let length = started.elapsed() + seconds(5);
    for traffic in &calls {
        traffic.assert_lossless("across three restores", started, length);
    }
    assert!(west.sh("kumactl get members").contains("payments") && global.sh("kumactl get members").contains("west"));
}

#[test]
#[ignore = "long"]
fn a_rolled_back_disk_fails_no_call_to_an_instance_that_was_replaced_since() {
    let Some(fleet) = Fleet::new() else { return };
    let zone = fleet.machine("east");
    let caller = fleet.machine("caller");
    let Some(variables) = fake_clock(&zone) else { return };
    // The snapshot gets older than five minutes, while the clock stays within what certificates and tokens tolerate.
    set_clock(&zone, -25);
    fleet.global(1, "");
    fleet.zone("east", 1, &variables);
    join_server(&fleet, &zone, "old", "orders");
    join(&caller, &token(&zone, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = caller.traffic(CallKind::Post, 20001);
    zone.kill("cp");
    zone.sh("cp -a .kuma snapshot");
    zone.start_again("cp");
    zone.wait_for_control_plane();

    join_server(&fleet, &zone, "new", "orders");
    until("the caller has the new instance", || caller.call(20001).is_ok_and(|instance| instance == "new"));
    fleet.machine("old").sh("kuma-dp leave");
    fleet.power_off(&["old"]);

    let started = Instant::now();
    zone.kill("cp");
    zone.sh("rm -r .kuma; mv snapshot .kuma");
    set_clock(&zone, 280);
    // The caller reconnects first, when the store has only the old instance.
    fleet.cut("east", "new");
    zone.start_again("cp");
    zone.wait_for_control_plane();
    check_says(&zone, &["WaitingForReconnects"]);
    traffic.assert_lossless("before the new instance reconnects", started, started.elapsed() + seconds(10));
    fleet.heal();
    fleet.isolate("old");
    until("the control plane has stopped waiting", || !zone.run("kumactl check").text.contains("WaitingForReconnects"));
    traffic.assert_lossless("across the rollback", started, started.elapsed() + seconds(5));
}

#[test]
fn a_strict_restore_accepts_no_token_from_before() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let stolen = fleet.machine("stolen");
    let join_token = token(&cp, "--workload orders --uses 9");
    join(&stolen, &join_token, "");
    let by_hand = fleet.client("cp", "by-hand", &[]);
    until("the proxy is ready", || by_hand.is_ready());
    let read_admin_token = || cp.api("/global-secrets/admin-user-token")["data"].take();
    let admin_token = read_admin_token();
    cp.sh(BACK_UP);

    lose_and_restore(&cp, "--strict");
    for machine in [&stolen, &by_hand] {
        until("the proxy is refused", || machine.log("dp").contains("the control plane refuses this proxy"));
    }
    assert!(
        fleet.machine("thief").run(&format!("timeout 60 kuma-dp join {join_token}")).text.contains("does not know")
    );
    assert!(read_admin_token().is_string() && read_admin_token() != admin_token);
    stolen.stop("dp");
    join(&stolen, &token(&cp, "--workload orders"), "");
}
