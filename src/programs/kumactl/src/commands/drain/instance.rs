//! `kumactl drain instance` and `kumactl undrain instance`.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api_types::{DrainOutcome, DrainRequest, InboundConnections, PortConnections, ProxyDetails, ProxyHealth};
use model::Key;
use model::registry::DATAPLANE;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::cli::InstanceFlags;
use crate::client::{Client, escaped};
use crate::commands::unfinished::NotEverywhere;
use crate::commands::wait;
use crate::names::Subject;
use crate::resources::{self, item_path};

/// Pause between two looks at the connections or the status.
const PAUSE: Duration = Duration::from_secs(1);

/// The command fails when this many counts in a row have failed.
const FAILED_COUNTS_MAX: usize = 3;

/// Drains an instance, and waits until callers have the change and their connections are closed.
///
/// # Errors
/// If the drain is refused, or if the instance may still have connections. The error then says that it is drained.
pub(super) async fn drain(instance: InstanceFlags, request: DrainRequest, client: &Client) -> Result<()> {
    let name = &instance.name;
    let deadline = Instant::now() + instance.timeout;
    let outcome = send(&instance, "_drain", &request, client).await?;
    println!("{name} is drained");
    let delivered = wait_for_callers(&instance, outcome.revision, client).await;
    delivered.with_context(|| format!("{name} is drained, but some callers may still send it calls"))?;
    let mut scope = "";
    if wait_for_connections(&instance, deadline, client).await?.was_reloaded {
        eprintln!(
            "Warning: connections from before the last reload are not counted. On the machine, `ss -tn` lists them."
        );
        scope = " since its reload";
    }
    println!("{name} has no open connections{scope}. When the work is done, run: {}", format_undrain(&instance));
    Ok(())
}

/// Returns an instance to service, and waits until it gets calls.
///
/// # Errors
/// If the control plane refuses, or the instance gets no calls within the timeout.
pub(super) async fn undrain(instance: InstanceFlags, client: &Client) -> Result<()> {
    let name = &instance.name;
    let outcome = send(&instance, "_undrain", &serde_json::Map::new(), client).await?;
    println!("{name} {}", if outcome.revision.is_some() { "is no longer drained" } else { "was not drained" });
    wait_until_ready(&instance, client).await?;
    let delivered = wait_for_callers(&instance, None, client).await;
    delivered.with_context(|| format!("{name} is not drained, but some callers may not know that"))
}

/// Prints why the instance gets no calls whenever that changes, until it is ready.
async fn wait_until_ready(instance: &InstanceFlags, client: &Client) -> Result<()> {
    let name = &instance.name;
    let deadline = Instant::now() + instance.timeout;
    let path = format!("/meshes/{}/_proxies/{}", escaped(&instance.mesh), escaped(name));
    let mut shown = String::new();
    loop {
        sleep(PAUSE).await;
        let proxy = client.fetch::<ProxyDetails>(&path).await?.summary;
        if matches!(proxy.status, ProxyHealth::Online | ProxyHealth::Pending | ProxyHealth::Failing) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let is_faulty = matches!(proxy.status, ProxyHealth::Faulty | ProxyHealth::Rejecting);
            let state = if is_faulty { "its proxy still has a fault" } else { "it still gets no calls" };
            let problem = format!("{name} is not drained, but after {:?} {state}", instance.timeout);
            return Err(NotEverywhere::Late(format!("{problem}: {}", proxy.message)).into());
        }
        if proxy.message != shown {
            println!("waiting until it is ready: {}", proxy.message);
        }
        shown = proxy.message;
    }
}

async fn send(instance: &InstanceFlags, action: &str, body: &impl Serialize, client: &Client) -> Result<DrainOutcome> {
    resources::require(Subject::Kind(DATAPLANE), &instance.mesh, &instance.name, client).await?;
    client.post(&build_path(instance, action), body).await?.decode()
}

/// Without a revision, this waits for the last write of the Dataplane.
async fn wait_for_callers(instance: &InstanceFlags, revision: Option<u64>, client: &Client) -> Result<()> {
    let key = Key::new(DATAPLANE, &instance.mesh, &instance.name);
    wait::for_callers(&key, revision, instance.timeout, client).await
}

/// Prints the open connections whenever their number changes, until there are none.
async fn wait_for_connections(
    instance: &InstanceFlags,
    deadline: Instant,
    client: &Client,
) -> Result<InboundConnections> {
    let name = &instance.name;
    let mut shown = String::new();
    let mut failures = 0;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        match client.fetch::<InboundConnections>(&build_path(instance, "_connections")).await {
            Ok(connections) => {
                let open = format_open(&connections);
                if open.is_empty() {
                    return Ok(connections);
                }
                if left.is_zero() {
                    return Err(NotEverywhere::Late(format!(
                        "{name} is drained, but after {:?} it still has open connections: {open}\nThe mesh does not close \
                         them, and calls to the instance's own address still arrive. Close them in the application or its \
                         clients, or run this command again to wait longer.",
                        instance.timeout
                    ))
                    .into());
                }
                if open != shown {
                    println!("waiting for open connections: {open}");
                }
                shown = open;
                failures = 0;
            }
            Err(error) => {
                failures += 1;
                if failures == FAILED_COUNTS_MAX || left.is_zero() {
                    bail!(
                        "{name} is drained, but its open connections cannot be counted: {error:#}\nThey are read from \
                         Envoy's admin port, 9901 by default. On the machine, `ss -tn` lists them."
                    );
                }
            }
        }
        sleep(PAUSE.min(left)).await;
    }
}

fn build_path(instance: &InstanceFlags, action: &str) -> String {
    format!("{}/{action}", item_path(DATAPLANE, &escaped(&instance.mesh), &escaped(&instance.name)))
}

/// Empty if no connection is open.
fn format_open(connections: &InboundConnections) -> String {
    let used = connections.ports.iter().filter(|port| port.open > 0);
    let counted = used.map(|PortConnections { port, open }| format!("{open} on port {port}"));
    Vec::from_iter(counted.chain(connections.has_bypassing.then(|| "some that bypass the proxy".to_owned()))).join(", ")
}

fn format_undrain(InstanceFlags { name, mesh, .. }: &InstanceFlags) -> String {
    let flag = if mesh == "default" { String::new() } else { format!(" --mesh {mesh}") };
    format!("kumactl undrain instance {name}{flag}")
}
