//! Drains a proxy that is told to stop, so that no call fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use control_plane_client::StopNotice;
use dynamic_config::DocumentHandler;
use envoy_process::{AdminClient, connections};
use generation::{Generation, Phase};
use health::readiness::Readiness;

/// The parts of a proxy that take part in its drain.
pub(crate) struct Drain {
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) stop_notice: Option<StopNotice>,
    pub(crate) admin: Option<AdminClient>,
    pub(crate) time: Duration,
    pub(crate) delay: ShutdownDelay,
}

/// The `shutdownDelay` of a gateway; zero for other proxies. Clones share the value.
#[derive(Clone, Default)]
pub(crate) struct ShutdownDelay(Arc<AtomicU64>);

impl ShutdownDelay {
    fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

impl DocumentHandler for ShutdownDelay {
    fn path(&self) -> &'static str {
        "/shutdown-delay"
    }

    /// The document is a number of milliseconds.
    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let millis = body.map(serde_json::from_slice).transpose()?.unwrap_or(0);
        self.0.store(millis, Ordering::Relaxed);
        tracing::info!(delay = ?self.get(), "the shutdown delay has changed");
        Ok(())
    }
}

/// Waits for a stop signal and drains; SIGUSR2 before it drains the inbound listeners already.
pub(crate) async fn until_drained(drain: &Drain) {
    let generation = Generation::current();
    let listeners_drained = generation.drain_inbounds.run_until_cancelled(generation.stop_signal()).await.is_none();
    if listeners_drained {
        if let Some(admin) = &drain.admin
            && let Err(error) = admin.post("/drain_listeners?inboundonly&graceful&skip_exit").await
        {
            tracing::error!(error = format!("{error:#}"), "could not drain Envoy's listeners");
        }
        generation.stop_signal().await;
    }
    tracing::info!("stopping gracefully");
    drain.readiness.terminate();
    let failed = match &drain.admin {
        Some(admin) => admin.post("/healthcheck/fail").await.map(drop),
        None => Ok(()),
    };
    // Envoy's own reports say the same after its next health check.
    if let Some(stop_notice) = &drain.stop_notice
        && generation.phase() == Phase::Serving
    {
        stop_notice.send().await;
    }
    if let Err(error) = failed {
        tracing::error!(error = format!("{error:#}"), "could not make Envoy drain connections");
        return;
    }
    let Some(admin) = &drain.admin else { return };
    // A load balancer sends new clients until it notices the failed health check. After a reload, the successor accepts them.
    let delay = if generation.phase() == Phase::Serving { drain.delay.get() } else { Duration::ZERO };
    let drained = async {
        if !delay.is_zero() {
            tracing::info!(?delay, "the health check fails, and the gateway still accepts connections");
            tokio::time::sleep(delay).await;
        }
        if !listeners_drained {
            tracing::info!(drain_time = ?drain.time, "draining Envoy connections");
            if tokio::time::timeout(drain.time, connections::until_none(admin)).await.is_ok() {
                tracing::info!("all connections have drained");
            }
        }
    };
    tokio::select! {
        () = drained => {}
        () = generation.stop_signal() => tracing::info!("second signal: stopping without waiting for open connections"),
    }
}
