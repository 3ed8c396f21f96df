//! The parts of a generation run side by side, and the end of one ends all.

use std::time::Duration;

use anyhow::{Context, Result};
use background::Backoff;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::current::Generation;

/// The parts of a running proxy. Each ends when `stop` is cancelled; one that ends earlier ends all.
#[derive(Default)]
pub struct Components {
    running: JoinSet<(&'static str, Result<()>)>,
    stop: CancellationToken,
}

impl Components {
    /// The token that stops all parts of the agent.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Adds a part that must run as long as kuma-dp does.
    pub fn add(&mut self, name: &'static str, part: impl Future<Output = Result<()>> + Send + 'static) {
        self.running.spawn(async move { (name, background::named(name, part).await) });
    }

    /// Adds a part that only the serving generation runs. It gets the token that stops it.
    pub fn add_serving<P>(&mut self, name: &'static str, part: impl FnOnce(CancellationToken) -> P + Send + 'static)
    where
        P: Future<Output = Result<()>> + Send + 'static,
    {
        self.add(name, Generation::current().while_serving(self.stop_token(), part));
    }

    /// Adds a part that is started again, after a growing pause, when it fails.
    pub fn add_resilient<F, P>(&mut self, name: &'static str, base: Duration, max: Duration, make: F)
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

    /// Runs until `drained` or a part ends, then stops all parts.
    ///
    /// # Errors
    /// The first failure of a part.
    pub async fn run(mut self, drained: impl Future<Output = ()>) -> Result<()> {
        let first = tokio::select! {
            ended = self.running.join_next() => ended.map(outcome),
            () = drained => None,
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

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn a_part_that_fails_ends_all() {
        let mut components = Components::default();
        let stop = components.stop_token();
        components.add("other", async move {
            stop.cancelled().await;
            Ok(())
        });
        components.add("bad", async { anyhow::bail!("broken") });
        let error = components.run(pending()).await.unwrap_err();
        assert_eq!(format!("{error:#}"), "bad terminated with an error: broken");
    }

    #[tokio::test]
    async fn a_part_that_finishes_ends_all_well() {
        let mut components = Components::default();
        components.add("envoy", async { Ok(()) });
        components.run(pending()).await.unwrap();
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
        components.run(pending()).await.unwrap();
    }
}
