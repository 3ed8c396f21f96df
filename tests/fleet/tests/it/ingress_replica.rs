//! A zone ingress with a replica needs no voter to restart. Read replicas do not vote.

use std::rc::Rc;

use fleet::resources::{orders_in, resource};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

fn follows(zone: &FleetMachine) -> bool {
    let is_current = |line: &str| line.starts_with("edge") && line.contains(" none ") && line.contains("follows");
    zone.run("kumactl status").stdout.lines().any(is_current)
}

/// Starts the zones, `orders` in `west`, and its caller in `east`. Returns `west` and the caller.
fn two_zones(fleet: &Fleet, voters: usize) -> (Rc<FleetMachine>, Rc<FleetMachine>) {
    fleet.zones(&["east"]);
    let west = fleet.zone("west", voters, "");
    fleet.server("west", "west-1");
    (west, fleet.client("east", "caller", &[orders_in("west")]))
}

#[test]
fn an_ingress_restarts_while_all_voters_are_down() {
    let Some(fleet) = Fleet::new() else { return };
    let voters = ["west", "west2", "west3"];
    let (west, caller) = two_zones(&fleet, 3);
    let listener = json!({"type": "ZoneIngress", "address": fleet.machine("edge").ip().to_string(), "port": 10001});
    fleet.token("west", "edge", "--workload ingress --tag kuma.io/listener-zoneingress=enabled --valid-for 8760h");
    let edge = fleet.proxy("west", "edge", "ingress", json!({"listeners": [listener]}), "--replica --drain-time 1s");
    west.apply(&[resource("MeshZoneAddress", "edge", json!({"address": "edge.example", "port": 10001}))]);
    let traffic = caller.traffic(CallKind::Get, 20001);
    until("the group shows the replica", || follows(&west));
    until("everything is applied", || west.run("kumactl check").code == 0);
    assert!(west.sh("kumactl inspect dataplane edge --type config-dump").contains("orders"));

    let reload = format!("kuma-dp reload --pid {}", edge.pid("dp"));
    let reloaded = Instant::now();
    edge.sh(&reload);
    until("the new replica follows", || follows(&west));
    fleet.power_off(&voters);
    until("the outage is noticed", || edge.get(9902, "/ready").is_some_and(|body| body.contains("--cp-address")));
    edge.sh(&reload);
    traffic.assert_lossless("it reloads with and without voters", reloaded, reloaded.elapsed() + seconds(5));
    let returns = |what: &str| {
        edge.start_again("dp");
        within(seconds(20), what, || edge.is_ready() && caller.call(20001).is_ok());
    };
    edge.stop("dp");
    returns("the ingress restarts");
    fleet.power_off(&["edge"]);
    fleet.heal();
    voters.iter().for_each(|voter| fleet.isolate(voter));
    returns("its machine restarts");
    until("kuma-dp reports the outage", || edge.get(9902, "/ready").is_some_and(|body| body.contains("--cp-address")));

    fleet.heal();
    voters.iter().for_each(|voter| fleet.machine(voter).start_again("cp"));
    traffic.assert_lossless("the voters return", Instant::now(), seconds(15));
    let added = fleet.server("west", "west-2").ip().to_string();
    until("the replica gets changes again", || edge.admin("/clusters").contains(&added) && follows(&west));

    fleet.power_off(&["edge"]);
    west.sh("kumactl raft rotate-key; kumactl raft rotate-authority");
}

#[test]
fn a_joined_ingress_carries_calls_while_it_is_cut_off_from_its_zone() {
    let Some(fleet) = Fleet::new() else { return };
    let (west, caller) = two_zones(&fleet, 1);
    let edge = fleet.machine("edge");
    let printed = west.sh("kumactl generate join-token --zone-ingress");
    let token = printed.split_whitespace().find(|word| word.starts_with("kumajoin")).unwrap();
    edge.start("dp", &format!("kuma-dp join {token} --name edge --foreground"));
    let traffic = caller.traffic(CallKind::Get, 20001);
    west.sh("kumactl rotate control-plane-ca --timeout 60s");

    fleet.cut("edge", "west");
    edge.kill("dp");
    edge.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    until("the group shows the loss", || west.sh("kumactl raft status").contains("disconnected"));
    traffic.assert_lossless("the zone takes its ingress for offline", Instant::now(), seconds(30));
    fleet.heal();
    traffic.assert_lossless("the link returns", Instant::now(), seconds(10));
    until("the replica follows again", || follows(&west));

    west.sh("kumactl revoke machine edge --token-only");
    until("the replica is refused", || edge.log("dp").contains("the token was revoked") && !follows(&west));
    edge.sh("cd lib/kuma-dp/work; test ! -e replica && test ! -e kuma-xds-cache");
}

#[test]
fn a_read_replica_does_not_count_for_the_quorum() {
    let Some(fleet) = Fleet::new() else { return };
    let voter = fleet.control_plane("west", 1, &format!("KUMA_STORE_RAFT_LISTEN={}:5684", fleet.machine("west").ip()));
    let reader = fleet.machine("reader");
    let printed = voter.sh(&format!("kumactl raft add --non-voting {}:5684; mv join-token ../reader", reader.ip()));
    reader.start("cp", &printed[printed.find("KUMA_").unwrap()..]);
    reader.wait_for_control_plane();
    reader.apply(&[json!({"type": "Mesh", "name": "one"})]);
    fleet.power_off(&["reader"]);
    voter.apply(&[json!({"type": "Mesh", "name": "two"})]);
    assert!(voter.sh("kumactl raft status").contains("non-voting"));
}
