//! New versions of `orders` get its calls in steps.

use std::time::Duration;

use axum::http::StatusCode;
use fleet::resources::{allow_all, identity, orders_in, resource};
use fleet::{CallKind, Fleet, seconds, until};
use serde_json::json;
use tokio::time::Instant;

use super::application::{await_reports, start_server};

fn start_version(fleet: &Fleet, name: &'static str, status: StatusCode, latency_ms: u64) {
    let respond = move || async move {
        tokio::time::sleep(Duration::from_millis(latency_ms)).await;
        (status, name)
    };
    fleet.machine(name).serve_routes("127.0.0.1:9000", axum::Router::new().fallback(respond));
    fleet.token("cp", name, &format!("--workload {name} --valid-for 8760h"));
    let inbound = json!({"port": 8080, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": "http"});
    let machine = fleet.proxy("cp", name, name, json!({"inbound": [inbound]}), "");
    until("it is ready", || machine.is_ready());
}

#[test]
#[ignore = "long"]
fn only_a_good_version_gets_all_calls() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = &fleet.control_plane("cp", 1, "");
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}});
    let rules =
        ["/v1", "/"].map(|path| json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "default": {}}));
    let paths = resource("MeshHTTPRoute", "paths", json!({"to": [{"targetRef": target, "rules": rules}]}));
    let limit = json!({"to": [{"targetRef": target, "default": {"connectionLimits": {"maxConnections": 777}}}]});
    cp.apply(&[identity("identity"), allow_all(), paths, resource("MeshCircuitBreaker", "limit", limit)]);
    let previous = start_server(&fleet, "cp", "orders-1");
    start_version(&fleet, "empty", StatusCode::NOT_FOUND, 30);
    start_version(&fleet, "slow", StatusCode::OK, 1000);
    start_version(&fleet, "good", StatusCode::OK, 30);
    let client = fleet.client("cp", "client-1", &[orders_in("default")]);
    let load = [(); 6].map(|()| client.traffic(CallKind::Post, 20001));
    await_reports(cp);
    load[0].tally(Instant::now(), seconds(20));

    cp.expect_kumactl("rollout canary orders --to godo", 1, r#"there is no service "godo""#);
    for (version, problem) in [("empty", "get a client error"), ("slow", "are slow")] {
        let texts = format!("stage 1 failed + to the backend {version}:8080 {problem} + other backends");
        cp.expect_kumactl(&format!("rollout canary orders --to {version} --weights 10,50"), 2, &texts);
    }
    cp.expect_kumactl(
        "rollout canary orders --to good --weights 10,50 --pause 5s",
        0,
        "with 50% of the calls at good + is completed + MeshCircuitBreaker limit applies to orders, and not to good",
    );
    let answered = load[0].tally(Instant::now(), seconds(2)).answered;
    assert_eq!(Vec::from_iter(answered.keys()), ["good"]);
    cp.expect_kumactl("rollout canary orders --to good", 1, "good already gets the calls to orders");
    assert_eq!(client.get(20001, "/v1/42").as_deref(), Some("good"));
    previous.stop("dp");
    until("the instance is gone", || !cp.api("/meshes/default/dataplanes").to_string().contains("orders-1"));
    assert!(!cp.api("/check").to_string().contains("ServiceEmpty"));
    cp.expect_kumactl("rollout undo", 1, "the calls from client to orders would fail + --force");
    previous.start_again("dp");
    until("it is ready again", || previous.is_ready());
    cp.expect_kumactl("rollout undo", 0, "is completed");
    until("the previous version gets the calls", || client.call(20001).is_ok_and(|name| name != "good"));
}
