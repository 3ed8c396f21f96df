//! `kumactl wait` and `kumactl check` succeed only if the configuration is in effect.

use anyhow::{Result, ensure};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::{Value, json};
use test_support::eventually;

use crate::kumactl::Kumactl;
use crate::world::{SOON, World, allow_all, identity};

pub(crate) const WAIT: &[&str] = &["wait", "-f", "-"];

pub(crate) fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"type": kind, "mesh": "default", "name": name, "spec": spec})
}

/// Runs a command, and checks its exit code and a part of its output.
pub(crate) async fn expect(kumactl: &Kumactl, command: &[&str], input: &Value, code: i32, text: &str) -> Result<()> {
    let input = if input.is_null() { String::new() } else { input.to_string() };
    let (found, out, err) = kumactl.run(command, &input).await?;
    ensure!(
        found == Some(code) && (out.contains(text) || err.contains(text)),
        "{command:?} {input}: {found:?} {out}{err}"
    );
    Ok(())
}

fn timeout(target: Value) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "7s"}}]);
    resource("MeshTimeout", "slow", json!({"targetRef": target, "to": to}))
}

fn service(name: &str) -> Value {
    resource("MeshService", name, json!({"ports": [{"port": 80, "targetPort": 80, "appProtocol": "http"}]}))
}

pub(crate) fn route(from: &str, to: &str, port: u16) -> Value {
    let backend = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": to}, "port": port});
    let rule =
        json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [backend]}});
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": from}});
    resource("MeshHTTPRoute", "route", json!({"to": [{"targetRef": target, "rules": [rule]}]}))
}

#[tokio::test]
async fn smoke_a_route_with_a_typo_shows_everywhere_until_it_is_fixed() -> Result<()> {
    let world = World::permitted("24h").await?;
    let control_plane = &world.control_plane;
    let port = world.backend.inbound_port();
    let kumactl = Kumactl::for_control_plane(&world.sandbox, control_plane).await?;
    let gauge_is = async |value: f64| {
        control_plane.metric("unapplied_resources", "UnresolvedReference").await.is_ok_and(|found| found == value)
    };
    assert_eq!(control_plane.get("/faults").await?, json!({"total": 0, "items": []}));

    let typo = route("backend", "bakend", port);
    control_plane.apply(&typo).await?;
    expect(&kumactl, WAIT, &typo, 2, "bakend").await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "UnresolvedReference: MeshHTTPRoute default/route").await?;
    for path in ["meshhttproutes/route", "dataplanes/client-1"] {
        let list = control_plane.get(&format!("/meshes/default/{path}/_faults")).await?;
        assert_eq!(list["items"][0]["reason"], "UnresolvedReference", "{path}");
    }
    eventually("the gauge counts it", async || gauge_is(1.0).await).await?;
    // Other changes are not held up by it.
    expect(&kumactl, WAIT, &allow_all(), 0, "has reached").await?;

    let fixed = route("backend", "backend", port);
    control_plane.apply(&fixed).await?;
    expect(&kumactl, WAIT, &fixed, 0, "has reached").await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "all resources are applied").await?;
    eventually("the gauge is zero again", async || gauge_is(0.0).await).await
}

#[tokio::test]
async fn a_file_is_awaited_as_a_whole_and_only_for_its_own_resources() -> Result<()> {
    let world = World::permitted("24h").await?;
    let control_plane = &world.control_plane;
    let kumactl = Kumactl::for_control_plane(&world.sandbox, control_plane).await?;
    let typo = route("backend", "bakend", world.backend.inbound_port());
    let slow = timeout(json!({"kind": "Mesh"}));
    let revision = control_plane.write(&slow).await?;
    control_plane.get("/propagation?wait=10s").await?;
    control_plane.apply(&typo).await?;
    let wait = async |documents: &[&Value]| {
        let (code, out, err) =
            kumactl.run(WAIT, &Vec::from_iter(documents.iter().map(ToString::to_string)).join("\n---\n")).await?;
        anyhow::Ok((code, out + &err))
    };
    let (code, text) = wait(&[&allow_all(), &slow]).await?;
    ensure!(code == Some(0) && text.starts_with(&format!("revision {revision} has reached all 2 proxies")), "{text}");
    let (code, text) = wait(&[&typo, &slow]).await?;
    ensure!(code == Some(2) && text.contains("bakend"), "{text}");
    let (code, text) = wait(&[&slow, &service("missing")]).await?;
    ensure!(code == Some(1) && text.contains("missing") && text.contains("does not exist"), "{text}");
    let empty = control_plane.post("/propagation", &json!({"resources": []})).await;
    ensure!(empty.is_err_and(|error| error.to_string().contains("name at least one resource")));
    Ok(())
}

