//! A mesh whose label asks for stages, and clients that keep their connections open.

use fleet::resources::{allow_all, identity, orders_in};
use fleet::{Fleet, FleetMachine, seconds, until};
use serde_json::json;
use tokio::time::Instant;

use super::application::{FAIL_ALL, await_reports, lua_patch, read_status, start_server, timeout};

/// Each line is the status of a request, and the number of connections that it has opened.
const KEEP_ALIVE: &str =
    "curl -s -o /dev/null --rate 10/s -w '%{stderr}%{http_code} %{num_connects}\\n' 'http://127.0.0.1:20001/[1-99999]'";

fn count_responses(client: &FleetMachine, status: &str) -> usize {
    client.log("calls").lines().filter(|line| line.starts_with(status)).count()
}

#[test]
fn a_bad_policy_that_is_applied_again_and_again_reaches_one_proxy_once() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = &fleet.control_plane("cp", 1, "");
    cp.apply(&[identity("identity"), allow_all(), timeout("30s")]);
    start_server(&fleet, "cp", "orders-1");
    let clients = ["client-1", "client-2"].map(|name| fleet.client("cp", name, &[orders_in("default")]));
    for client in &clients {
        until("its first call succeeds", || client.call(20001).is_ok());
        client.start("calls", KEEP_ALIVE);
    }
    let await_successes = |count: usize| {
        let earlier = clients.each_ref().map(|client| count_responses(client, "200"));
        until("more calls succeed", || {
            clients.iter().zip(earlier).all(|(it, earlier)| count_responses(it, "200") > earlier + count)
        });
    };
    await_reports(cp);
    await_successes(100);
    let labels = json!({"rollout.kuma.io/stages": "enabled", "rollout.kuma.io/pause": "2s"});
    cp.apply(&[json!({"type": "Mesh", "name": "default", "labels": labels})]);

    let started = Instant::now();
    cp.write("bad.json", &lua_patch(FAIL_ALL).to_string());
    cp.expect_kumactl(
        "apply -f bad.json --wait",
        2,
        "stage 1 failed + Author: mesh-system:admin + holds the stored policies back",
    );
    assert!(started.elapsed() < seconds(40), "the open connection has not got the stage");
    await_successes(10);
    let failures = || clients.each_ref().map(|client| count_responses(client, "503"));
    let first = failures();
    assert_eq!(first.iter().filter(|count| **count > 0).count(), 1, "{first:?}");
    for _ in 0..3 {
        cp.expect_kumactl("apply -f bad.json", 0, "Unchanged + proxies run without this policy + was reverted");
        cp.stop("cp");
        cp.start_again("cp");
        cp.wait_for_control_plane();
        until("the proxies are back", || cp.api("/check")["connectedProxies"] == 3);
    }
    await_successes(20);
    assert_eq!(failures(), first);
    assert_eq!(cp.api("/meshrollouts")["total"], 1);
    cp.expect_kumactl("get meshproxypatch lua -o yaml", 0, "oops");
    cp.expect_kumactl("check", 1, "HeldBack + MeshProxyPatch");
    cp.expect_kumactl("wait -f bad.json", 2, "was reverted");

    cp.write("good.json", &lua_patch("r:headers():add('x-good', '1')").to_string());
    cp.expect_kumactl("apply -f good.json --wait", 0, "is completed + has reached");
    let has = |text: &str| clients.iter().all(|client| client.admin("/config_dump").contains(text));
    assert!(has("x-good") && !cp.api("/check").to_string().contains("HeldBack"));
    cp.expect_kumactl(
        "delete meshtrafficpermission allow --wait",
        2,
        "no proxy has got it + accept.rollout.kuma.io/client: orders",
    );
    cp.apply(&[allow_all()]);
    cp.write("urgent.json", &timeout("77s").to_string());
    cp.expect_kumactl("apply -f urgent.json --skip-stages --wait", 0, "has reached");
    assert!(has("77s") && read_status(cp)["message"] == "its author skipped the stages");
    assert_eq!(failures(), first);

    cp.expect_kumactl("delete meshtrafficpermission allow --wait", 2, "promote --full");
    cp.expect_kumactl("rollout promote --full", 0, "is promoted");
    until("the deletion is in effect", || count_responses(&clients[0], "403") > 0);
}
