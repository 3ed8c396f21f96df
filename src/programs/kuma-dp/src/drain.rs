//! The life of a running proxy: its parts run side by side, a signal drains it, and what ends one
//! fatal part ends all.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use background::Backoff;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::control_plane::StopNotice;
use crate::dynamic_config::Handler;
use crate::envoy::admin::AdminClient;
use crate::envoy::connections;
use crate::generation::{Generation, Phase};
use crate::health::readiness::Readiness;

/// What draining needs.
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

impl Handler for ShutdownDelay {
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

/// The parts of a running proxy. Each ends when `stop` is cancelled; one that ends earlier ends all.
#[derive(Default)]
pub(crate) struct Components {
    running: JoinSet<(&'static str, Result<()>)>,
    stop: CancellationToken,
}

impl Components {
    /// The token that stops all parts of the agent.
    pub(crate) fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Adds a part that must run as long as kuma-dp does.
    pub(crate) fn add(&mut self, name: &'static str, part: impl Future<Output = Result<()>> + Send + 'static) {
        self.running.spawn(async move { (name, background::named(name, part).await) });
    }

    /// Adds a part that only the serving generation runs. It gets the token that stops it.
    pub(crate) fn add_serving<P>(
        &mut self,
        name: &'static str,
        part: impl FnOnce(CancellationToken) -> P + Send + 'static,
    ) where
        P: Future<Output = Result<()>> + Send + 'static,
    {
        self.add(name, Generation::current().while_serving(self.stop_token(), part));
    }

    /// Adds a part that is started again, after a growing pause, when it fails.
    pub(crate) fn add_resilient<F, P>(&mut self, name: &'static str, base: Duration, max: Duration, make: F)
    where
        F: Fn() -> P + Send + 'static,
        P: Future<Output = Result<()>> + Send + 'static,
    {
        let stop = self.stop.clone();
        self.add(name, async move {
            let mut backoff = Backoff::new(base, max);
            loop {
                let started = tokio::time::Instant::now();
                let outcome = make().await;
                if stop.is_cancelled() {
                    return Ok(());
                }
                let Err(error) = outcome else { continue };
                if started.elapsed() > max {
                    backoff.reset();
                }
                let pause = backoff.next_pause();
                tracing::warn!(component = name, error = format!("{error:#}"), retry_in = ?pause, "component failed");
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    () = stop.cancelled() => return Ok(()),
                }
            }
        });
    }

    /// Runs until a signal drained the proxy or a part ended, then stops all parts.
    ///
    /// # Errors
    /// The first failure of a part.
    pub(crate) async fn run(mut self, drain: Drain) -> Result<()> {
        let first = tokio::select! {
            ended = self.running.join_next() => ended.map(outcome),
            () = until_drained(&drain) => None,
        };
        self.stop.cancel();
        let mut result = first.unwrap_or(Ok(()));
        let rest = async {
            while let Some(ended) = self.running.join_next().await {
                if let (Err(error), Ok(())) = (outcome(ended), &result) {
                    result = Err(error);
                }
            }
            result
        };
        tokio::select! {
            result = rest => result,
            () = Generation::current().stop_signal() => anyhow::bail!("stopped by a second signal"),
        }
    }
}

fn outcome(ended: Result<(&'static str, Result<()>), tokio::task::JoinError>) -> Result<()> {
    match ended {
        Ok((name, Err(error))) => Err(error.context(format!("{name} terminated with an error"))),
        Ok((name, Ok(()))) => {
            tracing::debug!(component = name, "component finished");
            Ok(())
        }
        Err(panic) => Err(panic).context("a component panicked"),
    }
}

/// Waits for a stop signal and drains; SIGUSR2 before it drains the inbound listeners already.
async fn until_drained(drain: &Drain) {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn drain() -> Drain {
        let readiness = Arc::new(Readiness::new(false, None).unwrap());
        Drain { readiness, stop_notice: None, admin: None, time: Duration::ZERO, delay: ShutdownDelay::default() }
    }

    #[tokio::test]
    async fn a_part_that_fails_ends_all() {
        let mut components = Components::default();
        let stop = components.stop_token();
        components.add("other", async move {
            stop.cancelled().await;
            Ok(())
        });
        components.add("bad", async { anyhow::bail!("broken") });
        let error = components.run(drain()).await.unwrap_err();
        assert_eq!(format!("{error:#}"), "bad terminated with an error: broken");
    }

    #[tokio::test]
    async fn a_part_that_finishes_ends_all_well() {
        let mut components = Components::default();
        components.add("envoy", async { Ok(()) });
        components.run(drain()).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_resilient_part_is_started_again() {
        let mut components = Components::default();
        let starts = tokio::sync::watch::Sender::new(0);
        let counter = starts.clone();
        components.add_resilient("flaky", Duration::from_secs(5), Duration::from_secs(60), move || {
            counter.send_modify(|n| *n += 1);
            async { anyhow::bail!("again") }
        });
        let mut seen = starts.subscribe();
        components.add("watcher", async move {
            seen.wait_for(|n| *n == 3).await?;
            Ok(())
        });
        components.run(drain()).await.unwrap();
    }
}
