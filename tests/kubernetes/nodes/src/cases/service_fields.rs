//! The types and fields of Services: sidecars choose the same endpoints as kube-proxy, or an event explains the difference.

pub(super) mod edits;
pub(super) mod protocol;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{NODE_ADDRESS, NODES, Namespace, container, on_node, pod, run, service, with};

/// An address from the range for documentation. kube-proxy serves it on the node.
const EXTERNAL_IP: &str = "203.0.113.47";

/// Port 8080 of the Pods `a` and `b` speaks HTTP, 8081 is excluded from the sidecar, and 8082 has no declared protocol.
/// `a` runs on the node of the client, and `b` on the other one.
async fn start(ns: &Namespace, services: &[Value]) -> Result<()> {
    let app = with(container(), json!({"args": ["serve", "8080", "8081", "8082"]}));
    let metadata = json!({"labels": {"app": "web"}, "annotations": {"traffic.kuma.io/exclude-inbound-ports": "8081"}});
    let server = |name| with(pod(name), json!({"metadata": metadata, "spec": {"containers": [app]}}));
    let near = on_node(server("a"), &NODES[0]);
    ns.apply(&[services, &[service("web"), pod("client"), near, server("b")]].concat()).await?;
    ns.ready(&["client", "a", "b"]).await?;
    expect_answers(ns, "an ordinary Service", "http://web/", "a b").await
}

/// Another Service for these Pods.
fn web(name: &str, spec: Value) -> Value {
    let mut service = with(service("web"), json!({"metadata": {"name": name}}));
    service["spec"] = with(service["spec"].take(), spec);
    service
}

/// The distinct answers to 20 requests, each on a new connection and for another end user. The first failure ends them.
async fn answers(ns: &Namespace, url: &str) -> Result<String> {
    let request = |user| format!("-sf -m 5 -w '\\n' -H Connection:close -H X-Forwarded-For:192.0.2.{user} {url}");
    let requests = (1..=20).map(request).collect::<Vec<_>>().join(" --next ");
    let script = format!("(curl --fail-early {requests} || echo failed) | sort -u");
    Ok(ns.sh("client", &script).await?.split_whitespace().collect::<Vec<_>>().join(" "))
}

async fn expect_answers(ns: &Namespace, what: &str, url: &str, wanted: &str) -> Result<()> {
    ns.observe(what, until(what, async || answers(ns, url).await, |seen| seen == wanted).await?);
    Ok(())
}

/// With sidecars, waits until Services have exactly these warnings, as sorted `SERVICE:REASON`.
async fn expect_warnings(ns: &Namespace, wanted: &[&str]) -> Result<()> {
    let read = async || {
        let format = "--output=jsonpath={range .items[*]}{.involvedObject.name}:{.reason} {end}";
        let selector = "--field-selector=type=Warning,reportingComponent=k8s.kuma.io/mesh-service-generator";
        let events = ns.kubectl(&["get", "events", selector, format]).await?;
        Ok(events.split_whitespace().map(str::to_owned).collect::<std::collections::BTreeSet<_>>())
    };
    let wanted = if ns.has_sidecars { wanted } else { &[] };
    until("the warnings", read, |seen| seen.iter().eq(wanted)).await.map(drop)
}

/// Affinity, traffic policies and hints. Then an EndpointSlice places the Pods on nodes and in zones that do not exist.
pub(super) async fn routing(ns: &Namespace) -> Result<()> {
    ns.kubectl(&["label", "nodes", "--all", "--overwrite", "topology.kubernetes.io/zone=here"]).await?;
    let http = &service("web")["spec"]["ports"][0];
    let sticky = web("sticky", json!({"sessionAffinity": "ClientIP", "ports": [http, {"name": "tcp", "port": 8082}]}));
    let close = web("close", json!({"trafficDistribution": "PreferSameNode"}));
    start(ns, &[sticky, close, web("local", json!({"internalTrafficPolicy": "Local"}))]).await?;
    for url in ["http://sticky/", "http://sticky:8082/"] {
        let seen = until(url, async || answers(ns, url).await, |seen| !seen.contains("failed")).await?;
        ns.expect(&format!("Pods that answer at {url}"), seen.split(' ').count(), 1);
    }
    expect_answers(ns, "hints from Kubernetes", "http://close/", "a").await?;
    expect_answers(ns, "Local with a Pod on each node", "http://local/", "a").await?;

    let pods = [ns.until_pod("a", "exists", |_| true).await?, ns.until_pod("b", "exists", |_| true).await?];
    let node = pods[0]["spec"]["nodeName"].as_str().context("the Pod has no node")?;
    let zone = |name| json!({"hints": {"forZones": [{"name": name}]}});
    let near = |name, node| with(zone(name), json!({"hints": {"forNodes": [{"name": node}]}}));
    let on = |node| json!({"nodeName": node});
    let ending = with(on(node), json!({"conditions": {"ready": false, "serving": true, "terminating": true}}));
    // Each result differs from the one before, so it shows that the change has arrived.
    for (what, policy, endpoints, wanted) in [
        ("the same zone", "Cluster", [zone("here"), zone("far")], "a"),
        ("no hint for this zone", "Cluster", [zone("far"), zone("far")], "a b"),
        ("the same node", "Cluster", [near("here", "far"), near("here", node)], "b"),
        ("no hint for this node", "Cluster", [near("here", "far"), near("far", "far")], "a"),
        ("an endpoint without hints", "Cluster", [zone("here"), json!({})], "a b"),
        ("Local", "Local", [on("far"), on(node)], "b"),
        ("Local without a Pod on the node", "Local", [on("far"), on("far")], "failed"),
        ("Local with a terminating Pod", "Local", [ending, on("far")], "a"),
    ] {
        let placed = web("placed", json!({"selector": null, "internalTrafficPolicy": policy}));
        ns.apply(&[placed, slice(&pods, endpoints)]).await?;
        expect_answers(ns, what, "http://placed/", wanted).await?;
    }

    let kept = answers(ns, "http://sticky/").await?;
    ns.kubectl(&["delete", "pod", &kept, "--wait=false"]).await?;
    ns.curl_until("client", "http://sticky/", if kept == "a" { "200 b" } else { "200 a" }).await?;
    expect_warnings(ns, &["sticky:SessionAffinityByHash"]).await
}

