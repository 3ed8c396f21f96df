//! After the steps of a demonstration: keeps requests flowing, and prints where to look at them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{ControlPlaneProcess, Sandbox};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// The time between two requests of one client.
const REQUEST_INTERVAL: Duration = Duration::from_millis(250);

/// The parts of a running mesh that the reader can use.
pub(crate) struct RunningMesh<'a> {
    /// By name. The first one knows the whole mesh.
    pub(crate) control_planes: Vec<(&'static str, &'a mut ControlPlaneProcess)>,
    /// Who calls whom, and the outbound port for it.
    pub(crate) calls: Vec<(&'static str, Option<u16>)>,
}

/// Runs until it is cancelled. The browser tests read the lines "Control plane" and "Web interface".
pub(crate) async fn run(sandbox: &Sandbox, mesh: RunningMesh<'_>) -> Result<()> {
    let api = mesh.control_planes.first().context("no control plane")?.1.api();
    println!("\nThe mesh keeps running, with a few requests a second. Ctrl-C removes it. In another terminal, try:");
    println!("  alias kumactl='{} {}'", sandbox.bin("kumactl").display(), configure_kumactl(sandbox, &api).await?);
    println!("  kumactl check");
    println!("  kumactl top services");
    let http = sandbox::http_client().pool_max_idle_per_host(0).build()?;
    let mut clients = JoinSet::new();
    for (description, port) in mesh.calls {
        let port = port.with_context(|| format!("{description} has no outbound"))?;
        println!("  curl http://127.0.0.1:{port}/    # {description}");
        clients.spawn(send_requests(http.clone(), port));
    }
    println!();
    for (name, control_plane) in mesh.control_planes {
        let process = control_plane.process().id().with_context(|| format!("{name} has exited"))?;
        println!("Control plane {name}: {}, process {process}", control_plane.api());
    }
    println!("Web interface: {api}/gui/");
    std::future::pending().await
}

/// Returns the flag with which kumactl uses this mesh. The configuration of the user is not changed.
async fn configure_kumactl(sandbox: &Sandbox, api: &str) -> Result<String> {
    let program = sandbox.bin("kumactl");
    let flag = format!("--config-file={}", sandbox.dir().join("kumactl.yaml").display());
    let add = [&flag, "config", "control-planes", "add", "--name=quickstart", "--overwrite", "--address", api];
    let output = Command::new(&program).args(add).output().await.context("could not run kumactl")?;
    ensure!(output.status.success(), "could not configure kumactl: {}", String::from_utf8_lossy(&output.stderr));
    Ok(flag)
}

/// Runs kumactl against a control plane, and returns its standard output. Fails unless it exits with `code`.
pub(crate) async fn run_kumactl(
    sandbox: &Sandbox,
    api: &str,
    arguments: impl IntoIterator<Item = &str>,
    code: i32,
) -> Result<String> {
    let mut kumactl = Command::new(sandbox.bin("kumactl"));
    kumactl.arg(configure_kumactl(sandbox, api).await?).args(arguments).kill_on_drop(true);
    let output = kumactl.output().await.context("could not run kumactl")?;
    let [report, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.code() == Some(code), "kumactl did not exit with {code}:\n{report}{errors}");
    Ok(report.into_owned())
}

pub(crate) async fn send_requests(http: reqwest::Client, port: u16) {
    let mut interval = tokio::time::interval(REQUEST_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        // The reader may break these calls on purpose. Envoy counts the failures.
        let _ = http.get(format!("http://127.0.0.1:{port}/")).send().await;
    }
}
