//! Finds the end of the work that an event causes.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::Instant;

use crate::fleet::Fleet;
use crate::plan::TIMEOUT;
use crate::usage::GroupUsage;

/// Replicas store new connections up to a second later, which is part of their cost.
pub(crate) const STATUS_DELAY: Duration = Duration::from_millis(1100);

/// A replica is idle if it uses less than a tenth of a core for this long. Its controllers pause for half as long.
const IDLE_WINDOW: Duration = Duration::from_millis(100);

/// Waits until all replicas are idle and the proxies get nothing, and returns the usage at that time.
///
/// Work that goes on for `patience` without a response is background work. The result is then the usage after the last response.
pub(crate) async fn until_idle(
    read: impl Fn() -> Result<GroupUsage>,
    fleet: &Fleet,
    patience: Duration,
) -> Result<GroupUsage> {
    let start = Instant::now();
    let mut before = read()?;
    let mut responses = fleet.progress().await?.responses;
    let mut last_response = (start, before.clone());
    loop {
        tokio::time::sleep(IDLE_WINDOW).await;
        let count = fleet.progress().await?.responses;
        let after = read()?;
        if count != responses {
            last_response = (Instant::now(), after.clone());
        } else if after.busiest_since(&before).1 < IDLE_WINDOW / 10 {
            return Ok(after);
        } else if last_response.0.elapsed() > patience {
            return Ok(last_response.1);
        }
        ensure!(start.elapsed() < TIMEOUT, "the control plane is still busy after {TIMEOUT:?}");
        (before, responses) = (after, count);
    }
}
