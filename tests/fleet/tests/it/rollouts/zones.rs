//! Ten proxies in two zones, under load.

use fleet::resources::{allow_all, orders_in, resource};
use fleet::{CallKind, CallTraffic, Fleet, seconds, until, within};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::application::{
    BACKGROUND_ERROR, FAIL_ALL, lua_patch, read_status, roll_out, start_caller, start_server, timeout,
};

const GLOBALS: [&str; 3] = ["global", "global2", "global3"];
/// Each with its zone, and the zone that it calls.
const CLIENTS: [(&str, &str, &str); 5] = [
    ("client-1", "east", "east"),
    ("client-2", "east", "east"),
    ("client-3", "east", "west"),
    ("client-4", "west", "west"),
    ("client-5", "west", "west"),
];
const SERVERS: [(&str, &str); 4] =
    [("orders-1", "east"), ("orders-2", "east"), ("orders-3", "west"), ("orders-4", "west")];

/// Returns the calls of each client.
fn start(fleet: &Fleet, replicas: usize) -> [CallTraffic; 5] {
    fleet.global(replicas, "");
    drop(["east", "west"].map(|zone| fleet.zone(zone, 1, "")));
    fleet.ingress("west", "ingress");
    let servers = SERVERS.map(|(name, zone)| start_server(fleet, zone, name));
    let clients = CLIENTS.map(|(name, zone, called)| fleet.client(zone, name, &[orders_in(called)]));
    until("all instances are ready", || servers.iter().all(|server| server.is_ready()));
    let load = clients.map(|client| client.traffic(CallKind::Post, 20001));
    load[0].tally(Instant::now(), seconds(8));
    load
}

/// The number of clients with calls that the mesh has broken.
fn count_affected(load: &[CallTraffic], from: Instant, to: Instant) -> usize {
    let tallies = load.iter().map(|client| client.tally(from, to - from)).inspect(|tally| println!("{tally:?}"));
    tallies.filter(|tally| tally.failed.keys().any(|error| error != BACKGROUND_ERROR)).count()
}

fn route(prefix: &str) -> Value {
    let rule = |path: &str| json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "default": {}});
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}});
    resource(
        "MeshHTTPRoute",
        "route",
        json!({"to": [{"targetRef": target, "rules": Vec::from_iter(prefix.split(',').map(rule))}]}),
    )
}

fn permit(workloads: &str) -> Value {
    let ids = workloads
        .split(',')
        .flat_map(|name| ["east", "west"].map(|zone| format!("spiffe://default.{zone}.mesh.local/workload/{name}")));
    let mut permission = allow_all();
    permission["spec"]["rules"][0]["default"]["allow"] =
        ids.map(|id| json!({"spiffeID": {"type": "Exact", "value": id}})).collect();
    permission
}

fn abort_requests() -> Value {
    let fault = json!({"http": [{"abort": {"httpStatus": 500, "percentage": 100}}]});
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "orders"}});
    resource("MeshFaultInjection", "abort", json!({"targetRef": target, "rules": [{"default": fault}]}))
}

