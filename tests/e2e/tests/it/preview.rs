//! `kumactl diff` says what real Envoys do after the write: in one zone, in two, and on Kubernetes.

use anyhow::{Result, ensure};
use hyper::Method;
use sandbox::{ControlPlaneProcess, Proxy, ProxySettings, Sandbox, TwoZones, global_settings};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use crate::kumactl::Kumactl;
use crate::status::{WAIT, expect, resource};
use crate::status_on_kubernetes::start;
use crate::world::{SOON, World, allow, allow_all};

const DIFF: &[&str] = &["diff", "-f", "-"];
const DELETE: &[&str] = &["diff", "--delete", "-"];
const OPEN: &str = "connections that are already open";
const DRAINED: &str = "because Envoy cannot apply a deny within a wider allow";

/// Waits until the insights of so many proxies are stored.
async fn until_online(control_plane: &ControlPlaneProcess, count: u64) -> Result<()> {
    control_plane.until("/meshes/default/dataplane-insights", SOON, |list| list["total"] == count).await.map(drop)
}

#[tokio::test]
async fn diff_predicts_what_apply_does() -> Result<()> {
    let world = World::permitted("24h").await?;
    let kumactl = &Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    let none = &Value::Null;
    until_online(&world.control_plane, 2).await?;
    expect(kumactl, DIFF, &allow_all(), 0, "is unchanged").await?;
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTrafficPermission", "metadata": {"name": "allow"},
        "spec": allow_all()["spec"]});
    expect(kumactl, DIFF, &object, 0, "is unchanged").await?;
    expect(kumactl, DELETE, &allow_all(), 1, "may no longer call backend:").await?;
    expect(kumactl, &["delete", "meshtrafficpermission", "allow", "--dry-run"], none, 0, "would be deleted").await?;
    expect(kumactl, &["diff", "--fiel", "x"], none, 2, "--fiel").await?;
    let mut other_mesh = resource("MeshScope", "all", json!({"default": {"mode": "All"}}));
    other_mesh["mesh"] = "new".into();
    expect(kumactl, DIFF, &other_mesh, 2, "the mesh \"new\" does not exist").await?;

    let typo = crate::status::route("backend", "bakend", 80);
    for text in [
        "from client\n    status 500",
        "route added: /* gets status 500",
        "Would not be in effect:\n  UnresolvedReference",
    ] {
        expect(kumactl, DIFF, &typo, 1, text).await?;
    }

    let mut first_route = crate::status::route("backend", "backend", world.backend.inbound_port());
    first_route["spec"]["to"][0]["rules"][0]["matches"][0]["path"]["value"] = "/beta".into();
    expect(kumactl, &["apply", "-f", "-"], &first_route, 0, "from client\n  for other requests\n  status 404").await?;
    world.client.call_until(SOON, |status, _| status == 404).await?;
    let (code, _, warnings) = kumactl.run(&["delete", "meshhttproute", "route"], "").await?;
    ensure!(code == Some(0) && !warnings.contains("Warning: this breaks"), "{warnings}");

    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"http": {"requestTimeout": "7s"}}}]);
    let timeout = resource("MeshTimeout", "fast", json!({"to": to}));
    let only_backend = allow("Exact", "spiffe://default.default.mesh.local/workload/backend");
    let dir = world.sandbox.dir().join("policies");
    std::fs::create_dir(&dir)?;
    for (number, resource) in
        [timeout, only_backend, other_mesh, json!({"type": "Mesh", "name": "new"})].iter().enumerate()
    {
        std::fs::write(dir.join(format!("{number}.yaml")), resource.to_string())?;
    }
    let dir = &dir.display().to_string();
    expect(kumactl, &["diff", "-f", dir], none, 1, "request timeout changed from 0s to 7s").await?;
    let denied = "  client, spiffe://default.default.mesh.local/* may no longer call backend:";
    expect(kumactl, &["apply", "-f", dir, "--dry-run=server"], none, 0, denied).await?;
    world.client.call_until(SOON, |status, _| status == 200).await?;

    expect(kumactl, &["apply", "-f", dir, "--wait"], none, 0, "has reached").await?;
    ensure!(world.client.admin("/config_dump").await?.contains("\"timeout\": \"7s\""));
    world.client.call_until(SOON, |status, _| status == 403).await?;
    expect(kumactl, &["diff", "-f", dir, "-o", "json"], none, 0, "\"complete\": true").await
}

