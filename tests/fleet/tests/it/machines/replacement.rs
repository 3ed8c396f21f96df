//! Machines are replaced and cloned, and their proxies restart.

use fleet::resources::{allow_all, identity};
use fleet::{CallKind, Fleet, seconds, until};
use tokio::time::Instant;

use super::{SERVER, assert_refused, join, standalone, token};
use crate::lockouts::check_says;

#[test]
#[ignore = "long"]
fn a_new_machine_takes_the_name_of_a_dead_one_and_check_names_a_twin_and_a_clone() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let clone = fleet.machine("clone");
    join(&vm, &token(&cp, "--workload payments"), SERVER);
    fleet.power_off(&["vm"]);
    vm.sh("rm -r lib/kuma-dp");
    fleet.heal();
    let orders = token(&cp, "--workload orders --uses 9");
    join(&vm, &orders, SERVER);
    assert!(!cp.run("kumactl check").text.contains("JoinRefused"));

    until("it is online", || !cp.api("/meshes/default/dataplane-insights/vm.example").is_null());
    assert_refused(&clone, &format!("kuma-dp join {orders} --name vm.example"), "another machine has joined");
    check_says(&cp, &["JoinRefused: Dataplane default/vm.example", &clone.ip().to_string()]);
    clone.sh("rm -rf lib/kuma-dp; cp -a ../vm/lib/kuma-dp lib");
    clone.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    check_says(&cp, &["DuplicateProxy: Dataplane default/vm.example", &vm.ip().to_string()]);
    clone.stop("dp");
    join(&clone, &orders, "--name clone.example");
    let members = cp.sh("kumactl get members");
    assert!(members.contains("vm.example") && members.contains("clone.example"), "{members}");
}

#[test]
#[ignore = "long"]
fn proxies_restart_while_one_replica_of_three_is_left() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 3, "");
    let vm = fleet.machine("vm");
    let caller = fleet.machine("caller");
    cp.apply(&[identity("identity"), allow_all()]);
    vm.serve("127.0.0.1:8081");
    join(&vm, &token(&cp, "--workload orders"), SERVER);
    join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    until("a call succeeds", || caller.call(20001).is_ok());

    fleet.power_off(&["cp2", "cp3"]);
    for machine in [&vm, &caller] {
        machine.kill("dp");
        machine.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
        until("the proxy is ready without a quorum", || machine.is_ready());
    }
    let traffic = caller.traffic(CallKind::Post, 20001);
    let started = Instant::now();
    fleet.heal();
    fleet.machine("cp2").start_again("cp");
    until("the group has a leader", || !cp.api("/meshes?consistent=true").is_null());
    traffic.assert_lossless("the quorum returns", started, started.elapsed() + seconds(10));
    vm.stop("dp");
    assert!(vm.log("dp").contains("sends callers to other instances"), "the new process is registered by now");
}

#[test]
#[ignore = "long"]
fn a_proxy_restarts_on_a_full_disk() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    vm.sh("mount -t tmpfs -o size=1m,mode=755 small /var/lib");
    join(&vm, &token(&cp, "--workload client"), "");
    vm.stop("dp");
    assert!(vm.run("cat /dev/zero >/var/lib/filler").text.contains("No space left"));
    vm.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    until("the proxy is ready", || {
        assert!(vm.is_running("dp"), "{}", vm.log("dp"));
        vm.is_ready()
    });
}
