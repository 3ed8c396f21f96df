//! kumactl against a running control plane.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// The command line with its own configuration.
pub(crate) struct Kumactl {
    pub(crate) binary: PathBuf,
    pub(crate) config: PathBuf,
}

impl Kumactl {
    /// One that speaks to a control plane.
    pub(crate) async fn for_control_plane(sandbox: &Sandbox, control_plane: &ControlPlaneProcess) -> Result<Self> {
        let kumactl = Self { binary: sandbox.bin("kumactl"), config: sandbox.dir().join("kumactl-config") };
        let api = control_plane.api();
        kumactl.ok(&["config", "control-planes", "add", "--name=test", "--address", &api], "").await?;
        Ok(kumactl)
    }

    /// Runs a command with an input: exit code, standard output, standard error.
    pub(crate) async fn run(&self, arguments: &[&str], input: &str) -> Result<(Option<i32>, String, String)> {
        let mut child = Command::new(&self.binary)
            .arg("--config-file")
            .arg(&self.config)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut stdin = child.stdin.take().context("no input")?;
        stdin.write_all(input.as_bytes()).await?;
        drop(stdin);
        let output = child.wait_with_output().await?;
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Ok((output.status.code(), text(&output.stdout), text(&output.stderr)))
    }

    /// Runs a command that must go well.
    pub(crate) async fn ok(&self, arguments: &[&str], input: &str) -> Result<String> {
        let (code, out, err) = self.run(arguments, input).await?;
        let is_from_preview =
            |line: &str| ["Warning: this ", "Not checked", "and ", "  "].iter().any(|it| line.starts_with(it));
        anyhow::ensure!(code == Some(0) && err.lines().all(is_from_preview), "{arguments:?}: {out}{err}");
        Ok(out)
    }
}