#[tokio::test]
async fn wait_names_offline_proxies_and_fails_if_all_are() -> Result<()> {
    let world = World::permitted("24h").await?;
    let control_plane = &world.control_plane;
    let kumactl = Kumactl::for_control_plane(&world.sandbox, control_plane).await?;
    let dataplane = json!({"type": "Dataplane", "mesh": "default", "name": "down-1", "labels": {"kuma.io/workload": "down"},
        "networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}});
    control_plane.apply(&dataplane).await?;
    let of_workload = |name: &str| timeout(json!({"kind": "Dataplane", "labels": {"kuma.io/workload": name}}));
    control_plane.apply(&of_workload("typo")).await?;
    expect(&kumactl, WAIT, &of_workload("typo"), 0, "NoMatch").await?;
    // The second write changes nothing.
    for _ in 0..2 {
        control_plane.apply(&of_workload("down")).await?;
        let briefly = ["wait", "-f", "-", "--timeout=2s"];
        expect(&kumactl, &briefly, &of_workload("down"), 3, "are offline:\n  default/down-1").await?;
    }
    // Only the client has an outbound.
    let revision = control_plane.write(&timeout(json!({"kind": "Mesh"}))).await?;
    expect(&kumactl, &["wait", "--revision", &revision], &Value::Null, 0, "(1); these are offline:\n  default/down-1")
        .await?;
    // No connected proxy has an outbound for this service, although it is in their scopes.
    control_plane.apply(&service("unused")).await?;
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "unused"}});
    let to_unused =
        resource("MeshTimeout", "unused", json!({"to": [{"targetRef": target, "default": {"idleTimeout": "7s"}}]}));
    control_plane.apply(&to_unused).await?;
    expect(&kumactl, &["wait", "-f", "-", "--timeout=2s"], &to_unused, 3, "are offline:\n  default/down-1").await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "default/down-1").await
}

#[tokio::test]
async fn dead_proxies_are_reported_after_their_dataplanes_are_gone() -> Result<()> {
    let world = World::permitted("24h").await?;
    let control_plane = &world.control_plane;
    let kumactl = Kumactl::for_control_plane(&world.sandbox, control_plane).await?;
    control_plane.until("/meshes/default/meshservices/backend", SOON, |it| it["spec"]["state"] == "Available").await?;
    // A proxy that dies with unread responses resets its connection. Then it counts as offline, and its Dataplane stays.
    control_plane.get("/propagation?wait=10s").await?;
    drop(world.backend);
    let is_unavailable = |service: &Value| {
        let instances = service["status"]["dataplaneProxies"]["total"].as_u64().unwrap_or(0);
        service["spec"]["state"] == "Unavailable" && instances == 0
    };
    control_plane.until("/meshes/default/meshservices/backend", 2 * SOON, is_unavailable).await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "ServiceEmpty: MeshService default/backend").await?;

    control_plane.get("/propagation?wait=10s").await?;
    drop(world.client);
    control_plane.until("/meshes/default/dataplanes", 2 * SOON, |list| list["total"] == 0).await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "but no connected proxy").await?;
    expect(&kumactl, &["wait", "-f", "-", "--timeout=2s"], &allow_all(), 3, "but no connected proxy").await
}

