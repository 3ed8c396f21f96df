//! Networks that are slow or drop packets, callers that die, and applications that restart.

use fleet::resources::{inbound, orders_in, resource, to_mesh};
use fleet::{CallKind, Fleet, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

use super::servers::{Applications, Case};

const BUSY: [Case; 4] = [
    ("websocket", "python3 client.py websocket $web 10", "open done"),
    ("grpc-stream", "python3 client.py grpc_stream $rpc 40", "open done"),
    ("events", "curl -sSN $web/events/40 | sed -un 's/data: 0/open/p; s/data: 39/done/p'", "open done"),
    (
        "transaction",
        "(echo \"begin; select 'open';\"; yes 'select pg_sleep(1);' | head -10; echo \"select 'done'; commit\") | psql postgres://postgres@$db -Atq",
        "open done",
    ),
];
const IDLE: [Case; 2] = [
    ("idle-transaction", "psql postgres://postgres@$db -Atq -c \"select 'open'\" -c 'select pg_sleep(70)'", "open"),
    ("idle-grpc-call", "python3 client.py grpc_call $rpc 70", "open OK DEADLINE_EXCEEDED"),
];

#[test]
#[ignore = "long"]
fn open_streams_survive_30_seconds_without_packets() {
    let Some(applications) = Applications::start() else { return };
    let fleet = &applications.fleet;
    applications.compare(&[&BUSY[..], &IDLE].concat(), || {
        ["web", "rpc", "db"].iter().for_each(|server| fleet.isolate(server));
        let cut = Instant::now();
        until("the outage is over", || cut.elapsed() >= seconds(30));
        fleet.heal();
    });
}

#[test]
#[ignore = "long"]
fn an_upload_over_a_slow_link_is_only_slow_and_a_dead_caller_loses_its_session() {
    let Some(applications) = Applications::start() else { return };
    let fleet = &applications.fleet;
    let db = applications.fleet.machine("db");
    let link = format!("v{}", fleet.machine("web").ip().octets()[2]);
    fleet.router().sh(&format!("tc qdisc add dev {link} root tbf rate 1mbit burst 32k latency 200ms"));
    let sessions = || {
        db.sh("psql -h 127.0.0.1 -p 7001 -U postgres -Atc \"select count(*) from pg_stat_activity where state = 'idle in transaction'\"")
    };
    applications
        .meshed
        .start("session", "bash -c '. addresses; (echo \"begin;\"; sleep 999) | psql postgres://postgres@$db'");
    until("the transaction is open", || sessions() == "1");
    // Linux sends no keepalive probes while it retransmits.
    until("the reply is acknowledged", || db.sh("ss -tno state established sport = 8080").contains("keepalive"));
    fleet.cut("meshed", "db");
    let upload = ("upload", "head -c 4M /dev/zero | curl -sS -T - $web/upload", "b5cfa9d6c8febd618f91ac2843d50a1c");
    applications.compare(&[upload], || {
        within(seconds(80), "the session of the silent caller ends", || sessions() == "0");
    });
}

#[test]
#[ignore = "long"]
fn restarting_an_application_loses_no_request_in_its_zone_or_from_another() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    fleet.ingress("west", "west-in");
    let inbounds = [inbound(8080, "http"), inbound(8070, "grpc")];
    fleet.server_with("west", "west-1", &inbounds);
    // Nothing tells the control plane that this application is down.
    fleet.token("west", "west-2", "--workload orders --valid-for 24h");
    let restarting = fleet.proxy("west", "west-2", "orders", json!({"inbound": inbounds}), "");
    let mut grpc = orders_in("west");
    grpc["port"] = 8070.into();
    let callers =
        ["west", "east"].map(|zone| fleet.client(zone, &format!("{zone}-caller"), &[orders_in("west"), grpc.clone()]));
    until("the instance is known", || callers[0].admin("/clusters").contains(&format!("::{}:", restarting.ip())));
    let kinds = [(CallKind::Post, 20001), (CallKind::Grpc, 20002)];
    let traffic = callers.each_ref().map(|caller| kinds.map(|(kind, port)| caller.traffic(kind, port)));
    let started = Instant::now();
    // Longer than the age of a connection, so that the ingress chooses each instance.
    for calls in traffic.iter().flatten() {
        calls.assert_lossless("an application is down", started, seconds(35));
    }
    restarting.serve("127.0.0.1:8081");
    until("it gets calls again", || callers[0].call(20001).as_deref() == Ok("west-2"));
}

#[test]
#[ignore = "long"]
fn an_egress_does_not_multiply_attempts() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east"]);
    let closed = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [{"address": fleet.machine("bank").ip().to_string(), "port": 80}]});
    let eager = to_mesh("MeshRetry", "eager", json!({"http": {"retryOn": ["5xx"]}}));
    fleet.machine("east").apply(&[resource("MeshExternalService", "bank", closed), eager]);
    let egress = fleet.egress("east", "out");
    let bank = json!({"kind": "MeshExternalService", "labels": {"kuma.io/display-name": "bank"}, "port": 80});
    let caller = fleet.client("east", "caller", &[bank]);
    let attempts = || {
        let line = egress.admin("/stats?filter=bank.*upstream_cx_connect_fail$");
        line.split_whitespace().last().map_or(0, |count| count.parse().unwrap())
    };
    until("a call reaches the egress", || caller.call(20001).is_err() && attempts() > 0);
    let before = attempts();
    let response = caller.sh("curl -sSi 127.0.0.1:20001");
    assert!(response.starts_with("HTTP/1.1 503") && !response.contains("ratelimited"), "{response}");
    assert_eq!(attempts() - before, 5);
}
