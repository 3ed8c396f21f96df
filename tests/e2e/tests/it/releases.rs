//! Every version opens the data directories and backups of all releases before it.
//!
//! `releases/<version>.tar.gz` has the work directory of a killed control plane (a snapshot and a log after it), a backup, and
//! what the API answered. Its keys protect nothing. **Never change an archive**: if a test fails, add a migration.
//! Its CAs expire ten years after it was recorded.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use model::defaults::mesh_policies;
use sandbox::manual::code_blocks;
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, JoinRole, Process, Proxy, RunningWorkload, Sandbox, free_port,
};
use serde_json::{Map, Value, json};
use tokio::process::Command;

use crate::kumactl::Kumactl;
use crate::world::{SOON, allow_all, identity};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const WORK_DIR: &str = "kuma-cp";
/// What a control plane generates once, and proxies and users depend on.
const GENERATED: [&str; 4] = [
    "/meshes/default/meshtrusts/identity",
    "/meshes/default/secrets/dataplane-token-signing-key-default-1",
    "/global-secrets/zone-token-signing-key-1",
    "/global-secrets/envoy-admin-ca",
];

#[tokio::test]
async fn the_data_directory_and_the_backup_of_each_release_open() -> Result<()> {
    let releases = Path::new(PACKAGE).join("releases");
    let current = releases.join(concat!(env!("CARGO_PKG_VERSION"), ".tar.gz"));
    if !current.exists() && env!("CARGO_PKG_VERSION_PRE").is_empty() {
        ensure!(
            std::env::var_os("UPDATE_EXPECT").is_some(),
            "record this version: UPDATE_EXPECT=1 ./test.sh releases::"
        );
        record(&current).await?;
    }
    for archive in files(&releases)? {
        open(&archive).await.with_context(|| archive.display().to_string())?;
    }
    Ok(())
}

async fn open(archive: &Path) -> Result<()> {
    let sandbox = Sandbox::new().await?;
    tar(&sandbox, "-xzf", archive, &["--no-same-owner"]).await?;
    let expected: Value = serde_json::from_slice(&std::fs::read(sandbox.dir().join("expected.json"))?)?;

    let mut upgraded = ControlPlaneProcess::start(&sandbox, WORK_DIR, ControlPlaneSettings::default()).await?;
    check(&upgraded, &expected).await.context("after the upgrade")?;
    ensure!(accepts_user(&upgraded, &expected).await?, "the user token is no longer valid");
    call_with_mtls(&sandbox, &upgraded, "new").await?;
    upgraded.process().kill().await?;
    upgraded.start_again().await?;
    check(&upgraded, &expected).await.context("after new writes and a restart")?;
    ensure!(accepts_user(&upgraded, &expected).await?, "the user token is no longer valid after a restart");

    let data = sandbox.dir().join("restored/data");
    std::fs::create_dir_all(&data)?;
    std::fs::copy(upgraded.work_dir().join("data/cluster.keys"), data.join("cluster.keys"))?;
    let (restored, _) = restore(&sandbox, "restored").await?;
    check(&restored, &expected).await.context("after a restore")?;
    ensure!(!accepts_user(&restored, &expected).await?, "the user token has survived a restore");

    let (keyless, _) = restore(&sandbox, "keyless").await?;
    call_with_mtls(&sandbox, &keyless, "rejoined").await.map(drop).context("after a restore without the key")
}

#[tokio::test]
async fn a_restore_ends_user_and_join_tokens_and_without_the_key_loses_only_secrets() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let original = ControlPlaneProcess::start(&sandbox, WORK_DIR, ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &original).await?;
    let secret = json!({"type": "Secret", "mesh": "default", "name": "bank", "data": "aHVzaA=="});
    for resource in [identity("7h"), allow_all(), secret] {
        original.apply(&resource).await?;
    }
    let _proxies = call_with_mtls(&sandbox, &original, "old").await?;
    kumactl.run(&["generate", "join-token", "--workload=unused", "--address=127.0.0.1"], "").await?;
    kumactl.ok(&["backup", "create", &sandbox.dir().join("backup.bin").to_string_lossy()], "").await?;
    let lists = async |control_plane: &ControlPlaneProcess, path: &str, name: &str| {
        anyhow::Ok(control_plane.get(path).await?.to_string().contains(name))
    };
    ensure!(lists(&original, "/tokens/join", "unused").await?);

    let data = sandbox.dir().join("restored/data");
    std::fs::create_dir_all(&data)?;
    std::fs::copy(original.work_dir().join("data/cluster.keys"), data.join("cluster.keys"))?;
    let (restored, output) = restore(&sandbox, "restored").await?;
    ensure!(output.contains("Machines and zones keep their tokens"), output);
    ensure!(!lists(&restored, "/tokens/join", "unused").await?);
    ensure!(lists(&restored, "/members", "old-client").await?);
    let admin_token = "/global-secrets/admin-user-token";
    ensure!(restored.get(admin_token).await?["data"] != original.get(admin_token).await?["data"]);

    let (keyless, output) = restore(&sandbox, "keyless").await?;
    ensure!(output.contains("bank") && output.contains("no Secret was restored"), output);
    let path = "/meshes/default/meshidentities/identity";
    ensure!(keyless.get(path).await?["spec"] == original.get(path).await?["spec"]);
    ensure!(!lists(&keyless, "/members", "old-client").await?);
    call_with_mtls(&sandbox, &keyless, "old-again").await.map(drop)
}

