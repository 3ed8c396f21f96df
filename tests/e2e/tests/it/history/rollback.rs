//! A change breaks traffic, the history names it, and a rollback repairs it: on Raft, in two zones, and on PostgreSQL.

use anyhow::{Result, ensure};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Postgres, Sandbox, TwoZones, global_settings};
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::{SOON, World, allow, allow_all};

const ROLLBACK: &str = "rollback meshtrafficpermission allow";
const PERMISSION: &str = "/meshes/default/meshtrafficpermissions/allow";

/// Runs a command line, and checks its exit code and a part of its output.
pub(super) async fn run(kumactl: &Kumactl, line: &str, code: i32, text: &str) -> Result<()> {
    expect(kumactl, &Vec::from_iter(line.split(' ')), &Value::Null, code, text).await
}

fn typo() -> Value {
    allow("Exact", "spiffe://typo/client")
}

#[tokio::test]
async fn a_rollback_repairs_traffic_also_after_a_crash() -> Result<()> {
    let mut world = World::start("24h").await?;
    let kumactl = &Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    let created = world.control_plane.write(&allow_all()).await?;
    run(kumactl, ROLLBACK, 1, &format!("to delete it, add --before {created}")).await?;
    let broken = world.control_plane.write(&typo()).await?;
    let repeated = world.control_plane.write(&typo()).await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;

    run(kumactl, "history --mesh defualt", 0, r#"did you mean "default""#).await?;
    run(kumactl, "history", 0, "updated spec.rules[0].default.allow[0].spiffeID.type and more").await?;
    run(kumactl, &format!("history --revision {broken}"), 0, "by mesh-system:admin from 127.0.0.1").await?;
    run(kumactl, &format!("history --revision {repeated}"), 1, "is not in the history").await?;
    run(kumactl, &format!("rollback meshtimeout allow --to {created}"), 1, "changed MeshTrafficPermission").await?;
    run(kumactl, &format!("{ROLLBACK} --dry-run"), 0, "may now call backend").await?;
    ensure!(world.control_plane.get(PERMISSION).await?["spec"] == typo()["spec"]);
    run(kumactl, &format!("{ROLLBACK} --wait"), 0, "has reached").await?;
    world.client.call_until(SOON, |status, _| status == 200).await?;

    run(kumactl, &format!("{ROLLBACK} --before {created} --wait"), 0, "would be deleted").await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;
    let history = world.control_plane.get("/history").await?;
    ensure!(history["total"] == 5, "the identity and four writes of the permission: {history}");
    world.control_plane.process().kill().await?;
    world.control_plane.start_again().await?;
    assert_eq!(world.control_plane.get("/history").await?, history);
    run(kumactl, &format!("{ROLLBACK} --to {created} -o json"), 0, "\"written\": true").await?;
    world.client.call_until(SOON, |status, _| status == 200).await.map(drop)
}

#[tokio::test]
async fn the_history_is_bounded_and_states_cascades_and_restores() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = &Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let version = |number: u32| allow("Exact", &format!("spiffe://td/{number}"));
    for number in 0..55 {
        control_plane.apply(&version(number)).await?;
    }
    let oldest =
        &control_plane.until("/history?offset=49", SOON, |page| page["total"] == 50).await?["items"][0]["revision"];
    let outdated = control_plane.get(&format!("/history/{oldest}")).await?["restore"]["write"].take();
    run(kumactl, &format!("{ROLLBACK} --before {oldest}"), 0, "from spiffe://td/54 to spiffe://td/4\n").await?;
    let late = sandbox::http_client().build()?.put(control_plane.api() + PERMISSION);
    let late = late.header("If-Match", outdated["ifMatch"].to_string()).json(&outdated["document"]);
    assert_eq!(late.send().await?.status(), 412);

    let backup = sandbox.dir().join("backup").display().to_string();
    run(kumactl, &format!("backup create {backup}"), 0, "").await?;
    control_plane.delete("/meshes/default?cascade=true").await?;
    run(
        kumactl,
        &format!("{ROLLBACK} --to {}", control_plane.get("/history").await?["items"][1]["revision"]),
        1,
        "does not exist",
    )
    .await?;
    run(kumactl, &format!("backup restore {backup}"), 0, "").await?;
    let items = &control_plane.get("/history?mesh=default").await?["items"];
    assert_eq!(items[0]["via"], "/raft/restore");
    run(kumactl, &format!("history --revision {}", items[1]["revision"]), 0, "deleted 1 of type MeshTrafficPermission")
        .await
}

