//! Keeps the token, the CAs and the addresses of a member up to date.

use std::time::Duration;

use tokio::sync::Notify;

use crate::client::Membership;

/// The pause after a failure doubles from the first to the second of these.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// Members that are notified together ask within this time: 500 per second for 10,000 proxies.
const NOTIFIED_SPREAD: Duration = Duration::from_secs(20);

/// Renews a membership at once, and then as often as the control plane asks. Never returns, and logs failures.
///
/// `load` returns the stored membership, or `None` if there is nothing to renew for now. `save` stores one that has changed.
/// `outdated` brings the next renewal forward.
pub async fn keep_renewed<L, S>(load: impl Fn() -> L, save: impl Fn(Membership) -> S, outdated: &Notify)
where
    L: Future<Output = Option<Membership>>,
    S: Future<Output = Result<(), String>>,
{
    let (mut retry, mut logged) = (RETRY_MIN, None);
    loop {
        let attempt = async {
            let Some(stored) = load().await else { return Ok(RETRY_MIN) };
            let (renewed, pause) = stored.renew().await.map_err(|error| error.to_string())?;
            if renewed != stored {
                save(renewed).await?;
                tracing::info!("renewed the credentials");
            }
            Ok::<_, String>(pause)
        };
        let pause = match attempt.await {
            Ok(pause) => {
                (retry, logged) = (RETRY_MIN, None);
                pause.max(RETRY_MIN)
            }
            Err(error) => {
                if logged.as_ref() != Some(&error) {
                    tracing::warn!("could not renew the credentials: {error}");
                }
                (retry, logged) = ((retry * 2).min(RETRY_MAX), Some(error));
                retry
            }
        };
        // Members that started together do not ask together.
        let notified = async {
            outdated.notified().await;
            tokio::time::sleep(NOTIFIED_SPREAD.mul_f64(rand::random())).await;
        };
        tokio::time::timeout(pause.mul_f64(rand::random_range(0.5..1.0)), notified).await.ok();
    }
}
