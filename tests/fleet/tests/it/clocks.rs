//! A control plane whose clock is wrong, and is corrected while it runs.

use fleet::resources::{allow_all, identity, to_mesh};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

use crate::machines::{join, token};

const HOURS: i64 = 7200;
const YEARS: i64 = 90_000_000;

/// The variables with which a program takes the error of its clock from [`set_clock`]; `None` if the test is skipped.
pub(crate) fn fake_clock(machine: &FleetMachine) -> Option<String> {
    let library = machine.run("faketime -m -f +0 printenv LD_PRELOAD");
    if library.code != 0 {
        test_support::skip("needs faketime");
        return None;
    }
    let options = "FAKETIME_TIMESTAMP_FILE=clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1";
    Some(format!("LD_PRELOAD='{}' {options}", library.stdout))
}

pub(crate) fn set_clock(machine: &FleetMachine, ahead_s: i64) {
    machine.sh(&format!("echo {ahead_s:+} >clock.new; mv clock.new clock"));
}

fn reboot(machine: &FleetMachine, ahead_s: i64) {
    machine.stop("cp");
    set_clock(machine, ahead_s);
    machine.start_again("cp");
}

#[test]
fn calls_survive_jumps_and_recover_from_a_boot_with_a_wrong_clock() {
    let Some(fleet) = Fleet::new() else { return };
    let [cp, vm, caller] = ["cp", "vm", "caller"].map(|name| fleet.machine(name));
    let Some(variables) = fake_clock(&cp) else { return };
    set_clock(&cp, YEARS);
    fleet.control_plane("cp", 1, &variables);
    // Open connections would hide an invalid certificate.
    let short = to_mesh("MeshTimeout", "a-short-life", json!({"http": {"maxConnectionDuration": "1s"}}));
    cp.apply(&[identity("identity"), allow_all(), short]);
    until("the mesh has a CA", || cp.api("/meshes/default/meshtrusts")["total"] == 1);
    set_clock(&cp, 0);
    until("the server certificate is valid", || {
        cp.run("curl --cacert .kuma/kuma-cp.crt https://localhost:5682").code == 0
    });
    vm.serve("127.0.0.1:8081");
    join(&vm, &token(&cp, "--workload orders"), "--port 8080 --service-port 8081 --protocol http");
    join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = caller.traffic(CallKind::Get, 20001);
    for ahead_s in [YEARS, 0, -YEARS, 0, HOURS, 0] {
        set_clock(&cp, ahead_s);
        traffic.assert_lossless(&format!("the clock jumps to {ahead_s:+} s"), Instant::now(), seconds(4));
    }
    reboot(&cp, 45);
    traffic.assert_lossless("it boots 45 s ahead", Instant::now(), seconds(15));

    reboot(&cp, HOURS);
    until("check fails", || {
        let check = cp.run("kumactl check");
        check.code == 1 && check.text.contains("CertificateNotYetValid")
    });
    set_clock(&cp, 0);
    within(seconds(60), "it recovers", || cp.run("kumactl check").code == 0 && caller.call(20001).is_ok());
    traffic.assert_lossless("the clock is corrected", Instant::now(), seconds(5));
}

#[test]
fn a_replica_that_boots_years_behind_returns_when_its_clock_is_corrected() {
    let Some(fleet) = Fleet::new() else { return };
    let replicas = ["cp", "cp2", "cp3"].map(|name| fleet.machine(name));
    let Some(variables) = fake_clock(&replicas[0]) else { return };
    replicas.iter().for_each(|replica| set_clock(replica, 0));
    let cp = fleet.control_plane("cp", 3, &variables);
    let wrong = &replicas[2];
    reboot(wrong, -YEARS);
    until("it has started", || wrong.get(5681, "/").is_some());
    assert!(cp.run("kumactl check").text.contains("ReplicaUnreachable"));
    set_clock(wrong, 0);
    until("it has returned", || replicas.iter().all(|replica| replica.run("kumactl check").code == 0));
}
