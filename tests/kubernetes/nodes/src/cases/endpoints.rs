//! Which Pods get the calls to a Service.

use anyhow::Result;
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{Namespace, container, has_condition, pod, service, with};

/// A Pod with the label `app: web`, and changes to its container and its spec.
#[expect(clippy::needless_pass_by_value, reason = "patches are literals")]
fn web(name: &str, of_container: Value, spec: Value) -> Value {
    let metadata = json!({"labels": {"app": "web", "name": name}});
    let pod = with(pod(name), json!({"metadata": metadata, "spec": {"containers": [with(container(), of_container)]}}));
    with(pod, json!({"spec": spec}))
}

fn web_service(name: &str, spec: Value) -> Value {
    with(service(name), json!({"spec": with(json!({"selector": {"app": "web"}}), spec)}))
}

/// Waits until 60 calls in a row succeed, and exactly these Pods answer them.
async fn expect_pods(ns: &Namespace, what: &str, host: &str, wanted: &str) -> Result<()> {
    let curl = format!("curl -sS --fail-early --max-time 5 -H 'Connection: close' -w '\\n' 'http://{host}/?[1-60]'");
    let script = format!("echo $({curl} 2>&1 | sort -u)");
    ns.observe(what, until(what, async || ns.sh("client", &script).await, |seen| seen == wanted).await?);
    Ok(())
}

/// Each Service decides for itself whether it calls Pods that are not ready.
pub(super) async fn readiness(ns: &Namespace) -> Result<()> {
    let failing = json!({"httpGet": {"path": "/status?503"}});
    let second = with(
        container(),
        json!({"name": "second", "args": ["serve", "9090"], "ports": null, "readinessProbe": failing}),
    );
    ns.apply(&[
        pod("client"),
        web("good", json!({}), json!({})),
        web("unlisted", json!({"ports": null, "readinessProbe": failing}), json!({})),
        web("second", json!({}), json!({"containers": [container(), second]})),
        web("gated", json!({}), json!({"readinessGates": [{"conditionType": "example.com/open"}]})),
        service("web"),
        web_service("all", json!({"publishNotReadyAddresses": true})),
        web_service("members", json!({"clusterIP": "None", "ports": [{"port": 8080}]})),
    ])
    .await?;
    ns.ready(&["client", "good"]).await?;
    ns.until_pod("gated", "waits only for its gate", |pod| has_condition(pod, "ContainersReady")).await?;
    expect_pods(ns, "with publishNotReadyAddresses", "all", "gated good second unlisted").await?;
    expect_pods(ns, "without it", "web", "good").await?;
    expect_pods(ns, "headless, by name", "members:8080", "good").await?;
    expect_pods(ns, "headless, an unready member", &format!("{}:8080", ns.address("second").await?), "second").await?;
    let open = json!({"status": {"conditions": [{"type": "example.com/open", "status": "True"}]}}).to_string();
    ns.kubectl(&["patch", "pod", "gated", "--subresource=status", "--patch", &open]).await?;
    ns.sh("good", ": > /tmp/unready").await?;
    expect_pods(ns, "after readiness has changed", "web", "gated").await
}

/// Named ports, EndpointSlices that users write, and terminating Pods.
pub(super) async fn slices(ns: &Namespace) -> Result<()> {
    let on_port = |name: &str, port: u16| {
        let container = json!({"args": ["serve", port.to_string(), "7070"], "ports": [{"name": "http", "containerPort": port}],
            "readinessProbe": {"httpGet": {"port": port}},
            "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "until [ -e /tmp/stop ]; do sleep 1; done"]}}}});
        web(name, container, json!({"terminationGracePeriodSeconds": 120}))
    };
    let named = web_service("web", json!({"ports": [{"port": 80, "targetPort": "http", "appProtocol": "http"}]}));
    let manual = with(service("manual"), json!({"spec": {"selector": null}}));
    ns.apply(&[pod("client"), on_port("a", 8080), on_port("b", 9090), named, manual]).await?;
    ns.ready(&["client", "a", "b"]).await?;
    expect_pods(ns, "a named port with two numbers", "web", "a b").await?;

    let slice = async |pod: &str, port: u16, conditions: Value| {
        anyhow::Ok(json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": pod, "labels": {"kubernetes.io/service-name": "manual"}},
            "ports": [{"name": "http", "port": port}],
            "endpoints": [{"addresses": [ns.address(pod).await?], "conditions": conditions}]}))
    };
    ns.apply(&[slice("a", 7070, json!({})).await?, slice("b", 9090, json!({})).await?]).await?;
    expect_pods(ns, "no selector, two slices", "manual", "a b").await?;
    ns.apply(&[slice("b", 9090, json!({"ready": false})).await?]).await?;
    expect_pods(ns, "no selector, one is not ready", "manual", "a").await?;

    let mut load = ns.load("client", "--post http://web/").await?;
    ns.kubectl(&["delete", "pod", "a", "--wait=false"]).await?;
    expect_pods(ns, "one Pod terminates", "web", "b").await?;
    ns.kubectl(&["delete", "pod", "b", "--wait=false"]).await?;
    expect_pods(ns, "all Pods terminate", "web", "a b").await?;
    ns.expect("failed calls meanwhile", load.more(20).await?.last_failure, "");
    for pod in ["a", "b"] {
        ns.sh(pod, ": > /tmp/stop").await?;
    }
    Ok(())
}

/// A Service switches to Pods that no Service has selected before, with another service account; then to another port.
pub(super) async fn switch(ns: &Namespace) -> Result<()> {
    let to = |name: &str, port: u16| {
        let ports = json!([{"name": "http", "port": 80, "targetPort": port, "appProtocol": "http"},
            {"name": "tcp", "port": 81, "targetPort": 7070}]);
        web_service("web", json!({"selector": {"name": name}, "ports": ports}))
    };
    let serve = || json!({"args": ["serve", "8080", "9090", "7070"]});
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "green"}});
    let green = web("green", serve(), json!({"serviceAccountName": "green"}));
    ns.apply(&[account, pod("client"), web("blue", serve(), json!({})), green, to("blue", 8080)]).await?;
    ns.ready(&["client", "blue", "green"]).await?;
    expect_pods(ns, "at first", "web", "blue").await?;
    let mut loads = [ns.load("client", "--post http://web/").await?, ns.load("client", "--post http://web:81/").await?];
    let mut open = ns.load("client", "--post --keep-alive http://web:81/").await?;
    for (name, port) in [("green", 8080), ("blue", 8080), ("blue", 9090), ("green", 9090)] {
        ns.apply(&[to(name, port)]).await?;
        expect_pods(ns, &format!("after the switch to {name}:{port}"), "web", name).await?;
        loads[0].more(80).await?;
    }
    for (load, protocol) in loads.iter_mut().zip(["HTTP", "TCP"]) {
        ns.expect(&format!("failed calls, {protocol}"), load.tally().await?.last_failure, "");
    }
    let answers: Vec<_> = open.tally().await?.counts.into_keys().collect();
    ns.expect("an open TCP connection stays with", answers.join(" "), "blue");
    Ok(())
}
