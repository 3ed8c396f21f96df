//! The steps of `docs/tasks/least-privilege.md` in two zones, with HTTP calls and an open TCP connection.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use model::labels::{ENABLED, LISTENER_ZONE_EGRESS};
use sandbox::resources::service;
use sandbox::{Calls, ControlPlaneProcess, JoinRole, Proxy, ProxySettings, Sandbox, TwoZones, call, global_settings};
use serde_json::{Value, json};
use test_support::until;

use crate::application::{Application, echo, upgrade};
use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::SOON;

const PAGE: &str = include_str!("../../../../docs/tasks/least-privilege.md");
const GENERATE: [&str; 2] = ["generate", "permissions"];
const APPLY: [&str; 4] = ["apply", "-f", "-", "--wait"];
const EAST_CLIENT: &str = "spiffe://default.east.mesh.local/workload/client";

/// The proxies of a TCP service `db` in west, which also accepts plaintext, and of a client of it in east and in west.
async fn start_database(
    sandbox: &Sandbox,
    global: &ControlPlaneProcess,
    zones: &TwoZones,
    port: u16,
) -> Result<[Proxy; 3]> {
    let east = &zones.east.control_plane;
    let west = &zones.west.control_plane;
    let labels = json!({"kuma.io/workload": "db"});
    let tls =
        json!({"targetRef": {"kind": "Dataplane", "labels": labels}, "rules": [{"default": {"mode": "Permissive"}}]});
    global.apply(&resource("MeshTLS", "db", tls)).await?;
    let mut db = service("db", "tcp", &labels);
    db["labels"]["kuma.io/origin"] = json!("zone");
    west.apply(&db).await?;
    let settings = ProxySettings { protocol: "tcp", ..ProxySettings::service("default", "db", "db", port) };
    let db = Proxy::start(sandbox, west, &settings).await?;
    let outbounds = ["db@west:80".to_owned()];
    let join = |zone, name| Proxy::join(sandbox, zone, name, JoinRole::Client(&outbounds));
    Ok([db, join(east, "east-pool").await?, join(west, "west-pool").await?])
}

async fn wait_for_success(port: u16) -> Result<()> {
    until("a successful call", async || call(port, "/").await, |(status, _)| *status == 200).await.map(drop)
}

async fn wait_for_audit(global: &ControlPlaneProcess, path: &str, expected: &[&str]) -> Result<()> {
    let is_expected = |report: &Value| {
        let Some(calls) = report["wouldBeDenied"]["items"].as_array() else { return false };
        let has = |server: &&str| {
            calls
                .iter()
                .any(|it| it["caller"] == EAST_CLIENT && it["server"].as_str().is_some_and(|it| it.starts_with(server)))
        };
        calls.len() == expected.len() && expected.iter().all(has) && report["unknown"] == json!([])
    };
    global.until(&format!("/meshes/default/_traffic{path}"), SOON, is_expected).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_permissions_replace_allow_all_without_a_failed_call() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = &ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, global).await?;
    let _bank = TwoZones::start_bank(global).await?;
    let audit = &sandbox::manual::code_blocks(PAGE, "yaml")[0];
    kumactl.ok(&APPLY, &audit.replace("allowWithShadowDeny", "allow")).await?;
    let application = Application::start("db", None).await?;
    let [mut db, east_pool, west_pool] = start_database(sandbox, global, &zones, application.port()).await?;
    let port = |proxy: &Proxy, outbound| proxy.outbound_port(outbound).context("no such outbound");

    // Only the client in east makes calls.
    let outbounds = [TwoZones::BACKEND, TwoZones::ORDERS, TwoZones::BANK];
    let mut load = Vec::new();
    for outbound in outbounds {
        wait_for_success(port(&zones.clients[0], outbound)?).await?;
        load.push(Calls::start(port(&zones.clients[0], outbound)?, Duration::from_millis(50))?);
    }
    let pool_port = port(&east_pool, 0)?;
    let mut older = until("a connection", async || upgrade(pool_port, "/", "echo").await, |_| true).await?;
    wait_for_success(db.inbound_port()).await?;

    kumactl.ok(&APPLY, audit).await?;
    wait_for_audit(global, "", &["backend@east", "orders@west", "bank@external", "db@west"]).await?;
    wait_for_audit(global, "/db", &["db@west"]).await?;
    expect(kumactl, &["top", "services"], &Value::Null, 0, EAST_CLIENT).await?;
    ensure!(kumactl.run(&["check"], "").await?.1.contains("AuditMode"));
    let mut block = model::yaml::read(&audit.replace("allowWithShadowDeny", "deny"))?;
    block["name"] = json!("block");
    expect(kumactl, &["diff", "-f", "-"], &block, 1, &format!("{EAST_CLIENT} last called db:")).await?;

    let generate = async || kumactl.ok(&GENERATE, "").await;
    let policies =
        until("the caller without an identity", generate, |it| it.contains("127.0.0.1 last called db")).await?;
    ensure!(policies.contains("at most the last 5 of each port"), "{policies}");
    kumactl.ok(&APPLY, &policies).await?;
    wait_for_audit(global, "", &[]).await?;
    let objects = kumactl.ok(&["generate", "permissions", "--format=kubernetes"], "").await?;
    kumactl.ok(&["diff", "-f", "-"], &objects).await?;
    let mut connection = upgrade(pool_port, "/", "echo").await?;
    delete_allow_all(kumactl, global).await?;
    ensure!(echo(&mut older, "closed").await.is_err(), "a connection is older than its permission");

    for outbound in outbounds {
        ensure!(call(port(&zones.clients[1], outbound)?, "/").await?.0 == 403, "outbound {outbound} is open");
    }
    ensure!(west_pool.call("/").await.is_err(), "db is open");
    echo(&mut connection, "still open").await?;
    ensure!(east_pool.call("/").await?.0 == 200);
    for mut calls in load {
        calls.more(10, SOON).await?;
        let failed = Vec::from_iter(calls.finish().into_iter().filter(|call| call.answer.is_err()));
        ensure!(failed.is_empty(), "{failed:?}");
    }

    check_conditions_at_egress(kumactl, port(&zones.clients[0], TwoZones::BANK)?).await?;
    kumactl.ok(&APPLY, &policies.replace("/workload/client", "/workload/orders")).await?;
    ensure!(echo(&mut connection, "denied").await.is_err(), "the connection outlasts its permission");
    kumactl.ok(&APPLY, &policies).await?;

    // The backend in west had no calls, but must accept them after a failover.
    zones.backends[0].process().stop().await?;
    zones.clients[0].call_until(SOON, |status, body| status == 200 && body.contains("west")).await?;

    // Only the store can remember the callers of `db` now.
    db.process().kill().await?;
    check_restart(kumactl, &mut zones.west.control_plane).await
}

