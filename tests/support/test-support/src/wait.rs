//! Waits for a condition that no event announces. A timeout names what was awaited, and the last value.
//!
//! [`poll`] is the loop; [`until`] and [`eventually`] are shorthands for it.

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::Instant;

/// How long a step may take whose duration is not the subject of the test. A loaded machine is slow.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Repeats `read` until it returns a wanted value, and returns that value.
///
/// # Errors
/// The first error of `read`. After `timeout`, an error with the last value.
pub async fn poll<T: Debug>(
    what: &str,
    timeout: Duration,
    mut read: impl AsyncFnMut() -> Result<T>,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    let started = Instant::now();
    loop {
        let value = tokio::time::timeout(timeout, read()).await.context("an attempt did not return").flatten();
        let value = value.with_context(|| format!("while waiting for \"{what}\""))?;
        if is_wanted(&value) {
            return Ok(value);
        }
        let pause = next_pause(what, started.elapsed(), timeout, &value)?;
        drop(value);
        tokio::time::sleep(pause).await;
    }
}

/// Like [`poll`], for code that runs without a runtime.
///
/// # Errors
/// After `timeout`, an error with the last value.
#[expect(clippy::disallowed_methods, reason = "a paused clock does not advance while the thread sleeps")]
pub fn poll_blocking<T: Debug>(
    what: &str,
    timeout: Duration,
    mut read: impl FnMut() -> T,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    let started = std::time::Instant::now();
    loop {
        let value = read();
        if is_wanted(&value) {
            return Ok(value);
        }
        std::thread::sleep(next_pause(what, started.elapsed(), timeout, &value)?);
    }
}

/// Like [`poll`], but an error of `read` is retried.
///
/// # Errors
/// After [`WAIT_TIMEOUT`], an error with the last value or error.
pub async fn until<T: Debug>(
    what: &str,
    mut read: impl AsyncFnMut() -> Result<T>,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    poll(what, WAIT_TIMEOUT, async || Ok(read().await), |result| result.as_ref().is_ok_and(&is_wanted)).await?
}

/// Waits until a condition holds. Prefer [`until`] if a value would explain a timeout.
///
/// # Errors
/// After [`WAIT_TIMEOUT`].
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result<()> {
    poll(what, WAIT_TIMEOUT, async || Ok(holds().await), |holds| *holds).await.map(drop)
}

/// A tenth of the time so far: a short wait ends promptly, and a long one leaves the CPU to others.
fn next_pause(what: &str, elapsed: Duration, timeout: Duration, last: &dyn Debug) -> Result<Duration> {
    ensure!(
        elapsed < timeout,
        "timed out after {timeout:?} waiting for \"{what}\"; last value: {:.6000}",
        format!("{last:?}")
    );
    Ok((elapsed / 10).clamp(PAUSE_MIN, PAUSE_MAX).min(timeout - elapsed))
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_at_most_a_tenth_late() {
        for due in [30, 700, 90_000].map(Duration::from_millis) {
            let started = Instant::now();
            let took = until("it is due", async || Ok(started.elapsed()), |now| *now >= due).await.unwrap();
            assert!(took <= due + (due / 10).min(PAUSE_MAX) + PAUSE_MIN, "{took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_names_the_condition_and_the_last_value() {
        let error = poll("three vote", PAUSE_MAX, async || Ok(2), |voters| *voters == 3).await.unwrap_err();
        assert_eq!(error.to_string(), r#"timed out after 1s waiting for "three vote"; last value: 2"#);
        let error = poll_blocking("three vote", PAUSE_MIN, || 2, |voters| *voters == 3).unwrap_err();
        assert_eq!(error.to_string(), r#"timed out after 2ms waiting for "three vote"; last value: 2"#);
        let error = eventually("it returns", async || std::future::pending().await).await.unwrap_err();
        assert!(format!("{error:#}").contains("an attempt did not return"), "{error:#}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_until_retries_errors() {
        let started = Instant::now();
        let error = poll("it answers", WAIT_TIMEOUT, async || Err(anyhow!("refused")), |()| true).await.unwrap_err();
        assert_eq!(format!("{error:#}"), r#"while waiting for "it answers": refused"#);
        assert_eq!(started.elapsed(), Duration::ZERO);
        let error = until("it answers", async || Err(anyhow!("refused")), |()| true).await.unwrap_err();
        assert!(error.to_string().contains("last value: Err(refused"), "{error}");
    }
}