fn stop_bad_changes(kills_leader: bool) {
    let Some(fleet) = Fleet::new() else { return };
    let load = start(&fleet, if kills_leader { 3 } else { 1 });
    for (policy, cause) in [
        (permit("clinet"), "denied"),
        (timeout("5ms"), "took longer than the request timeout of 5ms"),
        (route("/v2"), "status 404"),
    ] {
        let started = Instant::now();
        let texts = format!("no proxy has got it + {cause} + --accept client:orders");
        roll_out(&fleet.machine("global"), &policy, "", 2, &texts);
        assert_eq!(count_affected(&load, started, Instant::now()), 0);
    }
    // No preview knows what these do.
    for (policy, cause, clients) in [
        (lua_patch(FAIL_ALL), "fail (refused by a proxy)", 1..=1),
        // An open connection serves one more request with the previous filter, so the share can be below 100%.
        (abort_requests(), "% of the calls to orders:8080 + fail (injected fault)", 2..=3),
    ] {
        let started = Instant::now();
        let mut operator = fleet.machine("global");
        let mut killed = None;
        roll_out(&operator, &policy, "--detach", 0, "has started");
        if kills_leader {
            let mut replicas = GLOBALS.map(|name| fleet.machine(name));
            replicas.sort_by_cached_key(|replica| replica.api("/raft")["role"] != "leader");
            let [leader, follower, _] = replicas;
            until("the first stage has begun", || read_status(&leader)["stages"][0].is_object());
            assert_eq!(leader.api("/raft")["role"], "leader");
            leader.kill("cp");
            assert_ne!(read_status(&follower)["phase"], "Reverted");
            (operator, killed) = (follower, Some(leader));
        }
        operator.expect_kumactl("rollout status --timeout 50s", 2, &format!("is reverted: stage 1 failed + {cause}"));
        println!("reverted after {:?}", started.elapsed());
        assert_eq!(read_status(&operator)["stages"][0]["proxies"], 1);
        // The numbers are those of the zone of the stage. A caller in the other zone may report the failures first.
        let status = read_status(&operator);
        let is_remote =
            status["problems"].to_string().contains("In zone east, 100% of the calls to orders:8080 in zone west");
        assert!(is_remote || status["stages"][0]["calls"]["staged"]["failed"].as_u64() > Some(4), "{status}");
        until("all proxies run the stored policies", || {
            ["east", "west"]
                .map(|zone| fleet.machine(zone))
                .iter()
                .all(|zone| read_status(zone)["phase"] != "Progressing" && zone.api("/propagation")["complete"] == true)
        });
        let reverted = Instant::now();
        assert!(clients.contains(&count_affected(&load, started, reverted)));
        // Each open connection serves one more request with the reverted filter.
        within(seconds(10), "no call fails", || {
            count_affected(&load, Instant::now(), Instant::now() + seconds(2)) == 0
        });
        assert!(!operator.api("/history").to_string().contains(r#""via":"rollout"#), "nothing was written");
        if let Some(killed) = killed {
            killed.start_again("cp");
            killed.wait_for_control_plane();
        }
    }
}

#[test]
fn bad_changes_stop_at_the_first_stage() {
    stop_bad_changes(false);
}

#[test]
#[ignore = "long"]
fn a_new_leader_stops_them_too() {
    stop_bad_changes(true);
}

#[test]
#[ignore = "long"]
fn a_zone_takes_a_stage_back_without_its_global_control_plane() {
    let Some(fleet) = Fleet::new() else { return };
    let load = start(&fleet, 1);
    let global = fleet.machine("global");
    let await_stage = |policy: &Value, flags: &str| {
        roll_out(&global, policy, &format!("zone=east{flags} --detach"), 0, "has started");
        let is_staged = || fleet.machine("east").api("/meshrollouts").to_string().contains(r#""phase":"Progressing""#);
        until("the zone has the stage", is_staged);
        fleet.cut("global", "east");
    };
    await_stage(&lua_patch(FAIL_ALL), "");
    until("the zone reverts the stage", || read_status(&fleet.machine("east"))["phase"] == "Reverted");
    assert_eq!(count_affected(&load, Instant::now() + seconds(2), Instant::now() + seconds(4)), 0);
    fleet.heal();
    global.expect_kumactl("rollout status --timeout 60s", 2, "In zone east + refused by a proxy");

    await_stage(&timeout("77s"), ":manual");
    let has_change = || fleet.machine("client-1").admin("/config_dump").contains("77s");
    until("a proxy of the zone has the change", has_change);
    fleet.machine("east").expect_kumactl("rollout abort", 0, "is aborted");
    until("it has the previous version", || !has_change());
    fleet.heal();
    until("the global control plane learns of it", || read_status(&global)["phase"] == "Reverted");
}

#[test]
#[ignore = "long"]
fn twenty_harmless_changes_finish_despite_errors_rare_callers_and_a_deployment() {
    let Some(fleet) = Fleet::new() else { return };
    let load = start(&fleet, 1);
    let started = Instant::now();
    let global = fleet.machine("global");
    for (name, pause_s) in [("reports", 45), ("nightly", 3600)] {
        let caller = start_caller(&fleet, "west", name, &orders_in("west"));
        caller.start("job", &format!("bash -c 'while sleep {pause_s}; do curl -s 127.0.0.1:20001; done'"));
    }
    for round in 0..5 {
        for policy in [
            timeout(&format!("1{round}s")),
            permit(&format!("client,reports,nightly,other-{round}")),
            route(&format!("/,/v{round}")),
            lua_patch(&format!("r:headers():add('x-round', '{round}')")),
        ] {
            roll_out(&global, &policy, "--pause 5s --detach", 0, "has started");
            if round == 2 && policy["type"] == "MeshTrafficPermission" {
                until("the first stage has begun", || read_status(&global)["stages"][0].is_object());
                replace_servers(&fleet);
            }
            global.expect_kumactl("rollout status --timeout 200s", 0, "is completed + Not exercised: + nightly");
            let status = read_status(&global);
            assert_eq!((&status["notes"], status["stages"].as_array().map(Vec::len)), (&json!([]), Some(4)));
            global.expect_kumactl("diff -f policy.json", 0, "is unchanged");
        }
    }
    assert_eq!(count_affected(&load, started, Instant::now()), 0);

    roll_out(&global, &permit("client,reports"), "", 2, "no proxy has got it + --accept nightly:orders");
    roll_out(&global, &permit("client"), "--pause 5s --accept nightly:orders,reports:orders", 0, "is completed");
    fleet.machine("west").kill("cp");
    roll_out(&global, &timeout("20s"), "1,all --pause 1s", 0, "Zone west is in no stage");
}

/// Deploys new instances of `orders`, and stops the previous ones.
fn replace_servers(fleet: &Fleet) {
    let added = [("orders-5", "east"), ("orders-6", "west")].map(|(name, zone)| start_server(fleet, zone, name));
    until("the new instances are ready", || added.iter().all(|server| server.is_ready()));
    for name in ["orders-1", "orders-3"] {
        fleet.machine(name).signal("dp", Signal::SIGTERM);
    }
}
