//! A new mesh is encrypted and closed to strangers, and no deletion opens it.

use anyhow::{Context, Result, ensure};
use hyper::Method;
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox, TwoZones, Upstream,
};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::{eventually, until};

use crate::kumactl::Kumactl;
use crate::status_on_kubernetes::{self, OBJECTS};
use crate::world::{SOON, identity};

const DEFAULT_IDENTITY: &str = "/meshes/default/meshidentities/mesh-identity-all-default";
/// The proxies to which the default permission applies.
const PERMITTED: &str = "/meshes/default/meshtrafficpermissions/mesh-own-workloads-default/_resources/dataplanes";

/// A service, and a client of it.
struct Pair {
    server: Proxy,
    client: Proxy,
    _workload: RunningWorkload,
}

impl Pair {
    async fn start(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, name: &'static str) -> Result<Self> {
        let workload = RunningWorkload::start(name).await?;
        let server = ProxySettings::service("default", name, name, workload.port());
        let server = Proxy::start(sandbox, control_plane, &server).await?;
        let outbounds = vec![Upstream { kind: "MeshService", name: name.to_owned(), port: server.inbound_port() }];
        let client = ProxySettings::client("default", &format!("{name}-client"), "client", outbounds);
        let client = Proxy::start(sandbox, control_plane, &client).await?;
        Ok(Self { server, client, _workload: workload })
    }

    async fn until_encrypted_call(&self) -> Result<()> {
        let seen = "saw spiffe://default.default.mesh.local/workload/client";
        self.client.call_until(SOON, |status, body| status == 200 && body.ends_with(seen)).await.map(drop)
    }
}

/// Whether a client without a proxy gets an answer.
async fn admits_stranger(server: &Proxy) -> bool {
    sandbox::call(server.inbound_port(), "/").await.is_ok()
}

#[tokio::test]
async fn its_workloads_call_each_other_until_an_identity_of_a_user_selects_the_server() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut settings = ControlPlaneSettings::with_encrypted_meshes();
    settings.variables.push(("KUMA_XDS_SERVER_VERIFY_VIEWS", "true".to_owned()));
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", settings).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let orders = Pair::start(&sandbox, &control_plane, "orders").await?;
    let ledger = Pair::start(&sandbox, &control_plane, "ledger").await?;
    orders.until_encrypted_call().await?;
    ledger.until_encrypted_call().await?;
    ensure!(!admits_stranger(&orders.server).await);
    let report = kumactl.ok(&["check"], "").await?;
    ensure!(!report.contains("NoMtls") && !report.contains("NoMatch"), report);

    let mut own = identity("24h");
    own["spec"]["selector"]["dataplane"]["matchLabels"] = json!({"kuma.io/workload": "ledger"});
    let preview = kumactl.run(&["diff", "-f", "-"], &own.to_string()).await?.1;
    ensure!(preview.contains("the default permission ends"), preview);
    control_plane.apply(&own).await?;
    ledger.client.call_until(SOON, |status, _| status == 403).await?;
    orders.until_encrypted_call().await?;

    kumactl.ok(&["wait", "-f", "-"], &own.to_string()).await?;
    kumactl.ok(&["delete", "meshidentity", "identity", "--wait"], "").await?;
    ensure!(ledger.client.call("/").await?.0 == 403, "the default permission has returned");
    control_plane.process().stop().await?;
    control_plane.start_again().await?;
    let later = ProxySettings::service("default", "ledger-2", "ledger", 1);
    let _later = Proxy::start(&sandbox, &control_plane, &later).await?;
    ensure!(!control_plane.get(PERMITTED).await?["items"].to_string().contains(r#""name":"ledger-2""#));
    let explained = kumactl.run(&["explain", "request", "--from=ledger-client", "--to=ledger"], "").await?.1;
    ensure!(explained.contains("Result:  Denied") && explained.contains("default permission ended"), explained);
    check_export(&sandbox, &kumactl).await?;

    let refusal = control_plane.delete(DEFAULT_IDENTITY).await.err().context("the last identity was deleted")?;
    ensure!(format!("{refusal:#}").contains("mode: Plaintext"), refusal);
    control_plane.apply(&json!({"type": "Mesh", "name": "default"})).await?;
    ensure!(control_plane.get("/meshes/default").await?["mode"] == "Encrypted");

    control_plane.apply(&json!({"type": "Mesh", "name": "default", "mode": "Plaintext"})).await?;
    eventually("plaintext is accepted", async || admits_stranger(&orders.server).await).await
}

/// In a control plane that gets an export, the default permission applies to `orders`, but not to `ledger`.
async fn check_export(sandbox: &Sandbox, source: &Kumactl) -> Result<()> {
    let (_, exported, _) = source.run(&["export", "--profile=all"], "").await?;
    let copy = ControlPlaneProcess::start(sandbox, "copy", ControlPlaneSettings::with_encrypted_meshes()).await?;
    let kumactl = Kumactl { binary: source.binary.clone(), config: sandbox.dir().join("copy-config") };
    kumactl.ok(&["config", "control-planes", "add", "--name=copy", "--address", &copy.api()], "").await?;
    let (code, _, errors) = kumactl.run(&["apply", "-f", "-"], &exported).await?;
    ensure!(code == Some(0), errors);
    let has_only_orders = |page: &Value| {
        let lists = |name: &str| page["items"].as_array().into_iter().flatten().any(|item| item["name"] == name);
        lists("orders") && !lists("ledger")
    };
    copy.until(PERMITTED, SOON, has_only_orders).await.map(drop)
}

#[tokio::test]
async fn install_mtls_denies_the_calls_that_have_no_permission() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let settings = ControlPlaneSettings::with_encrypted_meshes();
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", settings).await?;
    Kumactl::for_control_plane(&sandbox, &control_plane).await?.ok(&["install", "mtls"], "").await?;
    let orders = Pair::start(&sandbox, &control_plane, "orders").await?;
    orders.client.call_until(SOON, |status, _| status == 403).await.map(drop)
}

