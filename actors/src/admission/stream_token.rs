//! Ends an open stream when its token is revoked, when the token's signing key is removed, or when the token has been expired
//! for too long.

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

/// How long a signing key may be missing before the streams that depend on the key are ended. Some tools update a Secret by
/// deleting and recreating it, which must not disconnect all proxies of a mesh.
const MISSING_KEY_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time between two reviews of a Pod's token. Kubernetes sends no notification when it revokes a token.
const REVIEW_INTERVAL: Duration = Duration::from_mins(15);

/// The longest delay before retrying a TokenReview that the Kubernetes API server did not answer.
const REVIEW_RETRY: Duration = Duration::from_mins(2);

/// The token with which a stream was opened.
#[derive(Clone, Debug)]
pub(crate) struct StreamToken {
    /// The proxy that presented the token.
    pub(super) id: ProxyId,
    pub(super) token: Arc<PresentedToken>,
}

impl StreamToken {
    pub(crate) fn hash(&self) -> TokenHash {
        self.token.hash()
    }

    /// Reports the expiry time of a dataplane token in the control plane's status, until the returned guard is dropped. The
    /// tokens of Pods are not reported, because Kubernetes renews them.
    pub(crate) fn track_expiry(&self, shared: &SharedContext) -> Option<Arc<()>> {
        let is_dataplane_token = matches!(self.token.authentication(&shared.settings), Authentication::Token { .. });
        is_dataplane_token.then(|| shared.token_lifetimes.track(&self.id, &self.token.text))
    }

    /// Waits until the stream must end, and returns the reason. Also detects a revocation that happened before this call.
    pub(crate) async fn end(&self, shared: &SharedContext) -> AdmissionError {
        let why = tokio::select! {
            error = self.wait_for_revocation(shared) => error.to_string(),
            why = self.wait_for_failed_review(shared) => why,
            () = self.wait_for_end_of_grace_period(shared) => JwtError::Expired.to_string(),
        };
        AdmissionError::Authentication(why)
    }

    /// Waits until somebody has revoked the token, or deleted or replaced its signing key.
    async fn wait_for_revocation(&self, shared: &SharedContext) -> TokenError {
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

    /// Waits until Kubernetes rejects a service account token. That also happens when the token expires: the Pod then
    /// reconnects with its new token.
    async fn wait_for_failed_review(&self, shared: &SharedContext) -> String {
        let settings = &shared.settings;
        let (Authentication::ServiceAccount(reviewer), Some(_)) =
            (self.token.authentication(settings), settings.expired_token_grace_period)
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

    /// Returns why the token would be rejected now, if at all. A token that has expired since it was presented still counts as
    /// valid.
    fn find_error(&self, shared: &SharedContext) -> Option<TokenError> {
        self.token.find_error(&shared.settings, &shared.store.snapshot(), &self.id.mesh)
    }

    /// Waits until the token has expired and the grace period has passed. The grace period exists because many proxies cannot
    /// get a new token without a restart. The wait varies by proxy, from 50% to 100% of the grace period. Proxies that share a
    /// token therefore do not all lose their streams at the same time.
    async fn wait_for_end_of_grace_period(&self, shared: &SharedContext) {
        let settings = &shared.settings;
        let token = self.token.text.strip_prefix("Bearer ").unwrap_or(&self.token.text);
        let needs_token = !matches!(settings.authentication, Authentication::None);
        let (Some(grace_period), Some(expiry), true) =
            (settings.expired_token_grace_period, expiry(token), needs_token)
        else {
            return std::future::pending().await;
        };
        let valid_for = Duration::try_from(expiry.duration_since(clock::now())).unwrap_or_default();
        tokio::time::sleep(valid_for).await;
        // Do not warn if kuma-dp has reported a renewed token in the meantime.
        if shared.token_lifetimes.expires(&self.id) == Some(expiry) {
            warn!(proxy = %self.id, "the token of a connected proxy has expired: it needs a new one to connect again");
        }
        // The delay depends only on the proxy's id, so the proxy's ADS and HDS streams end together and reconnect with the same
        // renewed token. Both streams need the same token: the HDS stream receives health checks only if it uses the token with
        // which the ADS stream registered the Dataplane.
        let [high, low, ..] = *blake3::hash(self.id.to_string().as_bytes()).as_bytes();
        let share = 0.5 + 0.5 * f64::from(u16::from_be_bytes([high, low])) / f64::from(u16::MAX);
        tokio::time::sleep(grace_period.mul_f64(share)).await;
    }
}
