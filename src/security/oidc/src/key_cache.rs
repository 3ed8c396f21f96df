//! Keeps the discovery document and the keys of a provider, also while it is unreachable.
//!
//! One task makes all requests. Others can only wake it, so no number of forged tokens causes more than one fetch in
//! [`FETCH_PAUSE`].

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use model::kinds::key_set::JsonWebKeySet;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::error::ProviderError;
use crate::provider::{ProviderClient, ProviderMetadata};

/// A key that the provider has withdrawn is accepted for about this long.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const FETCH_PAUSE: Duration = Duration::from_secs(2);
/// Enough for the pause, and for one request that times out.
const WAIT_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) metadata: ProviderMetadata,
    pub(crate) keys: JsonWebKeySet,
}

#[derive(Debug, Default)]
struct State {
    /// The result of the last successful fetch.
    published: Option<Arc<Published>>,
    /// Why the last fetch has failed.
    error: Option<ProviderError>,
    /// When the last finished fetch began.
    fetched: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct KeyCache {
    pub(crate) provider: ProviderClient,
    state: watch::Sender<State>,
    wanted: Notify,
}

impl KeyCache {
    pub(crate) fn new(provider: ProviderClient) -> Self {
        Self { provider, state: watch::Sender::default(), wanted: Notify::new() }
    }

    /// Fails only if no fetch has ever succeeded.
    pub(crate) fn published(&self) -> Result<Arc<Published>, ProviderError> {
        let State { published, error, .. } = &*self.state.borrow();
        let unanswered = || ProviderError::unreachable(&self.provider.issuer, "it has not answered yet");
        published.clone().ok_or_else(|| error.clone().unwrap_or_else(unanswered))
    }

    pub(crate) fn error(&self) -> Option<ProviderError> {
        self.published().err().or_else(|| self.state.borrow().error.clone())
    }

    /// Waits for a fetch that is at most `age_max` old, or for [`WAIT_TIMEOUT`].
    pub(crate) async fn refresh(&self, age_max: Duration) {
        let now = Instant::now();
        let is_recent = |state: &State| state.fetched.is_some_and(|fetched| fetched + age_max >= now);
        if !is_recent(&self.state.borrow()) {
            self.wanted.notify_one();
            timeout(WAIT_TIMEOUT, self.state.subscribe().wait_for(is_recent)).await.ok();
        }
    }

    /// Waits until the most recent fetch is one that has succeeded.
    pub(crate) async fn wait_for_success(&self) {
        self.state.subscribe().wait_for(|state| state.published.is_some() && state.error.is_none()).await.ok();
    }

    /// Never returns.
    pub(crate) async fn run(&self) {
        loop {
            // This fetch serves all who have asked so far.
            self.wanted.notified().now_or_never();
            let started = Instant::now();
            let result = self.fetch().await;
            let interval = if result.is_ok() { REFRESH_INTERVAL } else { RETRY_INTERVAL };
            self.state.send_modify(|state| {
                let error = result.map(|published| state.published = Some(Arc::new(published))).err();
                match &error {
                    _ if error == state.error => {}
                    Some(error) => tracing::warn!(%error, "could not fetch signing keys"),
                    None => tracing::info!(issuer = self.provider.issuer, "fetched signing keys again"),
                }
                (state.error, state.fetched) = (error, Some(started));
            });
            sleep(FETCH_PAUSE).await;
            timeout(interval - FETCH_PAUSE, self.wanted.notified()).await.ok();
        }
    }

    async fn fetch(&self) -> Result<Published, ProviderError> {
        let metadata = self.provider.discover().await?;
        Ok(Published { keys: self.provider.fetch_keys(&metadata.jwks_uri).await?, metadata })
    }
}
