//! `kumactl explain` with real Envoys, in two zones and on Kubernetes.

use anyhow::Result;
use hyper::Method;
use sandbox::resources::{identity, service};
use sandbox::{
    ControlPlaneProcess, Proxy, ProxySettings, RunningWorkload, Sandbox, TwoZones, Upstream, call, global_settings,
};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use crate::kumactl::Kumactl;
use crate::nack::patch;
use crate::status::expect;
use crate::status_on_kubernetes::{OBJECTS, start};
use crate::world::{SOON, allow};

/// Waits until an explanation has the verdict, and contains the text.
async fn until(control_plane: &ControlPlaneProcess, [from, to]: [&str; 2], verdict: &str, text: &str) -> Result<Value> {
    let path = format!("/meshes/default/dataplanes/{from}/_explain/request?to={to}");
    control_plane.until(&path, SOON, |it| it["verdict"] == verdict && it.to_string().contains(text)).await
}

async fn prints(kumactl: &Kumactl, arguments: &str, code: i32, text: &str) -> Result<()> {
    let command: Vec<_> = ["explain"].into_iter().chain(arguments.split(' ')).collect();
    expect(kumactl, &command, &Value::Null, code, text).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_global_control_plane_explains_requests_across_zones() -> Result<()> {
    const ORDERS: [&str; 2] = ["east-client", "orders"];
    let sandbox = &Sandbox::new().await?;
    let global = &ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, global).await?;
    let _bank = TwoZones::start_bank(global).await?;
    for (verdict, status) in [("Denied", 403), ("Allowed", 200)] {
        for (at, to, server) in [(TwoZones::ORDERS, "orders", "west-orders"), (TwoZones::BANK, "bank", "east-egress")] {
            let port = zones.clients[0].outbound_port(at).unwrap_or_default();
            eventually(verdict, async || call(port, "/").await.is_ok_and(|it| it.0 == status)).await?;
            until(global, ["east-client", to], verdict, server).await?;
        }
        global.apply(&allow("Prefix", "spiffe://default.east.mesh.local/")).await?;
    }
    until(global, ORDERS, "Allowed", r#""caveats":[]"#).await?;
    until(global, ["east-client", "backend"], "Allowed", "west-backend").await?;
    until(&zones.east.control_plane, ORDERS, "Unknown", "only the global control plane").await?;
    for (arguments, code, text) in [
        ("request --from east-client --to backend", 0, "only for failover: allowed by MeshTrafficPermission allow "),
        ("request --from east-client --to orders -o json", 0, r#""partial": false"#),
        ("request --from east-client --to odrers", 1, r#"did you mean "orders"?"#),
        ("dataplane east-client --to orders", 0, "built-in default"),
        ("dataplane backend@west", 0, "Dataplane west-backend in zone west"),
        ("dataplane backend", 1, "backend@east, backend@west"),
        ("dataplane east-clinet", 1, r#"did you mean "east-client"?"#),
    ] {
        prints(kumactl, arguments, code, text).await?;
    }

    global.apply(&patch("no-address")).await?;
    until(global, ORDERS, "Allowed", "zone west: west-orders has rejected").await?;
    prints(kumactl, "request --from east-client --to orders", 0, "as configured, but see the warnings").await?;
    zones.clients[0].process().kill().await?;
    until(global, ORDERS, "Allowed", "east-client is offline").await?;
    zones.west.control_plane.process().kill().await?;
    prints(kumactl, "request --from east-client --to orders", 0, "Unknown (partial answer)").await?;
    prints(kumactl, "dataplane west-client", 1, "zone west of the proxy could not be asked").await
}

#[tokio::test]
#[ignore = "long"]
async fn requests_are_explained_on_kubernetes() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = &Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let control_plane = &start(sandbox, &cluster, "kuma-cp", &[]).await?;
    eventually("tokens are issued", async || control_plane.dataplane_token("default", "web", "web").await.is_ok())
        .await?;
    let create = async |plural: &str, it: Value| {
        let metadata = json!({"name": it["name"], "labels": it["labels"]});
        let object =
            json!({"apiVersion": "kuma.io/v1alpha1", "kind": it["type"], "metadata": metadata, "spec": it["spec"]});
        cluster.request(Method::POST, &format!("{OBJECTS}/{plural}"), &object).await
    };
    let mut identity = identity("24h");
    identity["spec"]["spiffeID"] = json!({"path": "/shop"});
    create("meshidentities", identity).await?;
    create("meshservices", service("api", "http", &json!({"kuma.io/workload": "api"}))).await?;
    let workload = RunningWorkload::start("api").await?;
    let api = ProxySettings::service("default", "api-1.kuma-system", "api", workload.port());
    let outbounds = vec![Upstream { kind: "MeshService", name: "api".to_owned(), port: 80 }];
    let web = ProxySettings::client("default", "web-1.kuma-system", "web", outbounds);
    let _api = Proxy::start(sandbox, control_plane, &api).await?;
    let web = Proxy::start(sandbox, control_plane, &web).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, control_plane).await?;

    web.call_until(SOON, |status, _| status == 403).await?;
    prints(kumactl, "request --from web --to api.kuma-system:80", 0, "Result:  Denied").await?;
    let mut permission = allow("Exact", "spiffe://default.default.mesh.local/shop");
    // The webhook, which is not installed here, adds this label.
    permission["labels"] = json!({"k8s.kuma.io/namespace": "kuma-system"});
    create("meshtrafficpermissions", permission).await?;
    web.call_until(SOON, |status, _| status == 200).await?;
    prints(
        kumactl,
        "request --from web-1.kuma-system --to api",
        0,
        "allowed by MeshTrafficPermission allow.kuma-system",
    )
    .await?;
    prints(kumactl, "dataplane api", 0, "allow.kuma-system (spec.rules[0])").await
}
