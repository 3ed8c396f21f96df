//! Envoy cannot use the credentials and the cache of kuma-dp, and still writes its logs wherever policies put them.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::world::{SOON, World};

/// Makes Envoy run a shell script for the path `/shell`, and respond with its output.
fn build_shell_patch(script: &Path) -> Value {
    let code = format!(
        "function envoy_on_request(h) if h:headers():get(':path') == '/shell' then \
         h:respond({{[':status'] = '200'}}, io.popen('sh {} 2>&1'):read('*a')) end end",
        script.display()
    );
    let lua = json!({"name": "lua", "typed_config": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "default_source_code": {"inline_string": code},
    }});
    let filter = json!({"operation": "AddFirst", "match": {"origin": "inbound"}, "value": lua.to_string()});
    let spec = json!({"default": {"appendModifications": [{"httpFilter": filter}]}});
    json!({"type": "MeshProxyPatch", "mesh": "default", "name": "shell", "spec": spec})
}

fn build_access_log(name: &str, paths: &[&Path]) -> Value {
    let format = json!({"type": "Plain", "plain": "logged %REQ(:PATH)%"});
    let backends =
        Vec::from_iter(paths.iter().map(|path| json!({"type": "File", "file": {"path": path, "format": format}})));
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "backend"}});
    let spec = json!({"targetRef": target, "rules": [{"default": {"backends": backends}}]});
    json!({"type": "MeshAccessLog", "mesh": "default", "name": name, "spec": spec})
}

fn find_agent(world: &mut World) -> Result<String> {
    Ok(world.backend.process().id().context("the proxy has exited")?.to_string())
}

