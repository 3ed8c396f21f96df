//! Which instances are endpoints when machines die, lose their control plane, start and return.

use std::rc::Rc;

use fleet::resources::{allow_all, identity, inbound, orders_anywhere, orders_in};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

/// A zone of its own, and a caller of `orders`.
fn zone(fleet: &Fleet, replicas: usize) -> (Rc<FleetMachine>, Rc<FleetMachine>) {
    let zone = fleet.control_plane("east", replicas, "KUMA_MULTIZONE_ZONE_NAME=east");
    zone.apply(&[identity("identity"), allow_all()]);
    (zone, fleet.client("east", "caller", &[orders_in("east")]))
}

fn until_answers(caller: &FleetMachine, name: &str) {
    until(&format!("{name} answers"), || caller.call(20001).as_deref() == Ok(name));
}

fn is_endpoint(caller: &FleetMachine, instance: &FleetMachine) -> bool {
    caller.admin("/clusters").contains(&format!("::{}:8080::", instance.ip()))
}

fn until_healthy(zone: &FleetMachine, count: u64) {
    until(&format!("{count} instances are healthy"), || {
        let service = zone.api("/meshes/default/meshservices/orders");
        service["status"]["dataplaneProxies"]["healthy"].as_u64().unwrap_or_default() == count
    });
}

/// Applies the Dataplane of an instance, and returns the command of its proxy.
fn apply_instance(fleet: &Fleet, name: &str) -> String {
    let machine = fleet.machine(name);
    machine.serve("127.0.0.1:8081");
    fleet.machine("east").apply(&[json!({
        "type": "Dataplane", "mesh": "default", "name": name, "labels": {"kuma.io/workload": "orders"},
        "networking": {"address": machine.ip().to_string(), "inbound": [inbound(8080, "http")]},
    })]);
    fleet.token("east", name, "--workload orders --valid-for 1h");
    format!(
        "kuma-dp run --cp-address https://east.example:5678 --ca-cert-file ../caller/ca.crt --dataplane-token-file token \
         --mesh default --name {name} --dns-enabled=false --work-dir ~/work"
    )
}

#[test]
#[ignore = "long"]
fn dead_machines_stop_being_endpoints_also_across_a_restart_and_return() {
    let Some(fleet) = Fleet::new() else { return };
    let (east, caller) = zone(&fleet, 1);
    let [_, inline] = ["east-1", "inline"].map(|name| fleet.server("east", name));
    until_healthy(&east, 2);
    let applied = fleet.machine("applied");
    let command = apply_instance(&fleet, "applied");
    until_answers(&caller, "inline");
    assert!(!is_endpoint(&caller, &applied), "its proxy has not started");
    applied.start("dp", &command);
    until_answers(&caller, "applied");

    fleet.power_off(&["applied"]);
    // The kernel sends no keepalive probes while this change is unacknowledged.
    east.apply(&[identity("another")]);
    within(seconds(60), "the applied one is removed", || !is_endpoint(&caller, &applied));
    fleet.power_off(&["inline"]);
    east.kill("cp");
    east.start_again("cp");
    within(seconds(60), "the inline one is removed after a restart", || !is_endpoint(&caller, &inline));
    assert!(!is_endpoint(&caller, &applied));

    fleet.heal();
    for machine in [applied, inline] {
        machine.start_again("dp");
        until_answers(&caller, machine.name());
    }
}

#[test]
#[ignore = "long"]
fn a_machine_that_dies_with_its_replica_stops_being_an_endpoint() {
    let Some(fleet) = Fleet::new() else { return };
    let (east, caller) = zone(&fleet, 3);
    fleet.cut("east-2", "east2");
    fleet.cut("east-2", "east3");
    let [alive, dead] = ["east-1", "east-2"].map(|name| fleet.server("east", name));
    until_healthy(&east, 2);
    until_answers(&caller, "east-2");
    fleet.power_off(&["east", "east-2"]);
    within(seconds(75), "it is removed", || !is_endpoint(&caller, &dead));
    assert!(is_endpoint(&caller, &alive));
}

#[test]
#[ignore = "long"]
fn instances_and_an_ingress_that_lose_only_their_control_plane_keep_their_calls() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    let east = fleet.machine("east");
    fleet.ingress("east", "east-in");
    let instances = ["east-1", "east-2", "east-3"].map(|name| fleet.server("east", name));
    let near = fleet.client("east", "near", &[orders_in("east")]);
    let far = fleet.client("west", "far", &[orders_anywhere()]);
    until_healthy(&east, 3);
    let traffic = [&near, &far].map(|caller| caller.traffic(CallKind::Post, 20001));
    let started = Instant::now();

    for name in ["east-1", "east-2", "east-in"] {
        fleet.cut("east", name);
    }
    until_healthy(&east, 1);
    until("a majority is not removed", || instances.iter().all(|instance| is_endpoint(&near, instance)));
    for (from, to) in [(east.ip(), instances[2].ip()), (instances[2].ip(), east.ip())] {
        fleet.router().sh(&format!("iptables -A FORWARD -p tcp -s {from} -d {to} -j REJECT --reject-with tcp-reset"));
    }
    until_healthy(&east, 0);
    let check = east.run("kumactl check").text;
    assert!(check.contains("offline instances may still get calls (3,"), "{check}");
    let length = started.elapsed() + seconds(5);
    for calls in &traffic {
        calls.assert_lossless("without a control plane", started, length);
    }
    fleet.heal();
    until_healthy(&east, 3);
}

#[test]
#[ignore = "long"]
fn an_instance_that_stops_and_returns_loses_no_call_even_without_retries() {
    let Some(fleet) = Fleet::new() else { return };
    let (east, caller) = zone(&fleet, 1);
    east.sh("kumactl delete meshretry mesh-retry-all-default");
    let [_, restarted] = ["east-1", "east-2"].map(|name| fleet.server("east", name));
    until_healthy(&east, 2);
    let traffic: Vec<_> = (0..10).map(|_| caller.traffic(CallKind::Post, 20001)).collect();
    let started = Instant::now();
    for _ in 0..12 {
        restarted.stop("dp");
        restarted.start_again("dp");
        until_answers(&caller, "east-2");
    }
    let length = started.elapsed();
    for calls in &traffic {
        calls.assert_lossless("restarts", started, length);
    }
    let failures = caller.admin("/stats?usedonly&filter=orders.*upstream_cx_connect_fail");
    assert_eq!(failures.trim(), "");

    // Kuma's kuma-dp also exits without a notice.
    restarted.kill("dp");
    within(seconds(20), "it is deregistered", || east.get(5681, "/meshes/default/dataplanes/east-2").is_none());
}
