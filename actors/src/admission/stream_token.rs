//! How long an open stream may go on with the token that it began with.

use std::sync::Arc;
use std::time::Duration;

use identity::token::{JwtError, TokenError, expiry};
use model::Timestamp;
use rand::Rng;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::authentication::{Authentication, ReviewError};
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken, TokenHash};
use crate::proxy_id::ProxyId;

/// How long a signing key may be missing before its streams end. Some tools replace a Secret by deleting and creating
/// it, and the proxies of a whole mesh depend on it.
const MISSING_KEY_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time between two reviews of the token of a Pod. Kubernetes tells nobody when it revokes one.
const REVIEW_INTERVAL: Duration = Duration::from_mins(15);

/// The same after a review that the cluster did not answer.
const REVIEW_RETRY: Duration = Duration::from_mins(2);

/// The token that a stream began with.
#[derive(Clone, Debug)]
pub(crate) struct StreamToken {
    /// The proxy that presented it.
    pub(super) id: ProxyId,
    pub(super) token: Arc<PresentedToken>,
}

impl StreamToken {
    pub(crate) fn hash(&self) -> TokenHash {
        self.token.hash()
    }

    /// Reports the expiry of a dataplane token until the result is dropped. Kubernetes renews the tokens of Pods.
    pub(crate) fn track_expiry(&self, shared: &SharedContext) -> Option<Arc<()>> {
        let is_dataplane_token = matches!(shared.settings.authentication, Authentication::Token { .. });
        is_dataplane_token.then(|| shared.token_lifetimes.track(&self.id, &self.token.text))
    }

    /// Waits until the stream must end, and says why. What happened before the first call counts as well.
    pub(crate) async fn end(&self, shared: &SharedContext) -> AdmissionError {
        let why = tokio::select! {
            error = self.withdrawn(shared) => error.to_string(),
            why = self.refused_by_cluster(shared) => why,
            () = self.long_expired(shared) => JwtError::Expired.to_string(),
        };
        AdmissionError::Authentication(why)
    }

    /// Waits until somebody has revoked the token, or deleted or replaced its signing key.
    async fn withdrawn(&self, shared: &SharedContext) -> TokenError {
        let mut changes = shared.token_secrets.subscribe();
        let mut key_deadline = None;
        loop {
            match self.find_error(shared) {
                None => {
                    key_deadline = None;
                    if changes.changed().await.is_err() {
                        // The control plane has stopped.
                        std::future::pending::<()>().await;
                    }
                }
                Some(error @ TokenError::KeyNotFound(_)) => {
                    let deadline = *key_deadline.get_or_insert_with(|| Instant::now() + MISSING_KEY_TIMEOUT);
                    if timeout_at(deadline, changes.changed()).await.is_err() {
                        return error;
                    }
                }
                Some(error) => return error,
            }
        }
    }

    /// Waits until the cluster refuses a service account token. It also refuses one that has expired: a Pod then connects again
    /// with its new one.
    async fn refused_by_cluster(&self, shared: &SharedContext) -> String {
        let settings = &shared.settings;
        let (Authentication::ServiceAccount(reviewer), Some(_)) =
            (&settings.authentication, settings.expired_token_grace_period)
        else {
            return std::future::pending().await;
        };
        let mut interval = REVIEW_INTERVAL;
        loop {
            let share = rand::rng().random_range(0.5..=1.0);
            tokio::time::sleep(interval.mul_f64(share)).await;
            interval = match reviewer.review(&self.token.text, Timestamp::MIN).await {
                Ok(_) => REVIEW_INTERVAL,
                Err(ReviewError::Refused(why)) => return why,
                Err(_) => REVIEW_RETRY,
            };
        }
    }

    /// Why the token would not be accepted again, if it had not expired.
    fn find_error(&self, shared: &SharedContext) -> Option<TokenError> {
        self.token.find_error(&shared.settings, &shared.store.snapshot(), &self.id.mesh)
    }

    /// Waits until the token has been expired for the grace period. Many proxies cannot get a new token before they
    /// restart, so they keep their streams for a while. The period varies, because proxies with the same token must not
    /// lose their streams at the same time.
    async fn long_expired(&self, shared: &SharedContext) {
        let settings = &shared.settings;
        let token = self.token.text.strip_prefix("Bearer ").unwrap_or(&self.token.text);
        let needs_token = !matches!(settings.authentication, Authentication::None);
        let (Some(grace_period), Some(expiry), true) =
            (settings.expired_token_grace_period, expiry(token), needs_token)
        else {
            return std::future::pending().await;
        };
        let valid_for = Duration::try_from(expiry.duration_since(Timestamp::now())).unwrap_or_default();
        tokio::time::sleep(valid_for).await;
        // The proxy may have a renewed token.
        if shared.token_lifetimes.expires(&self.id) == Some(expiry) {
            warn!(proxy = %self.id, "the token of a connected proxy has expired: it needs a new one to connect again");
        }
        // ADS and HDS of one proxy end together and return with the same renewed token. Only that token gets health checks.
        let [high, low, ..] = *blake3::hash(self.id.to_string().as_bytes()).as_bytes();
        let share = 0.5 + 0.5 * f64::from(u16::from_be_bytes([high, low])) / f64::from(u16::MAX);
        tokio::time::sleep(grace_period.mul_f64(share)).await;
    }
}
