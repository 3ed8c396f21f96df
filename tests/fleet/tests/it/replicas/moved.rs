//! All replicas get new addresses, and the operator follows the manual.

use std::rc::Rc;

use fleet::resources::to_mesh;
use fleet::{Fleet, FleetMachine, until};
use sandbox::manual;
use serde_json::json;

use crate::machines::{join, token};

const PAGE: &str = include_str!("../../../../../docs/operate/addresses.md");

/// Moves the disks of `<from>`, `<from>2` and `<from>3` to new machines, which get the names of the manual. Returns the first.
fn move_replicas(fleet: &Fleet, from: &str, to: &str, command: &str) -> Rc<FleetMachine> {
    let moves = ["", "2", "3"].map(|suffix| (format!("{from}{suffix}"), fleet.machine(&format!("{to}{suffix}"))));
    fleet.power_off(&moves.each_ref().map(|(previous, _)| previous.as_str()));
    for ((previous, machine), name) in moves.iter().zip(["cp1", "cp2", "cp3"]) {
        fleet.dns(name, &[machine.name()]);
        machine.sh(&format!("cp -a ../{previous}/.kuma ."));
        machine.start("cp", &command.replace("ADVERTISE=cp1", &format!("ADVERTISE={name}")));
    }
    let first = fleet.machine(to);
    until("all replicas work under their names", || {
        let report = first.api("/replicas");
        report["spareMachines"] == 1 && report["items"].to_string().matches(".example:5684").count() == 3
    });
    first
}

fn start_group(fleet: &Fleet, variables: &str) -> Rc<FleetMachine> {
    let first = fleet.control_plane("old", 3, variables);
    until("all replicas vote", || sandbox::voters(&first.api("/raft")) == 3);
    first
}

fn write_policy(control_plane: &FleetMachine, timeout: &str) {
    control_plane.apply(&[to_mesh("MeshTimeout", "a-later", json!({"idleTimeout": timeout}))]);
}

#[track_caller]
fn assert_connects(control_plane: &FleetMachine) {
    until("the proxy is connected", || control_plane.api("/check")["connectedProxies"] == 1);
}

#[test]
#[ignore = "long"]
fn a_machine_joins_again_after_a_move_and_then_follows_the_names() {
    let Some(fleet) = Fleet::new() else { return };
    let scripts = manual::code_blocks(PAGE, "sh");
    let vm = fleet.machine("vm");
    join(&vm, &token(&start_group(&fleet, ""), "--workload orders"), "--outbound 20001=db:80");
    let moved = move_replicas(&fleet, "old", "new", &scripts[1]);
    until("the machine has joined again", || {
        vm.run(&format!("{} --outbound 20001=db:80 --background", moved.sh(&scripts[2]))).code == 0
    });
    assert_connects(&moved);
    assert_connects(&move_replicas(&fleet, "new", "last", &scripts[0]));
}

#[test]
#[ignore = "long"]
fn a_zone_gets_the_addresses_after_a_move_and_then_follows_the_names() {
    let Some(fleet) = Fleet::new() else { return };
    let scripts = manual::code_blocks(PAGE, "sh");
    let east = fleet.machine("east");
    east.start("cp", &start_group(&fleet, "KUMA_MODE=global").sh("kumactl generate join-token --zone east"));
    east.wait_for_control_plane();
    let has = |timeout| east.api("/meshes/default/meshtimeouts").to_string().contains(timeout);
    write_policy(&move_replicas(&fleet, "old", "new", &scripts[1]), "17s");
    east.sh(&scripts[3]);
    until("the policy arrives", || has("17s"));
    write_policy(&move_replicas(&fleet, "new", "last", &scripts[0]), "19s");
    until("the policy arrives without a command", || has("19s"));
}

#[test]
#[ignore = "long"]
fn a_machine_learns_the_names_before_a_move() {
    let Some(fleet) = Fleet::new() else { return };
    let scripts = manual::code_blocks(PAGE, "sh");
    let vm = fleet.machine("vm");
    join(&vm, &token(&start_group(&fleet, ""), "--workload orders"), "--outbound 20001=db:80");
    for (machine, name) in [("old", "cp1"), ("old2", "cp2"), ("old3", "cp3")] {
        fleet.dns(name, &[machine]);
        let replica = fleet.machine(machine);
        replica.stop("cp");
        replica.start("cp", &scripts[0].replace("cp1", name));
        until("the group has the name", || replica.run("kumactl raft status").stdout.contains(name));
    }
    until("the machine has the names", || vm.read("lib/kuma-dp/credentials/membership.json").contains("cp3.example"));
    assert_connects(&move_replicas(&fleet, "old", "new", &scripts[0]));
}

#[test]
#[ignore = "long"]
fn a_replica_joins_over_ipv6_with_the_printed_command() {
    let Some(fleet) = Fleet::new() else { return };
    let [first, second] = [1, 2].map(|number| {
        let machine = fleet.machine(&format!("cp{number}"));
        fleet.router().sh(&format!("ip link add lan up type bridge || true; ip link set v{number} master lan"));
        machine.sh(&format!("ip -4 address flush eth0; ip address add fd77::{number}/64 dev eth0 nodad"));
        machine
    });
    first.start("cp", "KUMA_STORE_RAFT_LISTEN=0.0.0.0:5684 kuma-cp run");
    first.wait_for_control_plane();
    let printed = first.sh("kumactl raft add [fd77::2]:5684; mv join-token ../cp2");
    second.start("cp", &printed[printed.find("KUMA_").expect("a command is printed")..]);
    until("both replicas vote", || sandbox::voters(&second.api("/raft")) == 2);
    second.stop("cp");
    // As `$(POD_IP):5684` gives it.
    second.start("cp", "KUMA_STORE_RAFT_LISTEN=fd77::2:5684 kuma-cp run");
    until("it has a leader", || !second.api("/meshes?consistent=true").is_null());
}
