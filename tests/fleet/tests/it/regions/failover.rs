//! Calls that leave a zone without an operator, and calls that must stay.

use std::time::Duration;

use axum::http::StatusCode;
use fleet::resources::{inbound, orders_in};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use nix::sys::signal::Signal;
use sandbox::manual::code_blocks;
use serde_json::json;
use tokio::time::Instant;

use super::mesh::{ORDERS, SickInstance, await_finding, await_instances, start_client, start_zones, to_orders};

const PAGE: &str = include_str!("../../../../../docs/tasks/regions/failover.md");
const SOON: Duration = seconds(40);

/// Applies the policy of a section of the manual.
fn apply_example(global: &FleetMachine, title: &str) {
    let section = PAGE.split("\n## ").find(|section| section.starts_with(title)).expect("the page has the section");
    global.write("policy.yaml", &code_blocks(section, "yaml").concat());
    global.sh("kumactl apply -f policy.yaml; kumactl wait -f policy.yaml");
}

/// Starts an instance in `east` with a readiness probe. The returned handle stops its application.
fn start_probed(fleet: &Fleet, name: &str) -> tokio::task::AbortHandle {
    let application = fleet.machine(name).serve("127.0.0.1:9000");
    let mut inbound = inbound(8080, "http");
    inbound["servicePort"] = json!(9000);
    inbound["serviceProbe"] = json!({"interval": "1s", "tcp": {}});
    let machine = fleet.server_with("east", name, &[inbound]);
    until("the instance is ready", || machine.is_ready());
    application
}

#[test]
fn crashes_send_calls_to_another_zone_but_a_deployment_does_not() {
    let Some(fleet) = Fleet::new() else { return };
    let global = start_zones(&fleet, &["east", "west"]);
    fleet.server("west", "west-1");
    start_probed(&fleet, "east-old");
    let traffic = start_client(&fleet, "east", 2).traffic(CallKind::Post, ORDERS);
    await_instances(&traffic, SOON, &["east-old"]);

    // Three new instances that are slow to start replace one.
    let started = Instant::now();
    let slow = ["east-2", "east-3"].map(|name| {
        let inbound = json!({"port": 8080, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": "http", "serviceProbe": {"interval": "1s", "tcp": {}}});
        fleet.server_with("east", name, &[inbound])
    });
    traffic.tally(Instant::now(), seconds(10));
    start_probed(&fleet, "east-1");
    fleet.machine("east-old").signal("dp", Signal::SIGTERM);
    let applications = slow.map(|machine| machine.serve("127.0.0.1:9000"));
    await_instances(&traffic, SOON, &["east-1", "east-2", "east-3"]);
    assert!(!traffic.assert_lossless("a deployment", started, started.elapsed()).answered.contains_key("west-1"));

    applications.iter().for_each(tokio::task::AbortHandle::abort);
    await_instances(&traffic, SOON, &["east-1", "west-1"]);
    let plan = "explain request --from east-client --to orders@any";
    fleet.machine("east").expect_kumactl(plan, 0, "1 of 3 + 67% + 33%");

    let near = json!({"default": {"localityAwareness": {"localZone": {"affinityTags": [{"key": "rack"}]}}}});
    global.apply(&[to_orders("MeshLoadBalancingStrategy", &near)]);
    await_finding(&global, "FailoverOff", true);
    await_instances(&traffic, SOON, &["east-1"]);
    global.sh("kumactl delete meshloadbalancingstrategy orders");
    drop(["east-2", "east-3"].map(|name| fleet.machine(name).serve("127.0.0.1:9000")));
    await_instances(&traffic, SOON, &["east-1", "east-2", "east-3"]);
}

#[test]
#[ignore = "long"]
fn the_share_of_a_weighted_route_fails_over() {
    let Some(fleet) = Fleet::new() else { return };
    let global = start_zones(&fleet, &["east", "west"]);
    drop(["east", "west"].map(|zone| fleet.server(zone, &format!("{zone}-1"))));
    let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [orders_in("east"), orders_in("west")]}});
    global.apply(&[to_orders("MeshHTTPRoute", &json!({"rules": [rule]}))]);
    let traffic = start_client(&fleet, "east", 2).traffic(CallKind::Post, ORDERS);
    await_instances(&traffic, SOON, &["east-1", "west-1"]);

    let set_enabled = |enabled: bool| global.apply(&[json!({"type": "Zone", "name": "west", "enabled": enabled})]);
    set_enabled(false);
    await_instances(&traffic, SOON, &["east-1"]);
    await_finding(&global, "ZoneDisabled", true);
    set_enabled(true);
    await_instances(&traffic, SOON, &["east-1", "west-1"]);

    fleet.power_off(&["west", "west-in", "west-1"]);
    await_instances(&traffic, seconds(60), &["east-1"]);
}

#[test]
#[ignore = "long"]
fn calls_leave_a_sick_zone_with_the_policy_of_the_manual_and_return() {
    let Some(fleet) = Fleet::new() else { return };
    let global = start_zones(&fleet, &["east", "west"]);
    let [east, west] = ["east", "west"].map(|zone| SickInstance::start(&fleet, zone));
    let traffic = start_client(&fleet, "east", 2).traffic(CallKind::Post, ORDERS);
    apply_example(&global, "Leave a zone that is slow or fails");
    for (status, delay) in [(StatusCode::INTERNAL_SERVER_ERROR, Duration::ZERO), (StatusCode::OK, seconds(2))] {
        await_instances(&traffic, seconds(120), &["east-1"]);
        east.respond_with(status, delay);
        await_instances(&traffic, SOON, &["west-1"]);
        east.respond_with(StatusCode::OK, Duration::ZERO);
    }

    // If all zones are slow, calls still get their responses.
    [&east, &west].iter().for_each(|instance| instance.respond_with(StatusCode::OK, seconds(2)));
    let started = Instant::now();
    within(seconds(120), "both zones are ejected", || {
        fleet.machine("east-client").admin("/clusters").matches("failed_outlier_check").count() == 2
    });
    traffic.assert_lossless("all zones are slow", started, started.elapsed() + seconds(40));
}

#[test]
#[ignore = "long"]
fn a_new_instance_is_warmed_up() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east"]);
    global.apply(&[to_orders("MeshLoadBalancingStrategy", &json!({"default": {"warmUp": "30s"}}))]);
    fleet.server("east", "east-1");
    let traffic = start_client(&fleet, "east", 1).traffic(CallKind::Post, ORDERS);
    traffic.tally(Instant::now(), seconds(30));
    let added = fleet.server("east", "east-2").ip();
    until("the caller knows it", || fleet.machine("east-client").admin("/clusters").contains(&format!("::{added}:")));
    let started = Instant::now();
    let [early, late] = [0, 30].map(|delay| {
        let answered = traffic.assert_lossless("a new instance", started + seconds(delay), seconds(10)).answered;
        answered.get("east-2").copied().unwrap_or_default()
    });
    assert!(early < 15 && late > 20, "it got {early} and then {late} of 50 calls");
}
