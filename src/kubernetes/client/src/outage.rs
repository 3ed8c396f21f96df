//! Whether the API server answers, and whether each watch works. An outage is logged once: all watches notice it together.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::time::Instant;

use crate::error::ApiError;

/// An outage or interruption has ended after this time without an error. An overloaded server answers some requests.
const STABLE_AFTER: Duration = Duration::from_secs(5);
/// A watch that is interrupted for longer is reported. A reconnect or a new list normally takes less.
const STALLED_AFTER: Duration = Duration::from_secs(15);

/// What a client has seen of the API server.
#[derive(Debug, Default)]
pub(crate) struct Outage(Mutex<Observed>);

#[derive(Debug, Default)]
struct Observed {
    began: Option<Instant>,
    last_error: Option<(Instant, String)>,
    watches: Vec<Weak<Mutex<Interruption>>>,
}

impl Outage {
    /// Records a transient error.
    pub(crate) fn failed(&self, reason: &ApiError) {
        let mut observed = lock(&self.0);
        observed.last_error = Some((Instant::now(), reason.to_string()));
        if observed.began.is_none() {
            observed.began = Some(Instant::now());
            tracing::warn!(%reason, "the Kubernetes API server is unavailable; the last known resources stay in effect");
        }
    }

    /// Records any other result.
    pub(crate) fn answered(&self) {
        let mut observed = lock(&self.0);
        if observed.last_error.as_ref().is_some_and(|(at, _)| at.elapsed() > STABLE_AFTER)
            && let Some(began) = observed.began.take()
        {
            tracing::info!(seconds = began.elapsed().as_secs(), "the Kubernetes API server answers again");
        }
    }

    pub(crate) fn last_error(&self) -> Option<String> {
        lock(&self.0).last_error.clone().map(|(_, error)| error)
    }

    /// Registers a watch that is not established yet, until the result is dropped.
    pub(crate) fn register(&self, path: &str) -> WatchHealth {
        let first = Interruption { path: path.to_owned(), began: Instant::now(), ended: None, error: None };
        let health = Arc::new(Mutex::new(first));
        let mut observed = lock(&self.0);
        observed.watches.retain(|watch| watch.strong_count() > 0);
        observed.watches.push(Arc::downgrade(&health));
        WatchHealth(health)
    }

    pub(crate) fn stalled_watch(&self) -> Option<String> {
        let observed = lock(&self.0);
        let all = observed.watches.iter().filter_map(Weak::upgrade).map(|watch| lock(&watch).clone());
        let stalled = all.filter(|watch| watch.ended.is_none() && watch.began.elapsed() > STALLED_AFTER);
        let Interruption { path, began, error, .. } = stalled.min_by_key(|watch| watch.began)?;
        let of_any = observed.last_error.clone().filter(|(at, _)| *at >= began).map(|(_, error)| error);
        let why = error.or(of_any).unwrap_or_else(|| "the API server is slow".to_owned());
        Some(format!("could not watch {path} for {} s: {why}", began.elapsed().as_secs()))
    }
}

/// The current or last time in which a watch got no changes.
#[derive(Clone, Debug)]
struct Interruption {
    path: String,
    began: Instant,
    ended: Option<Instant>,
    error: Option<String>,
}

/// Reports the state of one watch.
pub(crate) struct WatchHealth(Arc<Mutex<Interruption>>);

impl WatchHealth {
    pub(crate) fn established(&self) {
        lock(&self.0).ended = Some(Instant::now());
    }

    pub(crate) fn interrupted(&self, error: Option<&ApiError>) {
        let mut last = lock(&self.0);
        if last.ended.take().is_some_and(|at| at.elapsed() > STABLE_AFTER) {
            last.began = Instant::now();
        }
        // For other errors, the most recent one of any request says more.
        last.error = error.filter(|error| !error.is_transient()).map(ToString::to_string);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_watch_that_keeps_failing_is_reported_and_a_reconnect_is_not() {
        let outage = Outage::default();
        let watch = outage.register("/pods");
        watch.established();
        tokio::time::advance(STALLED_AFTER * 2).await;
        watch.interrupted(None);
        assert_eq!(outage.stalled_watch(), None);
        tokio::time::advance(STALLED_AFTER * 2).await;
        watch.established();
        watch.interrupted(None);
        outage.failed(&ApiError::NoAnswer("reset".to_owned()));
        assert!(outage.stalled_watch().unwrap().starts_with("could not watch /pods for 30 s: no answer"));
        drop(watch);
        assert_eq!(outage.stalled_watch(), None);
    }
}
