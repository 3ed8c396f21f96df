//! `kumactl drain zone`, and what a zone can do without its global control plane.

use std::time::Duration;

use axum::http::StatusCode;
use fleet::resources::{orders_in, resource};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::mesh::{ORDERS, SickInstance, await_finding, await_instances, start_client, start_zones, to_orders};

const SOON: Duration = seconds(30);

/// Denies the callers of one zone at the instances of another.
fn deny(callers: &str, zone: &str) -> Value {
    let denied = json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://default.{callers}.mesh.local")}});
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/zone": zone, "kuma.io/workload": "orders"}});
    resource("MeshTrafficPermission", "deny", json!({"targetRef": target, "rules": [{"default": {"deny": [denied]}}]}))
}

#[test]
fn a_distant_zone_is_drained_switched_off_and_undrained_without_a_failed_call() {
    let Some(fleet) = Fleet::new() else { return };
    let zones = ["east", "west", "north"];
    let global = start_zones(&fleet, &zones);
    // All callers use all zones, so that the drain moves calls of each.
    let everywhere = json!({"default": {"localityAwareness": {"disabled": true}}});
    global.apply(&[to_orders("MeshLoadBalancingStrategy", &everywhere)]);
    zones.iter().for_each(|zone| drop(fleet.server(zone, &format!("{zone}-1"))));
    let [east, west] = ["east", "west"].map(|zone| start_client(&fleet, zone, 3));
    fleet.separate_regions(Duration::from_millis(80));
    let start_calls =
        |client: &FleetMachine| [CallKind::Post, CallKind::Stream].map(|kind| client.traffic(kind, ORDERS));
    let from_east = start_calls(&east);
    let from_west = start_calls(&west);
    [&from_east, &from_west]
        .iter()
        .for_each(|calls| await_instances(&calls[0], SOON, &["east-1", "north-1", "west-1"]));
    let started = Instant::now();

    global.expect_kumactl("drain zone wset --dry-run", 1, r#"did you mean "west"?"#);
    global.expect_kumactl("drain zone west --dry-run", 0, "Yes: zone west can be lost + east + north");
    let count_moved = |percent: u32| {
        let text = global.sh(&format!("kumactl drain zone west --percent {percent} --dry-run -o json"));
        let assessment: serde_json::Value = serde_json::from_str(&text).unwrap();
        let loads = assessment["default"]["loads"].as_array().into_iter().flatten();
        loads.map(|it| it["callsAfter"].as_f64().unwrap() - it["callsBefore"].as_f64().unwrap()).sum::<f64>()
    };
    until("a partial drain moves fewer calls", || 3.0 * count_moved(10) < count_moved(100));
    global.expect_kumactl("drain zone west --pause 5s", 0, "No calls or connections remain + undrain zone west");
    await_instances(&from_west[0], SOON, &["east-1", "north-1"]);
    global.expect_kumactl("explain request --from east-client@east --to orders@any", 0, "drained");
    await_finding(&global, "CallsDrained", true);
    for calls in from_west {
        calls.assert_lossless("the callers in west", started, started.elapsed());
    }

    let machines = ["west", "west-in", "west-1", "west-client"];
    fleet.power_off(&machines);
    from_east[0].assert_lossless("while west is off", Instant::now(), seconds(10));
    global.expect_kumactl("undrain zone west", 2, "nothing was changed + west");
    global.expect_kumactl("drain zone north --dry-run", 0, "can be lost + The callers in zone west are not included");
    fleet.heal();
    machines.iter().for_each(|name| fleet.machine(name).start_again(if *name == "west" { "cp" } else { "dp" }));
    until("west can take its calls", || global.run("kumactl undrain zone west --dry-run").code == 0);
    global.expect_kumactl("undrain zone west --pause 5s", 0, "The drain of zone west has ended");
    await_instances(&from_east[0], seconds(90), &["east-1", "north-1", "west-1"]);
    let [posts, _] = from_east.map(|calls| calls.assert_lossless("the callers in east", started, started.elapsed()));
    assert!(posts.slowest >= Duration::from_millis(80), "the zones are not apart");
    await_finding(&global, "CallsDrained", false);
}

#[test]
fn a_drain_to_a_broken_standby_is_refused_or_taken_back() {
    let Some(fleet) = Fleet::new() else { return };
    let global = start_zones(&fleet, &["east", "west"]);
    fleet.server("east", "east-1");
    let standby = SickInstance::start(&fleet, "west");
    let traffic = start_client(&fleet, "east", 2).traffic(CallKind::Post, ORDERS);
    let started = Instant::now();
    await_instances(&traffic, SOON, &["east-1"]);
    await_finding(&global, "Standby", false);

    fleet.cut("east", "west-in");
    global.expect_kumactl("check", 0, "the ingress of zone west is unreachable");
    global.expect_kumactl("drain zone east", 2, "StandbyUnreachable: west + client@east + nothing was changed");
    fleet.heal();
    global.apply(&[deny("east", "west")]);
    await_finding(&global, "StandbyDenies", true);
    global.expect_kumactl("drain zone east --dry-run", 2, "No: zone east cannot be lost + StandbyDenies: orders@any");
    global.expect_kumactl("drain zone east --skip-stages", 2, "StandbyDenies + nothing was changed");
    global.sh("kumactl delete meshtrafficpermission deny");
    await_finding(&global, "Standby", false);
    traffic.assert_lossless("refused drains", started, started.elapsed());

    global.write("retry.json", &to_orders("MeshRetry", &json!({"default": {"http": {"numRetries": 2}}})).to_string());
    global.sh("kumactl apply -f retry.json --stages 1:manual --detach");
    global.expect_kumactl("drain zone east", 2, "would have to wait for rollout");
    global.expect_kumactl("rollout abort", 0, "is aborted");
    until("the rollout has ended", || global.api("/meshrollouts")["items"][0]["status"]["phase"] == "Aborted");

    // No probe sees this.
    standby.respond_with(StatusCode::INTERNAL_SERVER_ERROR, Duration::ZERO);
    global.expect_kumactl("drain zone east --weights 50", 2, "is reverted: stage 1 failed");
    await_instances(&traffic, SOON, &["east-1"]);

    let pinned = fleet.client("east", "east-pinned", &[orders_in("west")]);
    standby.respond_with(StatusCode::OK, Duration::ZERO);
    let traffic = pinned.traffic(CallKind::Post, ORDERS);
    let started = Instant::now();
    until("the caller is known", || global.run("kumactl drain zone west --dry-run").text.contains("NamedByCallers"));
    global.expect_kumactl("drain zone west --skip-stages --timeout 5s", 3, "orders@west + the calls above remain");
    traffic.assert_lossless("calls with nowhere else to go", started, started.elapsed());
}

#[test]
#[ignore = "long"]
fn a_zone_drains_another_and_suspends_a_policy_without_the_global_control_plane() {
    let Some(fleet) = Fleet::new() else { return };
    let global = start_zones(&fleet, &["east", "west", "north"]);
    let east = fleet.machine("east");
    drop(["west", "north"].map(|zone| fleet.server(zone, &format!("{zone}-1"))));
    let traffic = start_client(&fleet, "east", 2).traffic(CallKind::Post, ORDERS);
    await_instances(&traffic, SOON, &["north-1", "west-1"]);
    global.apply(&[deny("east", "north")]);
    until("north denies the calls", || !traffic.tally(Instant::now(), seconds(2)).failed.is_empty());
    global.kill("cp");

    let north = fleet.machine("north");
    north.expect_kumactl("suspend meshtrafficpermission denny --reason typo", 1, "deny");
    north.expect_kumactl("suspend meshtrafficpermission deny --for 15s --reason test", 0, "for 15s");
    await_instances(&traffic, SOON, &["north-1", "west-1"]);
    within(SOON, "the suspension ends", || !traffic.tally(Instant::now(), seconds(2)).failed.is_empty());
    north.expect_kumactl("suspend meshtrafficpermission deny --reason 'it locks east out'", 0, "for 1h");
    await_instances(&traffic, SOON, &["north-1", "west-1"]);
    let started = Instant::now();
    east.expect_kumactl("drain zone west --pause 3s", 0, "The callers of zone east have left zone west");
    await_instances(&traffic, SOON, &["north-1"]);
    traffic.assert_lossless("a drain by a zone", started, started.elapsed());

    // The address of the ingress is a DNS name, so its replacement is found.
    fleet.unpublished_ingress("north", "north-replacement");
    fleet.power_off(&["north-in"]);
    fleet.dns("north-in", &["north-replacement"]);
    await_instances(&traffic, seconds(90), &["north-1"]);

    global.start_again("cp");
    global.wait_for_control_plane();
    [&global, &north].iter().for_each(|machine| await_finding(machine, "it locks east out", true));
    [&global, &east].iter().for_each(|machine| await_finding(machine, "CallsDrained", true));
    global.expect_kumactl("undrain zone west", 1, "zone east has drained it for its own callers");
    north.sh("kumactl resume meshtrafficpermission deny");
    await_finding(&global, "PolicySuspended", false);
}
