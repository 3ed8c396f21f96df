//! Waits for conditions of other processes.

use std::time::Duration;

use test_support::{WAIT_TIMEOUT, poll_blocking};
use tokio::time::Instant;

/// A duration.
pub const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Like [`within`], with a generous timeout.
#[track_caller]
pub fn until(what: &str, condition: impl FnMut() -> bool) -> Duration {
    within(WAIT_TIMEOUT, what, condition)
}

/// Polls until the condition holds, and returns how long that took. Panics after the timeout.
#[track_caller]
pub fn within(timeout: Duration, what: &str, condition: impl FnMut() -> bool) -> Duration {
    let started = Instant::now();
    if let Err(error) = poll_blocking(what, timeout, condition, |holds| *holds) {
        panic!("{error}");
    }
    started.elapsed()
}
