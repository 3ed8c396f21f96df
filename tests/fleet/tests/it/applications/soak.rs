//! Repeats the daily work of an operator in a mesh that uses many features at once. It takes `SOAK_MINUTES`, or one round.

use std::cell::RefCell;

use fleet::resources::{resource, to_mesh};
use fleet::{Fleet, FleetMachine, seconds, until};
use sandbox::manual::code_blocks;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::connections::{
    HeldConnection, LONG_LIVED, assert_lossless, list_inbounds, route_to_orders, start_holder, start_load,
    start_servers,
};
use super::policy_samples::specs;
use super::servers::create_fleet;
use crate::machines::{join, share_programs, token};

const RESTARTED: [&str; 6] = ["global", "west", "global2", "west2", "global3", "west3"];
const RELOADED: [&str; 4] = ["server", "edge", "ingress", "client"];
/// These processes run for the whole test.
const WATCHED: [(&str, &str); 2] = [("east", "cp"), ("server2", "dp")];
const VAULT_PAGE: &str = include_str!("../../../../../docs/security/vault.md");
const HTTPS_CALL: &str = "curl -sSf --cacert ../ca/acme-root.pem -d order https://edge.example:8443/sleep/0";

#[test]
#[ignore = "long"]
fn no_call_fails_and_no_connection_closes_during_daily_work() {
    let Some(fleet) = create_fleet() else { return };
    let minutes: u64 = std::env::var("SOAK_MINUTES").map_or(0, |text| text.parse().expect("SOAK_MINUTES is a number"));
    if !["vault", "pebble"].into_iter().all(test_support::has_program) {
        return test_support::skip("needs Vault and Pebble");
    }
    start_authorities(&fleet);
    start_mesh(&fleet);
    let [global, client, visitor] = ["global", "client", "visitor"].map(|name| fleet.machine(name));
    for (caller, address) in [(&client, "orders.svc.west.mesh.local:8002"), (&visitor, "edge.example:8080")] {
        start_holder(caller);
        start_load(caller, &format!("new={address}/sleep/0.3 kept={address}/sleep/0.3"));
    }
    let targets = LONG_LIVED.map(|it| (&client, it)).into_iter().chain([(&visitor, "websocket/edge.example:8080")]);
    let connect = || Vec::from_iter(targets.clone().map(|(caller, it)| (it, HeldConnection::open(caller, it, "open"))));
    let older_connections = connect();
    until("the gateway has a certificate", || visitor.run(HTTPS_CALL).code == 0);
    until("all callers were seen", || {
        global.run("kumactl generate permissions").stdout.matches("type: Exact").count() == 4
    });
    global.sh("kumactl generate permissions | kumactl apply --wait -f -");
    // Only connections that are newer than the narrow permissions outlive the wide one, so the callers reconnect.
    for caller in ["client", "edge"].map(|name| fleet.machine(name)) {
        caller.sh(&format!("kuma-dp reload --pid {}", caller.pid("dp")));
    }
    let connections = RefCell::new(Vec::from_iter(connect().into_iter().chain(older_connections)));
    let check = |step: &str| {
        visitor.sh(HTTPS_CALL);
        for (target, connection) in &*connections.borrow() {
            assert_eq!(connection.send(), "open", "{target} after {step}");
        }
        let calls = client.log("load") + &visitor.log("load");
        assert!(!calls.contains("failed"), "after {step}: {calls}");
        until(&format!("kumactl check passes after {step}"), || global.run("kumactl check").code == 0);
    };
    let operate = |script: &str| {
        global.sh(script);
        check(script);
    };
    check("the narrow permissions");
    // Up to "Move the mesh to Vault".
    operate(&code_blocks(VAULT_PAGE, "sh")[..4].join("\n"));

    let started = Instant::now();
    let mut first_sizes = None;
    for round in (0..).take_while(|round| *round == 0 || started.elapsed() < seconds(60 * minutes)) {
        let timeout = to_mesh("MeshTimeout", "a-staged", json!({"connectionTimeout": format!("{}ms", 5001 + round)}));
        global.write("staged.json", &timeout.to_string());
        operate("kumactl apply -f staged.json --stages 50%,all --pause 30s --timeout 5m");
        operate("kumactl rotate mesh-ca --mesh default");
        operate("kumactl top services; kumactl history; kumactl backup create backup.bin; rm backup.bin");
        let proxy = fleet.machine(RELOADED[round % RELOADED.len()]);
        proxy.sh(&format!("kuma-dp reload --pid {}", proxy.pid("dp")));
        check(&format!("the reload of {}", proxy.name()));
        let replica = fleet.machine(RESTARTED[round % RESTARTED.len()]);
        replica.kill("cp");
        replica.start_again("cp");
        replica.wait_for_control_plane();
        check(&format!("the crash of {}", replica.name()));

        // A control plane grows until its store has a full history of recent writes, which takes about two hours.
        let sizes = WATCHED.map(|(name, daemon)| measure_memory(&fleet.machine(name), daemon));
        println!("round {round} after {:.0?}: {sizes:?} KiB in {WATCHED:?}", started.elapsed());
        assert!(
            first_sizes.get_or_insert(sizes).iter().zip(sizes).all(|(first, now)| now < 2 * first),
            "memory has doubled"
        );
    }
    connections.borrow_mut().truncate(targets.count());
    operate("kumactl delete meshtrafficpermission allow-all --wait");
    assert_lossless(&client);
    assert_lossless(&visitor);
}