fn slice(pods: &[Value; 2], fields: [Value; 2]) -> Value {
    let endpoints = pods.iter().zip(fields).map(|(pod, fields)| {
        let meta = &pod["metadata"];
        let target = json!({"kind": "Pod", "name": meta["name"], "namespace": meta["namespace"], "uid": meta["uid"]});
        with(json!({"addresses": [pod["status"]["podIP"]], "targetRef": target}), fields)
    });
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": "placed", "labels": {"kubernetes.io/service-name": "placed"}},
        "ports": [{"name": "http", "port": 8080}], "endpoints": endpoints.collect::<Vec<_>>(),
    })
}

/// Types of Services, and protocols of ports.
pub(super) async fn types(ns: &Namespace) -> Result<()> {
    let port = |target, protocol: Option<&str>| json!({"ports": [{"port": 80, "targetPort": target, "appProtocol": protocol}]});
    let annotation = json!({"metadata": {"annotations": {"80.service.kuma.io/protocol": "http2"}}});
    let target = format!("web.{}.svc.cluster.local", ns.name);
    let services = [
        web("alias", json!({"type": "ExternalName", "externalName": target, "selector": null, "ports": null})),
        web("empty", json!({"selector": {"app": "nothing"}})),
        // Its name comes before those of the HTTP Services on the same port.
        web("bytes", port(8080, None)),
        web("excluded", port(8081, Some("http"))),
        web("h2c", port(8082, Some("kubernetes.io/h2c"))),
        with(web("annotated", port(8082, None)), annotation),
        web("udp", json!({"ports": [{"port": 5353, "protocol": "UDP"}]})),
    ];
    start(ns, &services).await?;
    for (what, url, wanted) in [
        ("ExternalName", "http://alias/header?host", "alias"),
        ("TCP and HTTP on one port", "http://bytes/version", "HTTP/1.1"),
        ("the HTTP version on that port", "http://web/version", "HTTP/1.1"),
        ("an excluded port", "http://excluded/version", "HTTP/1.1"),
        ("appProtocol", "--http2-prior-knowledge http://h2c/version", "HTTP/2.0"),
        ("the protocol annotation", "--http2-prior-knowledge http://annotated/version", "HTTP/2.0"),
    ] {
        ns.expect(what, ns.curl_until("client", url, "200").await?, format!("200 {wanted}"));
    }
    ns.expect("no endpoints", answers(ns, "http://empty/").await?, "failed");
    for server in ["a", "b"] {
        ns.sh(server, "workload udp-echo 5353 >/dev/null 2>&1 &").await?;
    }
    ns.expect(
        "UDP",
        until("UDP", async || ns.sh("client", "workload udp-send udp:5353").await, |_| true).await?,
        "hello",
    );
    exposed(ns).await
}

/// Strict mTLS refuses calls to external addresses. The event says so, and its remedy works.
async fn exposed(ns: &Namespace) -> Result<()> {
    ns.apply(&[web("public", json!({"type": "LoadBalancer", "externalIPs": [EXTERNAL_IP]}))]).await?;
    expect_answers(ns, "the cluster IP of a LoadBalancer", "http://public/", "a b").await?;
    expect_warnings(ns, &["public:ExternalTrafficRefused", "udp:PortOutsideMesh"]).await?;
    let port = ns.kubectl(&["get", "service", "public", "--output=jsonpath={.spec.ports[0].nodePort}"]).await?;
    let url = format!("http://{NODE_ADDRESS}:{port}/version");
    let from_outside = async || run(&format!("curl -sf --noproxy * --max-time 3 {url}")).await;
    if ns.has_sidecars {
        anyhow::ensure!(from_outside().await.is_err(), "the sidecar accepts plain text");
        let target = json!({"kind": "Dataplane", "labels": {"app": "web"}});
        let spec = json!({"targetRef": target, "rules": [{"default": {"mode": "Permissive"}}]});
        ns.apply(&[
            json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTLS", "metadata": {"name": "web"}, "spec": spec}),
        ])
        .await?;
    }
    ns.expect("a node port from outside", until("the node port", from_outside, |_| true).await?, "HTTP/1.1");
    expect_answers(ns, "a node port from a Pod", &url, "HTTP/1.1").await?;
    expect_answers(ns, "an external IP from a Pod", &format!("http://{EXTERNAL_IP}/"), "a b").await?;
    // The next run needs the address.
    ns.kubectl(&["delete", "service", "public"]).await.map(drop)
}