#[tokio::test]
async fn a_mesh_takes_its_policies_along_only_on_request_and_a_rollback_restores_them() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = &Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let created = control_plane.write(&json!({"type": "Mesh", "name": "shop"})).await?;
    let mut permission = allow_all();
    permission["mesh"] = "shop".into();
    control_plane.apply(&permission).await?;
    control_plane.apply(&json!({"type": "Secret", "mesh": "shop", "name": "bank", "data": "YQ=="})).await?;
    let undo_creation = format!("rollback mesh shop --before {created}");
    for line in ["delete mesh shop", "delete mesh shop --wait", &undo_creation] {
        run(kumactl, line, 1, "1 MeshTrafficPermission, 1 Secret. Delete them first").await?;
    }
    run(kumactl, "delete mesh shop --cascade --dry-run", 0, "Secret shop/bank would be deleted with it").await?;
    run(kumactl, "delete mesh shop --cascade", 0, "deleted Mesh").await?;

    run(kumactl, "rollback mesh shop", 0, "this does not restore Secrets (1)").await?;
    ensure!(control_plane.get("/meshes/shop/meshtrafficpermissions/allow").await?["spec"] == permission["spec"]);
    run(kumactl, &format!("{undo_creation} --cascade"), 0, "is rolled back").await?;
    ensure!(control_plane.get("/meshes/shop").await.is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_global_control_plane_lists_the_writes_of_zones_and_names_a_silent_one() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, &global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, &global).await?;
    global.apply(&allow("Exact", "spiffe://default.east.mesh.local/workload/client")).await?;
    zones.clients[0].call_until(SOON, |status, _| status == 200).await?;
    global.apply(&typo()).await?;
    zones.clients[0].call_until(SOON, |status, _| status == 403).await?;

    let mut local = resource("MeshTimeout", "local", json!({"rules": [{"default": {"idleTimeout": "7s"}}]}));
    local["labels"] = json!({"kuma.io/origin": "zone"});
    let revision = zones.west.control_plane.write(&local).await?;
    let items = &global.get("/history?size=2").await?["items"];
    assert_eq!([&items[0]["zone"], &items[0]["name"], &items[1]["name"]], ["west", "local", "allow"]);
    run(kumactl, &format!("history --zone west --revision {revision}"), 0, "idleTimeout: 7s").await?;
    let copies = global.until("/meshes/default/meshtimeouts?name=local", SOON, |list| list["total"] == 1).await?;
    run(kumactl, &format!("history meshtimeout {}", copies["items"][0]["name"].as_str().unwrap()), 0, "west").await?;
    let in_zone = zones.west.control_plane.get("/history?type=MeshTrafficPermission").await?;
    ensure!(in_zone["total"] == 0 && in_zone["notes"].to_string().contains("global control plane"), "{in_zone}");

    run(kumactl, &format!("{ROLLBACK} --wait"), 0, "has reached").await?;
    zones.clients[0].call_until(SOON, |status, _| status == 200).await?;
    zones.west.control_plane.process().stop().await?;
    run(kumactl, "history", 1, "the history is partial; these did not answer:\n  zone west").await?;
    run(kumactl, ROLLBACK, 0, "does not cover:\n  zone west").await
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_on_postgres_share_a_history_that_survives_other_programs() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::for_control_planes()?;
    let database = Postgres::start().await?;
    let (one, other) = crate::postgres::two_replicas(&sandbox, &database, "zone").await?;
    let created = one.write(&allow_all()).await?;
    one.apply(&typo()).await?;
    let history = one.get("/history").await?;
    assert_eq!(other.get("/history").await?, history);

    let foreign = "UPDATE store_head SET lease_expires = NULL; DELETE FROM resources WHERE name = 'allow'";
    database.sql(foreign).await?;
    other.until("/meshes/default/meshtrafficpermissions", SOON, |list| list["total"] == 0).await?;
    assert_eq!(other.get("/history").await?, history);
    let kumactl = &Kumactl::for_control_plane(&sandbox, &other).await?;
    run(kumactl, ROLLBACK, 1, "has changed since its last recorded change").await?;
    run(kumactl, &format!("{ROLLBACK} --to {created}"), 0, "would be created").await?;
    one.until(PERMISSION, SOON, |stored| stored["spec"] == allow_all()["spec"]).await?;
    database.crash().await?;
    run(kumactl, "history", 0, "cannot confirm that it has the newest writes").await
}