/// Restores `backup.bin` and starts the control plane `name` with it. Also returns the output of the restore.
async fn restore(sandbox: &Sandbox, name: &str) -> Result<(ControlPlaneProcess, String)> {
    let work_dir = sandbox.dir().join(name);
    let variables = [("KUMA_STORE_RAFT_DATA_DIR", work_dir.join("data")), ("KUMA_GENERAL_WORK_DIR", work_dir)];
    let variables = variables.map(|(name, path)| (name, path.display().to_string()));
    let arguments = ["restore".into(), sandbox.dir().join("backup.bin")];
    let log = sandbox.dir().join(format!("restore-{name}.log"));
    let mut restore = Process::start("restore", &sandbox.bin("kuma-cp"), &arguments, &variables, log)?;
    ensure!(restore.ended(SOON).await?.success(), restore.log());
    Ok((ControlPlaneProcess::start(sandbox, name, ControlPlaneSettings::default()).await?, restore.log()))
}

async fn check(control_plane: &ControlPlaneProcess, expected: &Value) -> Result<()> {
    for (path, recorded) in expected["resources"].as_object().context("no resources")? {
        if let Some(current) = find_default_spec(recorded)? {
            control_plane.until(path, SOON, |found| found["spec"] == current).await.context("it was not upgraded")?;
            continue;
        }
        let found = control_plane.get(path).await?;
        let recorded = without_fetch_errors(recorded);
        ensure!(includes(&found, &recorded), "{path} was {recorded:#}, and is {found:#}");
    }
    ensure!(control_plane.get("/meshes/deleted").await.is_err(), "a deleted mesh is back");
    let ca = reqwest::Certificate::from_pem_bundle(expected["ca"].as_str().context("no CA")?.as_bytes())?;
    let http = sandbox::http_client().tls_certs_only(ca).build()?;
    http.get(control_plane.dp_server()).send().await.context("proxies no longer trust its certificate")?;
    Ok(())
}

async fn accepts_user(control_plane: &ControlPlaneProcess, expected: &Value) -> Result<bool> {
    let request = sandbox::http_client().build()?.get(format!("{}/who-am-i", control_plane.api()));
    // A request from localhost would be that of the administrator, whatever its token.
    let request = request.header("x-forwarded-for", "192.0.2.1");
    let response = request.bearer_auth(expected["token"].as_str().context("no token")?).send().await?;
    if response.status() == reqwest::StatusCode::UNAUTHORIZED {
        return Ok(false);
    }
    let user: Value = response.json().await?;
    ensure!(user["name"] == "ada", "{user}");
    Ok(true)
}

/// The current spec of a default policy. No release has recorded an edited one.
fn find_default_spec(recorded: &Value) -> Result<Option<Value>> {
    let mut policies = mesh_policies(recorded["mesh"].as_str().unwrap_or_default(), &[]).into_iter();
    let policy = policies.find(|(_, name, _)| recorded["name"] == *name);
    Ok(policy.map(|(.., spec)| serde_json::from_str(spec.json())).transpose()?)
}

/// The control plane tries to fetch the keys of each issuer again, and the text of that error depends on the machine's resolver.
fn without_fetch_errors(recorded: &Value) -> Value {
    let mut resource = recorded.clone();
    let key_sets = resource.pointer_mut("/status/keySets").and_then(Value::as_array_mut);
    for key_set in key_sets.into_iter().flatten().filter_map(Value::as_object_mut) {
        key_set.remove("error");
    }
    resource
}

