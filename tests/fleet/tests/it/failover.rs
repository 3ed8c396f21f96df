//! Traffic leaves what has gone silent. Control planes are stopped first, so that the proxies have to notice it themselves.

use std::time::Duration;

use fleet::resources::{allow_all, inbound, multi_zone_orders, orders_anywhere, orders_in, resource};
use fleet::{CallKind, CallTraffic, Fleet, FleetMachine, seconds, until, within};
use serde_json::{Value, json};
use tokio::time::Instant;

const RECOVERY: Duration = seconds(20);
/// Includes the end of the first ejection, when the dead endpoint is tried again.
const AFTERWARDS: Duration = seconds(30);
const PORTS: [(u16, &str, CallKind); 3] =
    [(8080, "http", CallKind::Post), (8070, "grpc", CallKind::Grpc), (8090, "tcp", CallKind::Get)];

fn server(fleet: &Fleet, zone: &str, name: &str) {
    fleet.server_with(zone, name, &PORTS.map(|(port, protocol, _)| inbound(port, protocol)));
}

fn all_ports(backend: &Value) -> [Value; 3] {
    PORTS.map(|(port, ..)| json!({"kind": backend["kind"], "labels": backend["labels"], "port": port}))
}

/// Starts a client in `east` that calls with each protocol, and waits until it knows these endpoints.
fn calls(fleet: &Fleet, name: &str, backends: &[Value; 3], endpoints: &[&str]) -> Vec<(String, CallTraffic)> {
    let client = fleet.client("east", name, backends);
    wait_for_endpoints(fleet, &client, endpoints);
    let start = |((_, protocol, kind), port)| (format!("{name}, {protocol}"), client.traffic(kind, port));
    PORTS.into_iter().zip(20001..).map(start).collect()
}

fn wait_for_endpoints(fleet: &Fleet, proxy: &FleetMachine, endpoints: &[&str]) {
    until("the proxy has all endpoints", || {
        let clusters = proxy.admin("/clusters");
        endpoints.iter().all(|name| clusters.contains(&format!("::{}:", fleet.machine(name).ip())))
    });
}

fn assert_recovery(calls: &[(String, CallTraffic)], fail: impl FnOnce()) {
    let before = Instant::now();
    calls.iter().for_each(|(what, traffic)| drop(traffic.assert_lossless(what, before, seconds(2))));
    fail();
    let failed = Instant::now();
    for (what, traffic) in calls {
        println!("{what}: last failure after {:?}", traffic.tally(failed, RECOVERY).last_failure);
        traffic.assert_lossless(what, failed + RECOVERY, AFTERWARDS);
    }
}

#[test]
fn calls_leave_a_silent_zone_and_return_to_it() {
    let Some(fleet) = Fleet::new() else { return };
    let mut everywhere = multi_zone_orders();
    everywhere["spec"]["ports"] =
        json!(PORTS.map(|(port, protocol, _)| json!({"port": port, "appProtocol": protocol})));
    let failover = ["west", "north"].map(|zone| json!({"to": {"type": "Only", "zones": [zone]}}));
    let order = json!({
        "targetRef": {"kind": "Dataplane", "labels": {"kuma.io/display-name": "ordered"}},
        "to": [{"targetRef": {"kind": "MeshMultiZoneService", "labels": {"kuma.io/display-name": "orders"}},
                "default": {"localityAwareness": {"crossZone": {"failover": failover}}}}],
    });
    fleet.zones(&["east", "west", "north"]).apply(&[everywhere, resource("MeshLoadBalancingStrategy", "order", order)]);
    for zone in ["west", "north"] {
        let ingress = fleet.ingress(zone, &format!("{zone}-in"));
        server(&fleet, zone, &format!("{zone}-1"));
        wait_for_endpoints(&fleet, &ingress, &[&format!("{zone}-1")]);
    }
    let start = |name| calls(&fleet, name, &all_ports(&orders_anywhere()), &["west-in", "north-in"]);
    let traffic: Vec<_> = ["caller", "ordered"].into_iter().flat_map(start).collect();
    fleet.power_off(&["global", "east", "west", "north"]);
    assert_recovery(&traffic, || fleet.isolate("west-in"));
    fleet.heal();
    within(seconds(70), "west is called again", || fleet.machine("ordered").call(20001).as_deref() == Ok("west-1"));
}

#[test]
fn calls_leave_silent_instances_in_this_zone_and_behind_an_ingress() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    let ingress = fleet.ingress("west", "west-in");
    let local = ["east-1", "east-2", "east-3"];
    local.iter().for_each(|name| server(&fleet, "east", name));
    server(&fleet, "west", "west-1");
    let mut traffic = calls(&fleet, "local", &all_ports(&orders_in("east")), &local);
    traffic.extend(calls(&fleet, "remote", &all_ports(&orders_in("west")), &["west-in"]));
    server(&fleet, "west", "west-2");
    wait_for_endpoints(&fleet, &ingress, &["west-2"]);
    fleet.power_off(&["global", "east", "west"]);
    assert_recovery(&traffic, || fleet.power_off(&["east-1", "east-2", "west-1"]));
}