#[tokio::test]
async fn diff_apply_and_wait_name_open_connections_only_if_calls_become_denied() -> Result<()> {
    let world = World::permitted("24h").await?;
    let kumactl = &Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    let permission = |list: &str, name: &str| {
        let id = json!({"spiffeID": {"type": "Exact", "value": "spiffe://default.default.mesh.local/workload/client"}});
        resource("MeshTrafficPermission", name, json!({"rules": [{"default": {list: [id]}}]})).to_string()
    };
    until_online(&world.control_plane, 2).await?;
    let twice = [permission("deny", "a"), permission("deny", "b")].join("\n---\n");
    for (input, notes) in [(permission("allow", "a"), 0), (twice, 1), (permission("deny", "c"), 0)] {
        let (_, preview, _) = kumactl.run(DIFF, &input).await?;
        let (_, out, err) = kumactl.run(&["apply", "-f", "-", "--wait"], &input).await?;
        let counts =
            [(&preview, DRAINED), (&err, DRAINED), (&err, "Warning: this breaks calls to backend:"), (&out, OPEN)]
                .map(|(text, part)| text.matches(part).count());
        ensure!(counts == [notes; 4] && err.is_empty() == (notes == 0), "{input}: {preview}{out}{err}");
    }
    world.client.call_until(SOON, |status, _| status == 403).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_global_control_plane_previews_all_zones_and_names_a_silent_one() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, &global).await?;
    let id = "spiffe://default.east.mesh.local/workload/client";
    let permission = &allow("Exact", id);
    expect(kumactl, DIFF, permission, 1, "  client may now call backend:").await?;
    expect(kumactl, DIFF, permission, 1, &format!("  {id} may now call backend:")).await?;
    expect(kumactl, &["apply", "-f", "-", "--wait"], permission, 0, "has reached all").await?;
    zones.clients[0].call_until(SOON, |status, _| status == 200).await?;
    expect(kumactl, DIFF, permission, 0, "is unchanged").await?;
    expect(kumactl, DELETE, permission, 1, &format!("from {id}\n    denied")).await?;
    expect(kumactl, &["apply", "-f", "-", "--wait"], &allow("Exact", &format!("{id}-2")), 0, OPEN).await?;
    expect(kumactl, &["apply", "-f", "-", "--wait"], permission, 0, "has reached").await?;

    let pem = rcgen::generate_simple_self_signed(["bank".to_owned()])?.cert.pem();
    let tls = json!({"enabled": true, "verification": {"caCert": {"type": "InsecureInline", "insecureInline": {"value": pem}}}});
    let bank = json!({"match": {"type": "HostnameGenerator", "port": 443, "protocol": "http"},
        "endpoints": [{"address": "bank.example", "port": 443}], "tls": tls});
    expect(kumactl, DIFF, &resource("MeshExternalService", "bank", bank), 1, "sends them no keys").await?;

    zones.west.control_plane.process().stop().await?;
    expect(kumactl, DIFF, permission, 2, "does not cover:\n  zone west").await?;
    expect(kumactl, DELETE, permission, 2, "client may no longer call").await
}

#[tokio::test]
#[ignore = "long"]
async fn on_kubernetes_diff_takes_manifests_and_covers_the_proxies_of_other_replicas() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let first = start(&sandbox, &cluster, "first", &[("KUMA_API_SERVER_READ_ONLY", "true".to_owned())]).await?;
    let second = start(&sandbox, &cluster, "second", &[]).await?;
    eventually("tokens are issued", async || second.dataplane_token("default", "web", "web").await.is_ok()).await?;
    let proxy =
        Proxy::start(&sandbox, &second, &ProxySettings::service("default", "web.kuma-system", "web", 9)).await?;
    until_online(&first, 1).await?;
    let kumactl = &Kumactl::for_control_plane(&sandbox, &first).await?;
    let timeout = |namespace: &str, field: &str| {
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "fast", "namespace": namespace},
            "spec": {"targetRef": {"kind": "Dataplane"}, "rules": [{"default": {field: "7s"}}]}})
    };
    let valid = &timeout("kuma-system", "connectionTimeout");
    expect(kumactl, DIFF, valid, 1, "connection timeout changed from 10s to 7s").await?;
    expect(kumactl, DIFF, &timeout("shop", "connectionTimeout"), 1, "0 of 1 proxies").await?;
    expect(kumactl, DIFF, &timeout("", "connectionTimeout"), 2, "--namespace").await?;
    expect(kumactl, DIFF, &timeout("shop", "conectionTimeout"), 2, "connectionTimeout").await?;
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}});
    expect(kumactl, DIFF, &service, 1, "does not cover:\n  objects of kind Service").await?;
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "system.kuma.io/secret", "metadata": {"name": "key"},
        "stringData": {"value": "x"}});
    expect(kumactl, &["diff", "-f", "-", "-n", "kuma-system"], &secret, 1, "Secret default/key would be created")
        .await?;

    // This cluster has no webhooks, which would add these labels.
    let mut stored = valid.clone();
    stored["metadata"]["labels"] = json!({"kuma.io/mesh": "default", "kuma.io/origin": "zone", "kuma.io/zone": "default",
        "kuma.io/env": "kubernetes", "kuma.io/policy-role": "system", "k8s.kuma.io/namespace": "kuma-system"});
    cluster.request(Method::POST, "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshtimeouts", &stored).await?;
    first.until("/meshes/default/meshtimeouts", SOON, |list| list.to_string().contains("fast.kuma-system")).await?;
    expect(kumactl, WAIT, valid, 0, "has reached the one proxy").await?;
    ensure!(proxy.admin("/config_dump").await?.contains("\"connect_timeout\": \"7s\""));
    expect(kumactl, DIFF, valid, 0, "is unchanged").await?;
    expect(kumactl, DELETE, valid, 1, "connection timeout changed from 7s to 10s").await
}
