//! Waits for conditions of other processes.

use std::time::{Duration, Instant};

/// How long a step may take whose duration is not the subject of the test.
const SETUP_TIMEOUT: Duration = seconds(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A duration.
pub const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Like [`within`], with a generous timeout.
#[track_caller]
pub fn until(what: &str, condition: impl FnMut() -> bool) -> Duration {
    within(SETUP_TIMEOUT, what, condition)
}

/// Polls until the condition holds, and returns how long that took. Panics after the timeout.
#[track_caller]
pub fn within(timeout: Duration, what: &str, mut condition: impl FnMut() -> bool) -> Duration {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < timeout, "not within {timeout:?}: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
    started.elapsed()
}
