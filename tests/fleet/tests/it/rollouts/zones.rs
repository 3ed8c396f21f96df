//! Ten proxies in two zones, under load.

use std::time::Instant;

use fleet::resources::{allow_all, orders_in, resource};
use fleet::{CallKind, CallTraffic, Fleet, seconds, until};
use serde_json::{Value, json};

use super::application::{BACKGROUND_ERROR, expect, lua_patch, read_status, roll_out, start_server, timeout};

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

fn stop_bad_changes(kills_leader: bool) {
    let Some(fleet) = Fleet::new() else { return };
    let load = start(&fleet, if kills_leader { 3 } else { 1 });
    for (policy, cause, clients) in [
        (permit("clinet"), "the calls to orders:8080 at the staged proxies fail (denied)", 2..=3),
        (timeout("5ms"), "the calls from client to orders:8080 fail (timeout)", 1..=1),
        (route("/v2"), "fail (no route)", 1..=1),
        (lua_patch("r:respond({[':status'] = '503'}, 'oops')"), "fail (refused by a proxy)", 1..=1),
    ] {
        let (started, mut operator, mut killed) = (Instant::now(), fleet.machine("global"), None);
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
        expect(&operator, "rollout status --timeout 50s", 2, &format!("is reverted: stage 1 failed + {cause}"));
        println!("reverted after {:?}", started.elapsed());
        assert_eq!(read_status(&operator)["stages"][0]["proxies"], 1);
        until("all proxies run the stored policies", || {
            ["east", "west"]
                .map(|zone| fleet.machine(zone))
                .iter()
                .all(|zone| read_status(zone).is_null() && zone.api("/propagation")["complete"] == true)
        });
        let reverted = Instant::now();
        assert!(clients.contains(&count_affected(&load, started, reverted)));
        assert_eq!(count_affected(&load, reverted, reverted + seconds(1)), 0);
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
fn a_new_leader_stops_them_too() {
    stop_bad_changes(true);
}

#[test]
fn twenty_harmless_changes_finish_despite_background_errors() {
    let Some(fleet) = Fleet::new() else { return };
    let (load, started, global) = (start(&fleet, 1), Instant::now(), fleet.machine("global"));
    for round in 0..5 {
        for policy in [
            timeout(&format!("1{round}s")),
            permit(&format!("client,other-{round}")),
            route(&format!("/,/v{round}")),
            lua_patch(&format!("r:headers():add('x-round', '{round}')")),
        ] {
            roll_out(&global, &policy, "--pause 5s", 0, "Stage 3 of 4 + is completed");
            assert_eq!(read_status(&global)["notes"], json!([]));
            expect(&global, "diff -f policy.json", 0, "is unchanged");
        }
    }
    assert_eq!(count_affected(&load, started, Instant::now()), 0);

    fleet.machine("west").kill("cp");
    roll_out(&global, &timeout("20s"), "1,all --pause 1s", 0, "Zone west is in no stage");
}
