//! Replicas on PostgreSQL, with real proxies.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use sandbox::{
    Calls, ControlPlaneProcess, ControlPlaneSettings, JoinRole, Postgres, Proxy, ProxySettings, RunningWorkload,
    Sandbox, free_port,
};
use serde_json::Value;

use crate::kumactl::Kumactl;
use crate::least_privilege::check_shared_callers;
use crate::status::{WAIT, expect};
use crate::world::{SOON, allow_all, identity};

pub(crate) async fn two_replicas(
    sandbox: &Sandbox,
    database: &Postgres,
    mode: &str,
) -> Result<(ControlPlaneProcess, ControlPlaneProcess)> {
    let mut migrate = tokio::process::Command::new(sandbox.bin("kuma-cp"));
    ensure!(migrate.args(["migrate", "up"]).envs(database.variables()).status().await?.success());
    let mut settings = ControlPlaneSettings { variables: database.variables() };
    settings.variables.push(("KUMA_MODE", mode.to_owned()));
    let start = |name| ControlPlaneProcess::start(sandbox, name, settings.clone());
    tokio::try_join!(start("one"), start("other"))
}

#[tokio::test]
#[ignore = "long"]
async fn a_crash_of_the_database_fails_the_check_but_no_call() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::new().await?;
    let database = Postgres::start().await?;
    let (mut one, mut other) = two_replicas(&sandbox, &database, "zone").await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &one).await?;
    one.apply(&identity("24h")).await?;
    other.apply(&allow_all()).await?;
    let workload = RunningWorkload::start("backend").await?;
    let port = free_port()?;
    let role = JoinRole::Service { workload: "backend", address: "127.0.0.1", port, service_port: workload.port() };
    let mut backend = Proxy::join(&sandbox, &other, "backend-1", role).await?;
    let client = Proxy::join(&sandbox, &one, "client-1", JoinRole::Client(&[format!("backend:{port}")])).await?;
    client.call_until(SOON, |status, body| status == 200 && body.contains("spiffe://")).await?;
    expect(&kumactl, WAIT, &allow_all(), 0, "has reached").await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "connected proxies: 2").await?;
    expect(&kumactl, &["status"], &Value::Null, 0, "Can the control plane lose a machine?").await?;

    let mut calls = Calls::start(client.outbound_port(0).context("no outbound")?, Duration::from_millis(20))?;
    database.crash().await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "DatabaseUnavailable").await?;
    assert!(other.apply(&identity("12h")).await.unwrap_err().to_string().contains("503"));
    database.start_again().await?;
    one.until("/faults", SOON, |faults| faults["total"] == 0 && faults["unknown"].is_null()).await?;
    expect(&kumactl, &["rotate", "control-plane-ca"], &Value::Null, 0, "").await?;
    calls.more(10, SOON).await?;
    assert_eq!(calls.finish().into_iter().find_map(|call| call.answer.err()), None);

    // A permission that cannot be read might deny this client.
    for spec in ["{", r#"{"rules": [{"default": {"deny": 1}}]}"#] {
        let insert = "INSERT INTO resources VALUES ('deny', 'default', 'MeshTrafficPermission', 0";
        database.sql(&format!("UPDATE store_head SET lease_expires = NULL; {insert}, '{spec}')")).await?;
        client.call_until(SOON, |status, _| status != 200).await?;
        one.until("/faults", SOON, |faults| faults.to_string().contains("cannot read its row")).await?;
        one.delete("/meshes/default/meshtrafficpermissions/deny").await?;
        client.call_until(SOON, |status, _| status == 200).await?;
    }
    let shown = format!("{}{}", one.get("/config").await?, one.process().log());
    assert!(!shown.contains(Postgres::PASSWORD));
    check_shared_callers(&kumactl, &mut backend, &mut other, "/client last called backend").await
}

#[tokio::test]
async fn proxies_move_to_an_idle_replica_and_a_silent_one_is_named_in_a_warning() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::new().await?;
    let database = Postgres::start().await?;
    let (one, mut other) = two_replicas(&sandbox, &database, "zone").await?;
    let start = async |name| {
        let settings = ProxySettings { workload_port: None, ..ProxySettings::service("default", name, "client", 0) };
        Proxy::start(&sandbox, &one, &settings).await
    };
    let _proxies = tokio::try_join!(start("a"), start("b"), start("c"))?;
    let instance = other.get("/").await?["instanceId"].as_str().context("no instance ID")?.to_owned();
    let path = "/meshes/default/dataplanes/_overview";
    one.until(path, SOON, |overviews| overviews.to_string().contains(&instance)).await?;

    other.process().signal(Signal::SIGSTOP)?;
    let response = sandbox::http_client().build()?.get(format!("{}{path}", one.api())).send().await?;
    let warning = response.headers().get("warning").context("no warning")?.to_str()?;
    ensure!(warning.contains("did not answer"), "{warning}");
    ensure!(response.json::<Value>().await?["total"] == 3);
    other.process().kill().await.map(drop)
}

#[tokio::test]
async fn a_zone_follows_a_global_control_plane_whose_database_is_restored() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::new().await?;
    let database = Postgres::start().await?;
    let (one, other) = two_replicas(&sandbox, &database, "global").await?;
    // The token of one replica works at the other.
    let zone = ControlPlaneProcess::join(&sandbox, "east", &one, other.zone_port()).await?;
    database.run("pg_dump", &["--format=custom", "--file=dump"]).await?;
    one.apply(&allow_all()).await?;
    zone.until("/meshes/default/meshtrafficpermissions", SOON, |list| list["total"] == 1).await?;
    database.run("dropdb", &["--force", "kuma"]).await?;
    database.run("pg_restore", &["--create", "--dbname=postgres", "dump"]).await?;
    zone.until("/meshes/default/meshtrafficpermissions", SOON, |list| list["total"] == 0).await?;
    one.until("/faults", SOON, |faults| faults["unknown"].is_null() && faults.to_string().contains("WritesLost"))
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_migration_warns_of_a_misspelled_setting() -> Result<()> {
    let mut migrate = tokio::process::Command::new(Sandbox::for_control_planes()?.bin("kuma-cp"));
    let output = migrate.args(["migrate", "up"]).env("KUMA_STORE_POSTGRES_PROT", "5432").output().await?;
    ensure!(String::from_utf8(output.stderr)?.contains("KUMA_STORE_POSTGRES_PORT"));
    Ok(())
}