#[tokio::test]
async fn its_zones_call_each_other_and_one_that_joins_later_knows_of_a_deleted_identity() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut settings = ControlPlaneSettings::with_encrypted_meshes();
    settings.variables.push(("KUMA_MODE", "global".to_owned()));
    let global = ControlPlaneProcess::start(&sandbox, "global", settings).await?;
    let mut own = identity("24h");
    own["spec"]["selector"]["dataplane"]["matchLabels"] = json!({"kuma.io/workload": "orders"});
    global.apply(&own).await?;
    Kumactl::for_control_plane(&sandbox, &global).await?.ok(&["wait", "-f", "-"], &own.to_string()).await?;
    global.delete("/meshes/default/meshidentities/identity").await?;

    let zones = TwoZones::join(&sandbox, &global, global.zone_port(), |_| {}).await?;
    let [east, _] = &zones.clients;
    let call = async |outbound| sandbox::call(east.outbound_port(outbound).context("no outbound")?, "/").await;
    until("orders denies the call", async || call(TwoZones::ORDERS).await, |(status, _)| *status == 403).await?;
    let is_from_east =
        |(_, body): &(u16, String)| body.ends_with("saw spiffe://default.east.mesh.local/workload/client");
    until("backend answers", async || call(TwoZones::BACKEND).await, is_from_east).await.map(drop)
}

#[tokio::test]
async fn on_kubernetes_a_deleted_identity_leaves_strangers_out_and_fails_the_check() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let settings = ControlPlaneSettings::with_encrypted_meshes();
    let control_plane = status_on_kubernetes::start(&sandbox, &cluster, "kuma-cp", &settings.variables).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    control_plane.until("/meshes/default/secrets/dataplane-token-signing-key-default-1", SOON, |_| true).await?;
    let workload = RunningWorkload::start("orders").await?;
    let server = ProxySettings::service("default", "orders", "orders", workload.port());
    let server = Proxy::start(&sandbox, &control_plane, &server).await?;
    ensure!(!admits_stranger(&server).await);

    let object = format!("{OBJECTS}/meshidentities/mesh-identity-all-default");
    cluster.request(Method::DELETE, &object, &Value::Null).await?;
    let names_both = |(code, report, _): &(Option<i32>, String, String)| {
        *code == Some(1) && report.contains("IdentityMissing") && report.contains("CertificateNotRenewed")
    };
    until("the check fails", async || kumactl.run(&["check"], "").await, names_both).await?;
    ensure!(!admits_stranger(&server).await);
    Ok(())
}