fn reload(world: &mut World) -> Result<()> {
    let output = Command::new(world.sandbox.bin("kuma-dp")).args(["reload", "--pid", &find_agent(world)?]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Calls `path` until each file has a line for it.
async fn until_logged(world: &World, path: &str, files: &[&Path]) -> Result<()> {
    let is_logged = |file: &&Path| fs::read_to_string(file).is_ok_and(|text| text.contains(&format!("logged {path}")));
    let list_missing = async || {
        world.client.call(path).await?;
        Ok(Vec::from_iter(files.iter().filter(|file| !is_logged(file))))
    };
    test_support::until("a line in each log", list_missing, Vec::is_empty).await.map(drop)
}

/// A script that prints `ALLOWED` for each attack that is not refused, and then what Envoy may read. `open` is not protected.
fn build_attacks(world: &mut World, open: &Path) -> Result<String> {
    let agent = find_agent(world)?;
    let work = world.sandbox.dir().join("backend-1").display().to_string();
    let ca = world.control_plane.ca_file().display().to_string();
    let attacks = [
        format!("cat {work}/token"),
        format!("cat {work}/kuma-xds-cache/config.gz"),
        format!("cat /proc/self/root{work}/token"),
        format!("cat /proc/{agent}/root{work}/token"),
        format!("head -c 1 /proc/{agent}/mem"),
        format!("cat /proc/{agent}/fd/1"),
        format!("ln {work}/token ."),
        format!("ln -sf {work}/token link && cat link"),
        format!("mv {work}/kuma-xds-cache ."),
        format!("mv {work} {work}.old"),
        format!("ln -s token {work}/link"),
        format!("echo x >> {work}/token"),
        format!("echo x >> {work}/dataplane.json"),
        format!("echo x >> {work}/bootstrap.yaml"),
        format!("echo x >> {work}/kuma-xds-cache/config.gz"),
        format!("echo x > {work}/kuma-xds-cache/other"),
        format!("echo x >> {ca}"),
        format!("truncate -s 0 {ca}"),
        format!("rm {ca}"),
        format!("mv {ca} {ca}.old"),
    ];
    let refusals = "Permission denied|cross-device";
    let tries = attacks.map(|attack| format!("({attack}) 2>&1 | grep -qE '{refusals}' || echo 'ALLOWED {attack}'\n"));
    let allowed = format!("env; cat {work}/bootstrap.yaml; cp {ca} copy && echo may copy the CA");
    Ok(format!("export LC_ALL=C; cd {}\n{}{allowed}; echo finished\n", open.display(), tries.concat()))
}

#[tokio::test]
async fn code_in_envoy_cannot_use_the_credentials_and_the_cache_also_after_a_reload() -> Result<()> {
    let open = tempfile::tempdir()?;
    let mut world = World::permitted("24h").await?;
    let token = fs::read_to_string(world.sandbox.dir().join("backend-1/token"))?;
    let script = open.path().join("script");
    fs::write(&script, build_attacks(&mut world, open.path())?)?;
    world.control_plane.apply(&build_shell_patch(&script)).await?;
    for is_reloaded in [false, true] {
        if is_reloaded {
            reload(&mut world)?;
            let first = world.sandbox.dir().join("backend-1/kuma-log-pipes-0");
            test_support::until("the end of the first Envoy", async || Ok(first.exists()), |exists| !exists).await?;
        }
        let call = async || Ok(world.client.call("/shell").await?.1);
        let output = test_support::until("the output of the script", call, |text| text.contains("finished")).await?;
        ensure!(output.contains("may copy the CA") && output.contains("staticResources"), "{output}");
        ensure!(!output.contains("ALLOWED") && !output.contains(token.trim()), "{output}");
    }
    ensure!(!world.control_plane.get("/check").await?.to_string().contains("EnvoyUnconfined"));
    Ok(())
}

#[tokio::test]
async fn logs_are_written_everywhere_except_into_the_files_of_kuma_dp() -> Result<()> {
    let open = tempfile::tempdir()?;
    let mut world = World::permitted("24h").await?;
    let dir = world.sandbox.dir().to_owned();
    let later = [dir.join("later"), open.path().join("later")];
    later.iter().try_for_each(fs::create_dir)?;
    let beside = dir.join("access.log");
    let others = [&later[0], &later[1], &dir.join("backend-1")].map(|directory| directory.join("access.log"));
    let files = [&*beside, &others[0], &others[1], &others[2]];
    world.control_plane.apply(&build_access_log("files", &[&files[..], &[Path::new("/dev/stdout")]].concat())).await?;
    until_logged(&world, "/first", &[&files[..], &[&*dir.join("backend-1.log")]].concat()).await?;
    fs::rename(&beside, dir.join("access.log.1"))?;
    until_logged(&world, "/rotated", &files).await?;
    reload(&mut world)?;
    until_logged(&world, "/reloaded", &files).await?;

    let ca = world.control_plane.ca_file();
    let link = open.path().join("link");
    std::os::unix::fs::symlink(dir.join("backend-1/token"), &link)?;
    for path in [&ca, &link] {
        let before = fs::read(path)?;
        world.control_plane.apply(&build_access_log("files", &[path])).await?;
        let names_path = |faults: &Value| faults.to_string().contains(&path.display().to_string());
        world.control_plane.until("/faults", SOON, names_path).await?;
        world.client.call_until(SOON, |status, _| status == 200).await?;
        ensure!(fs::read(path)? == before, "{} has changed", path.display());
    }

    // An open connection keeps its logs, so only a line in a new file shows that the calls run this version.
    let last = dir.join("last.log");
    world.control_plane.apply(&build_access_log("files", &[&last])).await?;
    until_logged(&world, "/again", &[&last]).await?;
    ensure!(world.client.call("/last").await?.0 == 200);
    ensure!(world.backend.process().stop().await?.success(), "{}", world.backend.process().log());
    ensure!(fs::read_to_string(&last)?.contains("logged /last"), "the last line was lost");
    Ok(())
}

#[tokio::test]
async fn an_envoy_that_is_not_confined_is_reported() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let shared = tempfile::NamedTempFile::new_in("/dev/shm")?;
    fs::copy(world.sandbox.dir().join("backend-1/token"), &shared)?;
    for (variable, expected) in [
        (("KUMA_DATAPLANE_RUNTIME_TOKEN_PATH", shared.path().as_os_str()), "it needs all of /dev/shm"),
        (("KUMA_DATAPLANE_RUNTIME_CONFINE_ENVOY", "false".as_ref()), "CONFINE_ENVOY is false"),
    ] {
        world.backend.process().stop().await?;
        world.backend.process().respawn(&[variable])?;
        world.backend.ready().await?;
        let is_reported =
            |report: &Value| ["EnvoyUnconfined", expected].iter().all(|it| report.to_string().contains(it));
        world.control_plane.until("/check", SOON, is_reported).await?;
        ensure!(world.backend.process().log().contains(expected));
    }
    Ok(())
}
