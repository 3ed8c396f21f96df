//! Zones join with one command, and renew their tokens until they are revoked.

use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use crate::new_replicas::add_two_replicas;

/// Waits until a new mesh of the global control plane has arrived in the zone.
#[track_caller]
fn assert_connected(global: &FleetMachine, zone: &FleetMachine, mesh: &str) {
    global.apply(&[json!({"type": "Mesh", "name": mesh})]);
    until("the zone gets a new mesh", || !zone.api(&format!("/meshes/{mesh}")).is_null());
}

#[track_caller]
fn assert_refused(machine: &FleetMachine, command: &str, expected: &str) {
    let output = machine.run(&format!("timeout 60 {command}"));
    assert!(output.code == 2 && output.text.contains(expected), "{}", output.text);
}

#[test]
#[ignore = "long"]
fn a_zone_outlives_its_first_token_and_the_replicas_that_made_it_until_it_is_revoked() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(3, "");
    let east = fleet.machine("east");
    let join = global.sh("kumactl generate join-token --zone east --credential-valid-for 40s");
    east.start("cp", &format!("KUMA_STORE_RAFT_LISTEN={}:5684 {join}", east.ip()));
    east.wait_for_control_plane();
    add_two_replicas(&fleet, &east);
    until("the first token has expired", || {
        east.log("cp").matches("connected to the global control plane").count() > 1
    });

    fleet.power_off(&["global", "east"]);
    let global = fleet.machine("global2");
    let east = fleet.machine("east2");
    until("the global control plane has a leader", || !global.api("/meshes?consistent=true").is_null());
    assert_connected(&global, &east, "after-failover");

    global.sh("kumactl revoke zone east");
    let logs = || east.log("cp") + &fleet.machine("east3").log("cp");
    until("it cannot connect", || logs().contains("token is revoked"));
    until("it cannot renew", || logs().contains("could not renew the credentials: the token was revoked"));
}

#[test]
#[ignore = "long"]
fn a_refused_join_says_why_and_can_be_repeated() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(1, "");
    let east = fleet.machine("east");
    let other = fleet.machine("other");
    let token = |flags: &str| global.sh(&format!("kumactl generate join-token {flags}"));
    let join = token("--zone east");
    let short_lived = token("--zone west --valid-for 1s");
    assert_refused(&east, &join[..join.len() - 9], "incomplete or damaged");
    fleet.isolate("east");
    assert_refused(&east, &join, "could not reach the control plane");
    fleet.heal();
    assert_refused(&east, &short_lived, "the join token expired at");
    for (command, mesh) in [(&*join, "joined"), (&*join, "repeated"), ("kuma-cp run", "restarted")] {
        if east.is_running("cp") {
            east.kill("cp");
        }
        east.start("cp", command);
        assert_connected(&global, &east, mesh);
    }

    assert_refused(&other, &join, "already been used");
    assert_refused(&other, &token("--zone east"), "another control plane has joined as zone");
    let impostor = token("--zone west --address east.example:5678");
    assert_refused(&other, &impostor, "does not have the CA that the join token pins");
    let of_proxy = east.sh("kumactl generate join-token --workload web").replace("kuma-dp", "kuma-cp");
    assert_refused(&other, &of_proxy, "use it with `kuma-dp join`");
    let revoked = token("--zone west");
    global.sh(&revoked.replace("kuma-cp join", "kumactl revoke join-token"));
    assert_refused(&other, &revoked, "does not know this join token");
}

#[test]
#[ignore = "long"]
fn a_standalone_zone_keeps_its_name_and_its_meshes() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(1, "");
    let east = fleet.control_plane("east", 1, "KUMA_MULTIZONE_ZONE_NAME=east");
    east.apply(&[json!({"type": "Mesh", "name": "shop"})]);
    let export = east.sh("kumactl export");
    let new: Vec<_> = export.split("\n---").filter(|document| !document.contains("\nname: default\n")).collect();
    global.write("east.yaml", &new.join("\n---"));
    east.stop("cp");
    assert_refused(&east, &global.sh("kumactl generate join-token --zone west"), "has run as zone \"east\"");
    let join = global.sh("kumactl generate join-token --zone east");
    assert_refused(&east, &join, "does not have them: shop.");
    global.sh("kumactl apply -f east.yaml");
    east.start("cp", &join);
    assert_connected(&global, &east, "joined");
    assert!(!east.api("/meshes/shop").is_null());
}
