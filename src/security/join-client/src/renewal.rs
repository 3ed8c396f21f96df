//! Keeps the token, the CAs and the addresses of a member up to date.

use std::fmt::Display;
use std::time::Duration;

use background::Backoff;
use tokio::sync::Notify;

use crate::client::Membership;
use crate::error::JoinError;

/// The shortest pause between two renewals.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pauses after failures.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));
/// Members that are notified together ask within this time: 500 per second for 10,000 proxies.
const NOTIFIED_SPREAD: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
enum RenewalError<E: Display> {
    #[error(transparent)]
    Request(JoinError),
    #[error("{0:#}")]
    Save(E),
}

/// Renews a membership at once, and then as often as the control plane asks. Never returns, and logs failures.
///
/// `load` returns the stored membership, or `None` if there is nothing to renew for now. `save` stores one that has changed.
/// `outdated` brings the next renewal forward.
pub async fn keep_renewed<L, S, E>(load: impl Fn() -> L, save: impl Fn(Membership) -> S, outdated: &Notify)
where
    L: Future<Output = Option<Membership>>,
    S: Future<Output = Result<(), E>>,
    E: Display,
{
    let mut backoff = RETRY_BACKOFF;
    let mut logged = None;
    loop {
        let attempt = async {
            let Some(stored) = load().await else { return Ok(PAUSE_MIN) };
            let (renewed, pause) = stored.renew().await.map_err(RenewalError::Request)?;
            if renewed != stored {
                save(renewed).await.map_err(RenewalError::Save)?;
                tracing::info!("renewed the credentials");
            }
            Ok::<_, RenewalError<E>>(pause)
        };
        let pause = match attempt.await {
            Ok(pause) => {
                (backoff, logged) = (RETRY_BACKOFF, None);
                pause.max(PAUSE_MIN)
            }
            Err(error) => {
                let error = error.to_string();
                if logged.as_ref() != Some(&error) {
                    tracing::warn!("could not renew the credentials: {error}");
                }
                logged = Some(error);
                backoff.next_pause()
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