async fn check_restart(kumactl: &Kumactl, west: &mut ControlPlaneProcess) -> Result<()> {
    west.process().stop().await?;
    let (code, out, error) = kumactl.run(&GENERATE, "").await?;
    ensure!(code == Some(1) && out.is_empty() && error.contains("zone west are missing"), "{out}{error}");
    west.start_again().await?;
    let generate = async || Ok(kumactl.run(&["generate", "permissions", "--allow-incomplete"], "").await?.1);
    let policies =
        until("the stored callers", generate, |it| it.contains(&format!("{EAST_CLIENT} last called db@west"))).await?;
    ensure!(!policies.contains("west.mesh.local"), "a denied caller was recorded: {policies}");
    Ok(())
}

async fn delete_allow_all(kumactl: &Kumactl, global: &ControlPlaneProcess) -> Result<()> {
    let (code, _, warnings) = kumactl.run(&["delete", "meshtrafficpermission", "allow-all"], "").await?;
    ensure!(code == Some(0) && !warnings.contains("were seen") && warnings.contains("older"), "{warnings}");
    let revision = global.get("/history").await?["items"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|it| it["zone"].is_null())
        .context("no history")?["revision"]
        .to_string();
    kumactl.ok(&["wait", "--revision", &revision], "").await?;
    Ok(())
}

async fn check_conditions_at_egress(kumactl: &Kumactl, bank_port: u16) -> Result<()> {
    let target = json!({"kind": "Dataplane", "labels": {LISTENER_ZONE_EGRESS: ENABLED}});
    let deny = json!([{"method": "GET", "path": {"type": "Prefix", "value": "/admin"}}]);
    let spec = json!({"targetRef": target, "rules": [{"default": {"deny": deny}}]});
    kumactl.ok(&APPLY, &resource("MeshTrafficPermission", "no-admin", spec).to_string()).await?;
    for (path, status) in [("/admin/a", 403), ("/Admin", 403), ("/accounts", 200)] {
        ensure!(call(bank_port, path).await?.0 == status, "{path}");
    }
    Ok(())
}

/// `kumactl` asks another replica than that of the server: while that one runs, and when only the store knows the caller.
pub(crate) async fn check_shared_callers(
    kumactl: &Kumactl,
    server: &mut Proxy,
    replica: &mut ControlPlaneProcess,
    expected: &str,
) -> Result<()> {
    let generate = async || Ok(kumactl.run(&["generate", "permissions", "--allow-incomplete"], "").await?.1);
    until("the caller at another replica", generate, |it| it.contains(expected)).await?;
    server.process().kill().await?;
    replica.process().stop().await?;
    until("the stored caller", generate, |it| it.contains(expected)).await.map(drop)
}
