//! Rolls out a permission with a typo, and shows how the rollout stops it.

use anyhow::{Context, Result};
use sandbox::{ControlPlaneProcess, Proxy, Sandbox};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::demo::{CHANGE_LIMIT, Steps};
use crate::explore::{run_kumactl, send_requests};

/// The exit code of a rollout that has not written its policies.
const REVERTED: i32 = 2;
/// So many callers give a stage enough calls within seconds.
const CALLERS: usize = 5;

/// Leaves the policies as they were.
pub(crate) async fn show(
    sandbox: &Sandbox,
    control_plane: &ControlPlaneProcess,
    client: &Proxy,
    mistyped: &Value,
    steps: &Steps,
) -> Result<()> {
    let file = sandbox.dir().join("permission.json");
    let mut tasks = JoinSet::new();
    std::fs::write(&file, mistyped.to_string())?;
    for _ in 0..CALLERS {
        tasks.spawn(send_requests(sandbox::http_client().build()?, client.outbound_port(0).context("no outbound")?));
    }
    steps.say("applying the permission again with a typo, \"clinet\": kumactl apply -f permission.json --stages");
    let arguments = ["apply", "--stages", "--timeout=1m", "-f", &file.to_string_lossy()];
    let report = run_kumactl(sandbox, &control_plane.api(), arguments, REVERTED).await?;
    steps.say(format!("the rollout stops it:\n\n{report}"));
    client.call_until(CHANGE_LIMIT, |status, _| status == 200).await.context("calls still fail")?;
    let passes = |report: &Value| report["findings"][0]["severity"] != "error";
    control_plane.until("/check", CHANGE_LIMIT, passes).await.context("check still fails")?;
    steps.say("client -> backend works again, and the typo was never stored");
    Ok(())
}