#[tokio::test]
async fn wait_and_diff_name_the_one_policy_of_a_file_that_is_stored_with_another_spec() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let format_file = |count: usize, first_seconds: usize| {
        let documents = (0..count).map(|index| {
            let seconds = if index == 0 { first_seconds } else { 7 };
            let to = json!({"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": format!("{seconds}s")}});
            resource("MeshTimeout", &format!("slow-{index}"), json!({"to": [to]})).to_string()
        });
        Vec::from_iter(documents).join("\n---\n")
    };
    kumactl.ok(&["apply", "-f", "-"], &format_file(30, 7)).await?;
    // Few policies are read one by one, and many as a list.
    for count in [2, 30] {
        kumactl.ok(WAIT, &format_file(count, 7)).await?;
        let defined_twice = format!("{}\n---\n{}", format_file(1, 8), format_file(count, 7));
        for file in [format_file(count, 8), defined_twice] {
            let (code, _, told) = kumactl.run(WAIT, &file).await?;
            ensure!(code == Some(2) && told.contains("slow-0 is stored with another spec"), "{count}: {code:?} {told}");
        }
    }
    let (_, shown, _) = kumactl.run(&["diff", "-f", "-"], &format_file(30, 8)).await?;
    ensure!(shown.starts_with("29 resources are unchanged\nMeshTimeout default/slow-0 would be updated"), "{shown}");

    let directory = sandbox.dir().join("policies");
    std::fs::create_dir_all(directory.join("team"))?;
    std::fs::write(directory.join("team/slow.json"), format_file(1, 8))?;
    expect(&kumactl, &["wait", "-R", "-f", &directory.to_string_lossy()], &Value::Null, 2, "slow-0 is stored").await?;
    Ok(())
}

#[tokio::test]
async fn stored_resources_without_effect_are_errors() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let variables = vec![("KUMA_IPAM_MESH_SERVICE_CIDR", "241.0.0.0/31".to_owned())];
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "all resources are applied").await?;
    for name in ["a", "b"] {
        control_plane.apply(&service(name)).await?;
        expect(&kumactl, WAIT, &service(name), 0, "revision").await?;
    }
    let ca = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "absent"}});
    let external = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [{"address": "example.com", "port": 443}], "tls": {"enabled": true, "verification": {"caCert": ca}}});
    let collector = json!({"backendRef": {"kind": "MeshOpenTelemetryBackend", "labels": {"name": "absent"}}});
    let trace = json!({"default": {"backends": [{"type": "OpenTelemetry", "openTelemetry": collector}]}});
    let mut without_ca = identity("24h");
    without_ca["name"] = "own".into();
    without_ca["spec"]["provider"]["bundled"] = json!({"ca": {"certificate": ca, "privateKey": ca}});
    for (broken, path, reason) in [
        (allow_all(), "meshtrafficpermissions/allow", "NoIdentity"),
        (service("c"), "meshservices/c", "NoVirtualAddress"),
        (route("a", "b", 81), "meshhttproutes/route", "UnresolvedReference"),
        (resource("MeshExternalService", "api", external), "meshexternalservices/api", "MissingSecret"),
        (resource("MeshTrace", "trace", trace), "meshtraces/trace", "UnresolvedReference"),
        (without_ca, "meshidentities/own", "IdentityNotReady"),
    ] {
        let path = format!("/meshes/default/{path}");
        control_plane.apply(&broken).await?;
        expect(&kumactl, WAIT, &broken, 2, reason).await?;
        assert_eq!(control_plane.get(&format!("{path}/_faults")).await?["items"][0]["reason"], reason);
        control_plane.delete(&path).await?;
        control_plane.until("/faults", SOON, |list| list["total"] == 0).await?;
    }

    // A write also fails for what it breaks in other resources.
    control_plane.apply(&route("a", "b", 80)).await?;
    let mut moved = service("b");
    moved["spec"]["ports"][0]["port"] = 8080.into();
    control_plane.apply(&moved).await?;
    expect(&kumactl, WAIT, &moved, 2, "MeshHTTPRoute default/route").await
}

#[tokio::test]
async fn the_log_joins_request_commit_and_push_by_the_revision() -> Result<()> {
    let mut world = World::start("24h").await?;
    let levels = world.control_plane.metrics().replace("/metrics", "/logging");
    for component in ["store", "actors.dataplane"] {
        let level = json!({"component": component, "level": "debug"});
        sandbox::http_client().build()?.put(&levels).json(&level).send().await?.error_for_status()?;
    }
    let revision: u64 = world.control_plane.write(&allow_all()).await?.parse()?;
    world.client.call_until(SOON, |status, _| status == 200).await?;
    let log = world.control_plane.process().log();
    let lines: Vec<Value> =
        log.lines().filter_map(|line| serde_json::from_str(line.rsplit('\t').next()?).ok()).collect();
    ensure!(lines.iter().any(|it| it["commit"]["revision"] == revision && it["request"]["method"] == "PUT"), "{log}");
    // A push can include later revisions.
    ensure!(lines.iter().any(|it| it["push"]["revision"].as_u64() >= Some(revision)), "{log}");
    Ok(())
}
