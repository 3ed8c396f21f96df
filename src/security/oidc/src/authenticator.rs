//! All issuers that a control plane trusts.

use std::time::Duration;

use futures::future::{OptionFuture, join, join_all};
use jiff::Timestamp;
use settings::{SettingsError, SettingsTree};

use crate::claims::OidcUser;
use crate::config;
use crate::error::{OidcTokenError, ProviderError};
use crate::issuer::Issuer;
use crate::jwt::Jwt;
use crate::sign_in::SignIn;

/// A check accepts an answer of this age, because open pages repeat it every few seconds.
const CHECK_AGE_MAX: Duration = Duration::from_secs(10);

/// Finds the users of tokens. It has keys only while [`Self::run`] is polled. The default trusts nobody.
#[derive(Debug, Default)]
pub struct OidcAuthenticator {
    sign_in: Option<SignIn>,
    pipelines: Vec<Issuer>,
}

impl OidcAuthenticator {
    /// Reads `apiServer.authn.oidc` and the CA files that it names. It sends no request.
    ///
    /// # Errors
    /// The key of an invalid setting, with the remedy.
    pub fn from_tree(tree: &SettingsTree) -> Result<Self, SettingsError> {
        let sign_in = config::read_sign_in(tree)?;
        Ok(Self { pipelines: config::read_pipelines(tree, sign_in.as_ref().map(|it| &it.issuer))?, sign_in })
    }

    /// `None` if there is no provider for people.
    pub fn sign_in(&self) -> Option<&SignIn> {
        self.sign_in.as_ref()
    }

    fn issuers(&self) -> impl Iterator<Item = &Issuer> {
        self.sign_in.iter().map(|sign_in| &sign_in.issuer).chain(&self.pipelines)
    }

    /// Whether the API accepts tokens of this issuer for this audience.
    pub fn accepts_audience(&self, issuer: &str, audience: &str) -> bool {
        self.issuers().any(|known| known.url() == issuer && known.audience == audience)
    }

    /// The prefix of the issuer whose users can have this name.
    pub fn find_user_prefix(&self, name: &str) -> Option<&str> {
        self.issuers().map(|issuer| issuer.rules.username_prefix.as_str()).find(|prefix| name.starts_with(prefix))
    }

    /// Keeps the keys current. It never returns.
    pub async fn run(&self) {
        let keys: Vec<_> = self.issuers().map(|issuer| issuer.cache.run()).collect();
        join(join_all(keys), OptionFuture::from(self.sign_in().map(SignIn::watch_registration))).await;
        std::future::pending().await
    }

    /// If a token names a trusted issuer and an unknown key, waits a few seconds for that issuer's current keys.
    pub async fn fetch_missing_key(&self, token: &str) {
        if let Some(issuer) = self.find_issuer_without_key(token) {
            issuer.cache.refresh(Duration::ZERO).await;
        }
    }

    /// The parsed token is dropped before the wait: anybody can send one, and it can need a hundred times its size.
    fn find_issuer_without_key(&self, token: &str) -> Option<&Issuer> {
        let token = self.issuers().next().and_then(|_| Jwt::parse(token))?;
        Issuer::select(self.issuers(), &token).ok().filter(|issuer| issuer.lacks_key_for(&token))
    }

    /// Validates a token with the keys that are known.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn authenticate(&self, token: &str, now: Timestamp) -> Result<OidcUser, OidcTokenError> {
        let token = Jwt::parse(token).ok_or(OidcTokenError::Malformed)?;
        Issuer::select(self.issuers(), &token)?.verify(&token, now)
    }

    /// The problems of all providers. After `timeout`, the previous answer of a provider counts.
    pub async fn check(&self, timeout: Option<Duration>) -> Vec<ProviderError> {
        let refreshes: Vec<_> = self.issuers().map(|issuer| issuer.cache.refresh(CHECK_AGE_MAX)).collect();
        tokio::time::timeout(timeout.unwrap_or(Duration::MAX), join_all(refreshes)).await.ok();
        let pipelines = self.pipelines.iter().filter_map(|issuer| issuer.cache.error());
        let mut errors: Vec<_> = self.sign_in().and_then(SignIn::error).into_iter().chain(pipelines).collect();
        errors.dedup();
        errors
    }
}
