//! Lets a request shorten the timeouts of all questions that it causes to replicas and zones.

use std::time::Duration;

tokio::task_local! {
    static TIMEOUT: Option<Duration>;
}

/// Runs `work`, in which no question waits longer than `timeout`.
pub async fn with_timeout<T>(timeout: Option<Duration>, work: impl Future<Output = T>) -> T {
    TIMEOUT.scope(timeout, work).await
}

/// The timeout of a question in the current request.
pub(crate) fn shorten(usual: Duration) -> Duration {
    TIMEOUT.try_with(|timeout| *timeout).ok().flatten().map_or(usual, |timeout| timeout.min(usual))
}
