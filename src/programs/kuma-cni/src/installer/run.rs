//! Installs the plugin, and repairs what other programs of the node change.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser;
use logging::ConsoleLine;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval};

use super::node::CniNode;
use super::settings::InstallerSettings;

/// Exit code for a failed installation.
const FAILED: u8 = 2;

/// Runs `install-cni` until it is told to stop. Then the plugin is removed, unless the node or the container restarts.
pub fn main() -> ExitCode {
    let settings = InstallerSettings::parse();
    if settings.is_ready {
        return if settings.ready_file.exists() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let log = tracing_subscriber::fmt().with_max_level(settings.log_level).with_writer(std::io::stderr);
    log.event_format(ConsoleLine).init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("could not start");
    match runtime.and_then(|runtime| runtime.block_on(run(&settings))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(error = format!("{error:#}"), "the plugin is not installed");
            ExitCode::from(FAILED)
        }
    }
}

async fn run(settings: &InstallerSettings) -> Result<()> {
    let node = CniNode(settings);
    let mut signals = Vec::new();
    for kind in [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup(), SignalKind::quit()] {
        signals.push(signal(kind).context("could not listen for signals")?);
    }
    node.set_ready(false).context("could not tell that the plugin is not in place")?;
    node.write_kubeconfig()?;
    node.install_plugin()?;
    let stopped = std::future::poll_fn(|context| {
        let is_told = signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
        if is_told { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    });
    tokio::select! {
        biased;
        never = node.show_plugin_log() => match never {},
        kept = keep(&node, settings) => return kept,
        () = stopped => {}
    }
    if will_restart(settings).await {
        tracing::info!("keeping the plugin, because this Pod is not being deleted");
        return Ok(());
    }
    tracing::info!("removing the plugin");
    node.clean_up();
    Ok(())
}

/// Whether the Pod of this program stays. After a reboot, Pods that start before it need the plugin.
async fn will_restart(settings: &InstallerSettings) -> bool {
    /// Well within the grace period of 5 s. Without an answer the plugin is removed, since an abandoned one blocks all Pods.
    const TIMEOUT: Duration = Duration::from_secs(2);
    let read = async {
        let path = format!("/api/v1/namespaces/{}/pods/{}", settings.pod_namespace, settings.pod_name.as_ref()?);
        kubernetes_client::connect(None).await.ok()?.get::<serde_json::Value>(&path).await.ok()
    };
    matches!(tokio::time::timeout(TIMEOUT, read).await, Ok(Some(pod)) if pod["metadata"]["deletionTimestamp"].is_null())
}

/// Keeps the configuration and the token as they should be. Ends only when it should not stay, or on an error.
async fn keep(node: &CniNode<'_>, settings: &InstallerSettings) -> Result<()> {
    let mut checks = interval(settings.check_interval);
    let mut renewals = interval(settings.refresh_interval);
    // The token has just been written.
    renewals.reset();
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut was_ready = None;
    loop {
        tokio::select! {
            _ = checks.tick() => {
                let is_ready = node.configure()?;
                if was_ready != Some(is_ready) {
                    node.set_ready(is_ready).context("could not tell whether the plugin is in place")?;
                    was_ready = Some(is_ready);
                    if is_ready {
                        tracing::info!("the plugin is in place");
                    } else {
                        tracing::warn!(directory = %settings.net_dir_of_node.display(), "waiting for the network of the cluster; if it stays missing, check cni.netDir and cni.confName");
                    }
                }
                if is_ready && !settings.stays {
                    return Ok(());
                }
            }
            _ = renewals.tick() => node.write_kubeconfig()?,
        }
    }
}