#[test]
#[ignore = "long"]
fn calls_leave_a_silent_address_of_a_zone_and_silent_connections_without_any_default_policy() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]).sh("kumactl delete meshretry mesh-retry-all-default
        kumactl delete meshcircuitbreaker mesh-circuit-breaker-all-default
        kumactl delete meshtimeout mesh-timeout-to-all-default");
    let ingresses = ["in-1", "in-2"];
    server(&fleet, "west", "west-1");
    ingresses.iter().for_each(|name| wait_for_endpoints(&fleet, &fleet.unpublished_ingress("west", name), &["west-1"]));
    fleet.dns("in", &ingresses);
    fleet.machine("west").apply(&[resource("MeshZoneAddress", "in", json!({"address": "in.example", "port": 10001}))]);
    let traffic = calls(&fleet, "caller", &all_ports(&orders_in("west")), &ingresses);
    fleet.power_off(&["global", "east", "west"]);
    assert_recovery(&traffic, || {
        fleet.power_off(&["in-1"]);
        // As a firewall does that has lost its state.
        let sockets = fleet.machine("caller").sh("ss -Htn state established dport = :10001");
        for (ip, port) in sockets.lines().map(|line| line.split_whitespace().nth(2).unwrap().split_once(':').unwrap()) {
            fleet.router().sh(&format!("iptables -A FORWARD -p tcp -s {ip} --sport {port} -j DROP"));
        }
    });
}

#[test]
#[ignore = "long"]
fn calls_leave_a_silent_egress_and_a_silent_address_of_an_external_service() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east"]);
    let egresses = ["out-1", "out-2"];
    let banks = ["bank-1", "bank-2"];
    banks.iter().for_each(|name| drop(fleet.machine(name).serve("0.0.0.0:8081")));
    fleet.dns("bank", &banks);
    let backends = PORTS.map(|(port, protocol, _)| {
        let spec = json!({"match": {"type": "HostnameGenerator", "port": port, "protocol": protocol},
            "endpoints": [{"address": "bank.example", "port": 8081}]});
        fleet.machine("east").apply(&[resource("MeshExternalService", protocol, spec)]);
        json!({"kind": "MeshExternalService", "labels": {"kuma.io/display-name": protocol}, "port": port})
    });
    for name in egresses {
        let egress = fleet.egress("east", name);
        wait_for_endpoints(&fleet, &egress, &banks);
        until("the egress is ready", || egress.is_ready());
    }
    let traffic = calls(&fleet, "caller", &backends, &egresses);
    fleet.power_off(&["global", "east"]);
    assert_recovery(&traffic, || fleet.power_off(&["out-1", "bank-1"]));
}

#[test]
#[ignore = "long"]
fn new_instances_behind_an_ingress_get_calls_and_no_call_is_cut() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    fleet.ingress("west", "west-in");
    server(&fleet, "west", "west-1");
    let traffic = calls(&fleet, "caller", &all_ports(&orders_in("west")), &["west-in"]);
    let caller = fleet.machine("caller");
    let started = Instant::now();
    // The upload takes 45 seconds: three times the age of a connection.
    caller.write("body", &"x".repeat(4500 << 10));
    caller.start("upload", "curl -sS --limit-rate 100k --data-binary @body 127.0.0.1:20001");
    server(&fleet, "west", "west-2");
    for (what, traffic) in &traffic {
        until(what, || traffic.tally(started, started.elapsed()).answered.contains_key("west-2"));
    }
    until("the upload ends", || !caller.is_running("upload"));
    assert_eq!(caller.log("upload"), "west-1");
    fleet.machine("west-1").stop("dp");
    let length = started.elapsed() + seconds(3);
    traffic.iter().for_each(|(what, traffic)| drop(traffic.assert_lossless(what, started, length)));
}

#[test]
#[ignore = "long"]
fn an_upload_over_a_slow_link_between_zones_is_not_taken_for_silence() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    let link = format!("v{}", fleet.ingress("west", "west-in").ip().octets()[2]);
    fleet.server("west", "west-1");
    let caller = fleet.client("east", "caller", &[orders_in("west")]);
    until("a call succeeds", || caller.call(20001).is_ok());
    fleet.router().sh(&format!("tc qdisc add dev {link} root tbf rate 2mbit burst 32k latency 200ms"));
    assert_eq!(caller.sh("head -c 8M /dev/zero | curl -sS --data-binary @- 127.0.0.1:20001"), "west-1");
}

#[test]
#[ignore = "long"]
fn errors_and_denials_eject_nothing_and_an_only_instance_is_called_while_ejected() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east"]);
    fleet.server("east", "east-1");
    let caller = fleet.client("east", "caller", &[orders_in("east")]);
    let traffic = caller.traffic(CallKind::Post, 20001);
    let stat = |name: &str| caller.admin(&format!("/stats?filter=orders.*outlier_detection.{name}"));
    let concurrency = caller.admin("/stats?filter=^server.concurrency$");
    let workers: usize = concurrency.trim().trim_start_matches("server.concurrency: ").parse().unwrap();
    let fails_with = |status: &str| {
        until(status, || caller.call(20001).is_err_and(|error| error.starts_with(status)));
        // Each worker of the caller has one connection to the server, which serves one more request with the previous filters.
        let tally = traffic.tally(Instant::now(), seconds(3));
        assert!(tally.answered.values().sum::<usize>() <= workers && !tally.failed.is_empty(), "{status}: {tally:?}");
        assert!(stat("ejections_enforced_total").ends_with(": 0\n"), "{status}");
    };
    let abort = json!({"rules": [{"default": {"http": [{"abort": {"httpStatus": 503, "percentage": 100}}]}}]});
    global.apply(&[resource("MeshFaultInjection", "abort", abort)]);
    fails_with("503");
    // In the other order calls are briefly allowed, and a connection from that moment gets one more answer while it drains.
    global.sh("kumactl delete meshtrafficpermission allow; kumactl delete meshfaultinjection abort");
    fails_with("403");
    global.apply(&[allow_all()]);
    until("calls are allowed", || caller.call(20001).is_ok());

    fleet.cut("caller", "east-1");
    until("the instance is ejected", || stat("ejections_active").ends_with(": 1\n"));
    fleet.heal();
    traffic.assert_lossless("the instance is back", Instant::now() + seconds(6), seconds(3));
}