/// Later versions may add fields.
fn includes(found: &Value, recorded: &Value) -> bool {
    match (found, recorded) {
        (Value::Object(_), Value::Object(fields)) => fields.iter().all(|(name, value)| includes(&found[name], value)),
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| includes(new, old))
        }
        _ => found == recorded,
    }
}

/// Joins a server and a client, which need the stored CA and permission.
async fn call_with_mtls(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, workload: &str) -> Result<[Proxy; 2]> {
    let application = RunningWorkload::start(workload).await?;
    let port = free_port()?;
    let role = JoinRole::Service { workload, address: "127.0.0.1", port, service_port: application.port() };
    let server = Proxy::join(sandbox, control_plane, workload, role).await?;
    let name = format!("{workload}-client");
    let outbounds = [format!("{workload}:{port}")];
    let client = Proxy::join(sandbox, control_plane, &name, JoinRole::Client(&outbounds)).await?;
    client.call_until(SOON, |_, body| body.ends_with("/workload/client")).await?;
    Ok([server, client])
}

async fn record(archive: &Path) -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let variables = vec![
        ("KUMA_STORE_RAFT_SNAPSHOT_AFTER_ENTRIES", "40".to_owned()),
        // The recorded token must stay valid for as long as the archive is used.
        ("KUMA_API_SERVER_AUTHN_TOKENS_MAX_VALIDITY", "0s".to_owned()),
    ];
    let mut control_plane = ControlPlaneProcess::start(&sandbox, WORK_DIR, ControlPlaneSettings { variables }).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let [examples, deleted] = ["examples", "deleted"].map(|name| json!({"type": "Mesh", "name": name}));
    for resource in [identity("24h"), allow_all(), examples, deleted] {
        control_plane.apply(&resource).await?;
    }
    let _proxies = call_with_mtls(&sandbox, &control_plane, "old").await?;
    for page in files(&Path::new(PACKAGE).join("../../docs/tasks"))? {
        let blocks = code_blocks(&std::fs::read_to_string(page)?, "yaml");
        for block in blocks.iter().filter(|block| block.contains("\nmesh: default\n")) {
            let example = block.replace("mesh: default", "mesh: examples");
            let (code, _, errors) = kumactl.run(&["apply", "-f", "-"], &example).await?;
            ensure!(code == Some(0), errors);
        }
    }
    control_plane.delete("/meshes/deleted").await?;

    let user = json!({"name": "ada", "groups": ["team"], "validFor": "876000h"});
    let expected = json!({
        "resources": lasting_resources(&control_plane).await?,
        "token": control_plane.token("user", &user).await?,
        "ca": std::fs::read_to_string(control_plane.ca_file())?,
    });
    std::fs::write(sandbox.dir().join("expected.json"), format!("{expected:#}"))?;
    kumactl.ok(&["backup", "create", &sandbox.dir().join("backup.bin").to_string_lossy()], "").await?;
    control_plane.process().kill().await?;
    ensure!(!files(&control_plane.work_dir().join("data/snapshots"))?.is_empty(), "no snapshot was written");
    tar(&sandbox, "-czf", archive, &[WORK_DIR, "backup.bin", "expected.json"]).await
}

/// The resources that do not expire, by path.
async fn lasting_resources(control_plane: &ControlPlaneProcess) -> Result<Map<String, Value>> {
    let mut paths = GENERATED.map(str::to_owned).to_vec();
    for kind in model::registry::KINDS.iter().filter(|kind| kind.is_policy || kind.is_destination) {
        let list = format!("/meshes/examples/{}", kind.path);
        let found = control_plane.get(&list).await?;
        let names = found["items"].as_array().into_iter().flatten().filter_map(|item| item["name"].as_str());
        paths.extend(names.map(|name| format!("{list}/{name}")));
    }
    let mut resources = Map::new();
    for path in paths {
        let mut resource = control_plane.get(&path).await?;
        resource.as_object_mut().context("no resource")?.remove("modificationTime");
        resources.insert(path, resource);
    }
    Ok(resources)
}

fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    Ok(std::fs::read_dir(directory)?.flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect())
}

async fn tar(sandbox: &Sandbox, action: &str, archive: &Path, arguments: &[&str]) -> Result<()> {
    let status =
        Command::new("tar").current_dir(sandbox.dir()).arg(action).arg(archive).args(arguments).status().await?;
    ensure!(status.success(), "tar {action} {} failed", archive.display());
    Ok(())
}
