//! A service moves into the mesh one machine at a time, and `check` says what still prevents strict mTLS.

use fleet::resources::resource;
use fleet::{CallKind, Fleet, FleetMachine, seconds, until};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{assert_prints, assert_refused, build_mesh_tls, join, standalone, token};

/// Without transparent proxying, the proxy takes over port 8080 of the machine's address from the application.
const SERVER: &str = "--port 8080 --service-port 8081 --protocol http";
const SERVICE_PATH: &str = "/meshes/default/meshservices/orders";

fn build_service(without_sidecar: &[&FleetMachine]) -> Value {
    let spec = json!({
        "selector": {"dataplaneLabels": {"matchLabels": {"kuma.io/workload": "orders"}}},
        "ports": [{"port": 8080, "targetPort": 8080, "appProtocol": "http"}],
        "instancesWithoutSidecar": Vec::from_iter(without_sidecar.iter().map(|machine| machine.ip())),
    });
    resource("MeshService", "orders", spec)
}

#[test]
#[ignore = "long"]
fn listed_instances_get_their_share_until_they_join() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [one, two, client] = ["one", "two", "client"].map(|name| fleet.machine(name));
    let address = two.ip().to_string();
    one.serve("127.0.0.1:8081");
    join(&one, &token(&cp, "--workload orders"), SERVER);
    two.serve("127.0.0.1:8081");
    let application = two.serve("0.0.0.0:8080");
    join(&client, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = client.traffic(CallKind::Post, 20001);

    let vips = cp.api(SERVICE_PATH)["status"]["vips"].clone();
    let start = Instant::now();
    cp.apply(&[build_service(&[&two])]);
    traffic.assert_lossless("the generated service is replaced", start, start.elapsed() + seconds(1));
    assert_eq!(cp.api(SERVICE_PATH)["status"]["vips"], vips);
    let shares = traffic.assert_lossless("half has joined", Instant::now(), seconds(6)).answered;
    assert!(shares["one"] >= 8 && shares["two"] >= 8, "{shares:?}");

    assert_prints(&cp, "kumactl check", &["PlaintextEndpoints", &address, "kuma-dp join"]);
    assert_prints(&cp, "kumactl explain request --from client --to orders:8080", &[&address, "in plaintext"]);
    assert_prints(&cp, "kumactl get services", &["orders", "no sidecar"]);
    assert_prints(&cp, "kumactl inspect service orders", &[&address, "plaintext"]);
    assert_prints(&cp, "kumactl top service orders", &[&format!("{address}:8080 (no sidecar, plaintext)")]);
    cp.write("strict.json", &build_mesh_tls("Strict").to_string());
    assert_prints(&cp, "kumactl diff -f strict.json", &[&address, "get no calls"]);
    cp.run("kumactl apply -f strict.json");
    assert_prints(&cp, "kumactl check", &["PlaintextForbidden", &address]);
    until("only the joined instance answers", || (0..6).all(|_| client.call(20001).as_deref() == Ok("one")));
    cp.apply(&[build_mesh_tls("Permissive")]);
    until("the listed instance answers again", || client.call(20001).as_deref() == Ok("two"));

    // The application releases its port for the proxy. Callers retry their connections at the other instance meanwhile.
    let start = Instant::now();
    application.abort();
    join(&two, &token(&cp, "--workload orders"), SERVER);
    assert_prints(&cp, "kumactl check", &[&address, "remove their addresses"]);
    cp.apply(&[build_service(&[]), build_mesh_tls("Strict")]);
    traffic.assert_lossless("the listed instance joins", start, start.elapsed() + seconds(1));
    assert_eq!(traffic.assert_lossless("all have joined", Instant::now(), seconds(3)).answered.len(), 2);
    assert!(!cp.run("kumactl check").text.contains("Plaintext"));

    cp.sh("kumactl delete meshservice orders");
    assert_prints(&cp, "kumactl get meshservice orders -o yaml", &["meshservice-generator", "vips"]);
    until("the generated service works", || client.call(20001).is_ok());
}

#[test]
#[ignore = "long"]
fn a_service_works_before_any_instance_has_joined() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [server, client] = ["server", "client"].map(|name| fleet.machine(name));
    server.serve("0.0.0.0:8080");
    let mut invalid = build_service(&[&server]);
    invalid["spec"]["ports"][0]["targetPort"] = json!("http");
    cp.write("invalid.json", &invalid.to_string());
    assert_refused(&cp, "kumactl apply -f invalid.json", "must be a number");
    cp.apply(&[build_service(&[&server])]);
    join(&client, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    client.traffic(CallKind::Post, 20001).assert_lossless("none has joined", Instant::now(), seconds(1));
    let check = cp.sh("kumactl check");
    assert!(check.contains("PlaintextEndpoints") && !check.contains("Unavailable"), "{check}");
    assert_prints(&cp, "kumactl get services", &["orders", "no sidecar"]);
}

#[test]
#[ignore = "long"]
fn check_names_callers_without_mtls_until_they_join() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [server, database, caller] = ["server", "database", "caller"].map(|name| fleet.machine(name));
    cp.apply(&[build_mesh_tls("Permissive")]);
    server.serve("127.0.0.1:8081");
    join(&server, &token(&cp, "--workload orders"), SERVER);
    database.serve("127.0.0.1:8081");
    join(&database, &token(&cp, "--workload database"), "--port 8080 --service-port 8081");
    cp.sh("for host in server database; do : <>/dev/tcp/$host.example/8080; done");
    caller.sh("curl -sf server.example:8080 database.example:8080");
    let from = format!(":8080 has accepted calls without mTLS from {} (", caller.ip());
    assert_prints(&cp, "kumactl check", &["PlaintextCallers", &format!("orders{from}"), &format!("database{from}")]);
    let check = cp.sh("kumactl check");
    assert!(!check.contains(&format!("{} (", cp.ip())), "a connection without bytes is no call: {check}");
    join(&caller, &token(&cp, "--workload caller"), "");
    assert!(!cp.sh("kumactl check").contains("PlaintextCallers"));

    cp.apply(&[build_mesh_tls("Strict")]);
    caller.start("refused", "sh -c 'while :; do curl -sm2 server.example:8080; sleep 0.2; done'");
    assert_prints(&cp, "kumactl check", &["ClientsRefused", "orders"]);
}