#[tokio::test]
async fn resources_are_applied_shown_and_deleted() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl { binary: sandbox.bin("kumactl"), config: sandbox.dir().join("kumactl-config") };

    let api = control_plane.api();
    let added = kumactl.ok(&["config", "control-planes", "add", "--name=test", "--address", &api], "").await?;
    assert_eq!(added, "added Control Plane \"test\"\nswitched active Control Plane to \"test\"\n");

    let documents = "type: Mesh\nname: {{ mesh }}\n---\ntype: MeshTimeout\nmesh: {{ mesh }}\nname: t\nspec:\n  to:\n  - \
                     targetRef: {kind: Mesh}\n    default: {connectionTimeout: 90s}\n";
    let applied = kumactl.ok(&["apply", "-f", "-", "-v", "mesh=shop"], documents).await?;
    assert_eq!(
        applied,
        "resource type=\"Mesh\" mesh=\"\" name=\"shop\" Created\nresource type=\"MeshTimeout\" mesh=\"shop\" \
         name=\"t\" Created\n"
    );
    let again = kumactl.ok(&["apply", "-f", "-", "-v", "mesh=shop"], documents).await?;
    assert_eq!(again.matches("Unchanged").count(), 2);

    let shown = kumactl.ok(&["get", "meshtimeout", "t", "-m", "shop", "-o", "yaml"], "").await?;
    assert!(shown.contains("connectionTimeout: 1m30s"), "{shown}");
    let list = kumactl.ok(&["get", "meshes"], "").await?;
    assert!(list.starts_with("NAME") && list.contains("\nshop"), "{list}");

    let token = kumactl.ok(&["generate", "dataplane-token", "--mesh=shop", "--name=a", "--valid-for=1h"], "").await?;
    assert_eq!(token.split('.').count(), 3);

    assert_eq!(kumactl.ok(&["delete", "meshtimeout", "t", "-m", "shop"], "").await?, "deleted MeshTimeout \"t\"\n");
    let (code, _, error) = kumactl.run(&["delete", "meshtimeout", "t", "-m", "shop"], "").await?;
    assert_eq!(code, Some(1));
    assert_eq!(error, "Error: there is no MeshTimeout with name \"t\"\n");
    let (_, _, error) = kumactl.run(&["delete", "meshrerty", "t"], "").await?;
    assert!(error.contains("did you mean \"meshretry\"?"), "{error}");

    let (code, _, error) = kumactl.run(&["apply", "-f", "-"], "type: Nothing\nname: x\n").await?;
    assert!(code == Some(1) && error.contains("some resources are invalid"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_write_without_a_precondition_survives_a_concurrent_one() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    control_plane.apply(&crate::world::allow_all()).await?;
    for round in 0..20 {
        let [one, other] = ["a", "b"].map(|name| crate::world::allow("Exact", &format!("spiffe://td/{name}{round}")));
        tokio::try_join!(control_plane.apply(&one), control_plane.apply(&other))?;
    }
    Ok(())
}

#[tokio::test]
async fn every_verb_accepts_every_name_and_suggests_misspelled_ones() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let resources = "{type: Dataplane, mesh: default, name: web-1, labels: {kuma.io/workload: web}, networking: \
        {address: 192.0.2.1, inbound: [{port: 80}]}}\n---\n{type: MeshService, mesh: default, name: db, spec: {ports: [{port: 80}]}}\n\
        ---\n{type: MeshTLS, mesh: default, name: strict, spec: {rules: [{default: {mode: Strict}}]}}";
    assert_eq!(kumactl.run(&["apply", "-f", "-"], resources).await?.0, Some(0));
    for (verbs, types, name, code, text) in [
        ("get inspect", "proxy proxies Dataplane dataplanes dp", "", 0, "web-1   Offline"),
        ("get inspect", "service services meshservice meshservices", "", 0, " db "),
        ("get inspect history", "policy policies meshtls", "", 0, " strict"),
        ("inspect", "proxy dataplane", "web", 0, "kri_mtls_default_default__strict_"),
        ("explain", "proxy dataplanes", "web", 0, "Dataplane web-1"),
        ("history", "proxy", "wbe", 0, r#"did you mean "web-1"?"#),
        ("get delete wait rollback", "proxy", "wbe", 1, r#"did you mean "web-1"?"#),
        ("inspect explain", "proxy dataplane", "wbe", 1, r#"did you mean "web"?"#),
        ("get inspect delete", "policy", "stirct", 1, r#"did you mean "strict"?"#),
        ("delete", "services", "db", 0, r#"deleted MeshService "db""#),
    ] {
        for (verb, kind) in verbs.split(' ').flat_map(|verb| types.split(' ').map(move |kind| (verb, kind))) {
            let arguments: Vec<_> = [verb, kind, name].into_iter().filter(|word| !word.is_empty()).collect();
            let (exit, out, err) = kumactl.run(&arguments, "").await?;
            let shown = out + &err;
            anyhow::ensure!(exit == Some(code) && shown.contains(text), "{arguments:?}: {shown}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn get_and_inspect_show_the_same_states_and_take_the_same_filters() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let resources = "{type: Dataplane, mesh: default, name: web-1, labels: {kuma.io/workload: web}, networking: \
        {address: 192.0.2.1, inbound: [{port: 80}]}}\n---\n{type: MeshService, mesh: default, name: db, spec: \
        {selector: {dataplaneRef: {name: web-1}}, ports: [{port: 80}]}}\n\
        ---\n{type: MeshTLS, mesh: default, name: strict, spec: {rules: [{default: {mode: Strict}}]}}";
    assert_eq!(kumactl.run(&["apply", "-f", "-"], resources).await?.0, Some(0));
    control_plane.until("/zones/default", crate::world::SOON, |_| true).await?;
    let no_mesh = r#"there is no Mesh with name "defualt" (did you mean "default"?)"#;
    for (verbs, line, code, text) in [
        ("get inspect", "zones", 0, "default   Online"),
        ("get inspect", "zone default", 0, "default   Online"),
        ("get inspect", "proxies --status offline --zone default --service db", 0, "web-1"),
        ("get inspect", "proxies --status ofline", 1, r#"did you mean "Offline"?"#),
        ("get inspect", "services --status down", 1, "use one of Unavailable, "),
        ("get inspect", "meshtls --status NOTAPPLIED", 0, "strict"),
        ("get inspect", "proxies --zone defualt", 1, r#"did you mean "default"?"#),
        ("get inspect", "services --zone defualt", 1, r#"did you mean "default"?"#),
        ("get inspect", "services -m defualt", 1, no_mesh),
        ("get inspect delete", "meshtls strict -m defualt", 1, no_mesh),
        ("get", "proxies --status offline -o json", 1, "kumactl inspect proxies"),
        ("get inspect", "policy strict", 0, "notApplied"),
        ("inspect", "policy strict", 0, "create a MeshIdentity"),
        ("inspect", "service db", 0, "web-1      Offline"),
        ("history", "meshtls stirct", 0, "did you mean"),
        ("status", "", 0, "See `kumactl check`"),
    ] {
        for verb in verbs.split(' ') {
            let arguments: Vec<_> = [verb].into_iter().chain(line.split_whitespace()).collect();
            let (exit, out, err) = kumactl.run(&arguments, "").await?;
            let shown = out + &err;
            anyhow::ensure!(exit == Some(code) && shown.matches(text).count() == 1, "{arguments:?}: {shown}");
        }
    }
    Ok(())
}