/// Starts Vault with a root CA, and an ACME server whose certificates expire after ten minutes.
fn start_authorities(fleet: &Fleet) {
    let ca = fleet.machine("ca");
    let global = fleet.machine("global");
    ca.start(
        "vault",
        "vault server -dev-tls -dev-root-token-id=root -dev-listen-address=0.0.0.0:8200 -dev-tls-san=ca.example -dev-tls-cert-dir=.",
    );
    until("Vault runs", || ca.log("vault").contains("Root Token"));
    global.export("VAULT_ADDR", "https://ca.example:8200");
    global.export("VAULT_TOKEN", "root");
    global.export("VAULT_CACERT", "../ca/vault-ca.pem");
    global.sh("vault secrets enable -max-lease-ttl=87600h pki; vault write pki/root/generate/internal common_name=root ttl=87600h");

    let config = json!({"pebble": {"listenAddress": ":443", "managementListenAddress": ":15000", "httpPort": 8080,
        "certificate": "vault-cert.pem", "privateKey": "vault-key.pem", "certificateValidityPeriod": 600}});
    ca.write("pebble.json", &config.to_string());
    ca.start("pebble", "PEBBLE_VA_NOSLEEP=1 pebble -config=pebble.json");
    until("Pebble runs", || {
        ca.run("curl -f --cacert vault-ca.pem https://ca.example:15000/roots/0 -o acme-root.pem").code == 0
    });
}

/// `client` and the gateway `edge` are in `east`, and call the two instances of `orders` in `west`.
fn start_mesh(fleet: &Fleet) {
    let global = fleet.control_plane("global", 3, "KUMA_MODE=global");
    global.sh("kumactl install mtls");
    let east = fleet.zone("east", 1, "");
    let west = fleet.zone("west", 3, "");
    global.sh("kumactl install mtls --allow-all");
    global.apply(&[build_gateway(&fleet.machine("ca").read("vault-ca.pem"))]);
    global.apply(&build_policies());
    RELOADED.iter().for_each(|name| fleet.machine(name).export("KUMA_DATAPLANE_RELOAD_DRAIN_TIME", "240h"));
    for name in ["server", "server2"] {
        start_servers(&fleet.machine(name));
        fleet.server_with("west", name, &list_inbounds());
    }
    share_programs(&fleet.machine("client"));
    join(&fleet.machine("ingress"), &token(&west, "--zone-ingress"), "");
    join(
        &fleet.machine("client"),
        &token(&east, "--workload client"),
        "--transparent-proxy --redirect-all --binary-path /run/envoy",
    );
    join(&fleet.machine("edge"), &token(&east, "--gateway edge"), "");
}

fn build_gateway(acme_ca: &str) -> Value {
    let acme = json!({"acceptTermsOfService": true, "directory": "https://ca.example/dir", "caCertificates": acme_ca});
    let tls = json!({"acme": true, "certificates": [{"secret": "edge-tls"}]});
    let listeners = json!([
        {"name": "http", "port": 8080, "protocol": "HTTP"},
        {"name": "https", "port": 8443, "protocol": "HTTPS", "hostname": "edge.example", "tls": tls},
    ]);
    resource("MeshGateway", "edge", json!({"conf": {"acme": acme, "listeners": listeners}}))
}

fn build_policies() -> Vec<Value> {
    let orders = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "orders"}, "sectionName": "web"});
    let at_orders = |default: Value| json!({"targetRef": orders, "rules": [{"default": default}]});
    let auditor = json!({"type": "Exact", "value": "spiffe://default.west.mesh.local/workload/orders"});
    let mut policies = vec![
        route_to_orders(),
        resource("MeshExternalAuthorization", "agent", at_orders(json!({"protocol": "HTTP", "localPort": 8081}))),
        resource(
            "MeshTrafficPermission",
            "reads",
            at_orders(json!({"allow": [{"spiffeID": auditor, "method": "GET"}]})),
        ),
    ];
    for kind in ["MeshRequestAuthentication", "MeshMetric"] {
        policies.extend(specs(kind, 1, [127, 0, 0, 1].into()).into_iter().map(|spec| resource(kind, "all", spec)));
    }
    policies
}

/// The anonymous memory of a daemon and all its children, in KiB.
fn measure_memory(machine: &FleetMachine, daemon: &str) -> u64 {
    let script = "show() { grep RssAnon /proc/$1/status; for child in $(pgrep -P $1); do show $child; done; }";
    let lines = machine.sh(&format!("{script}; show {}", machine.pid(daemon)));
    lines.split_whitespace().filter_map(|word| word.parse::<u64>().ok()).sum()
}
