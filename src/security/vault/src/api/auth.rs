//! Logs in, and keeps the token valid.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::api::client::{Envelope, VaultClient};
use crate::api::error::VaultError;
use crate::api::login::VaultLogin;

/// The lifetime of a token that expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VaultLease {
    pub remaining: Duration,
    /// What it had when it was created.
    pub initial: Duration,
}

impl VaultLease {
    fn is_half_over(&self) -> bool {
        self.remaining < self.initial / 2
    }
}

#[derive(Deserialize)]
struct TokenInfo {
    ttl: u32,
    creation_ttl: u32,
    #[serde(default)]
    renewable: bool,
}

#[derive(Deserialize)]
struct AuthResponse {
    auth: IssuedToken,
}

#[derive(Deserialize)]
struct IssuedToken {
    client_token: String,
    lease_duration: u32,
}

impl VaultClient {
    /// Checks and renews the token, or logs in for a new one. Returns its lease, unless it never expires or an agent renews it.
    /// Call it again before that ends.
    ///
    /// # Errors
    /// If Vault does not answer, or refuses the credentials.
    pub async fn authenticate(&mut self) -> Result<Option<VaultLease>, VaultError> {
        if let VaultLogin::Token(token) = &self.login {
            self.token = Some(token.clone());
            return self.renew().await;
        }
        let Some((path, body)) = self.login.request() else { return self.look_up().await.map(|_| None) };
        // A secret ID may allow only a few logins, so a token is kept as long as Vault extends it.
        if self.token.is_some() {
            match self.renew().await {
                Ok(Some(lease)) if lease.is_half_over() => {}
                Err(VaultError::Refused { .. }) => {}
                result => return result,
            }
        }
        self.token = None;
        let AuthResponse { auth } = self.send(&path, Some(body)).await?;
        self.token = Some(auth.client_token);
        Ok(lease(auth.lease_duration, auth.lease_duration))
    }

    /// Renews at every call, so that the token outlasts the longest possible outage.
    async fn renew(&self) -> Result<Option<VaultLease>, VaultError> {
        let mut info = self.look_up().await?;
        if info.renewable {
            let AuthResponse { auth } = self.send("auth/token/renew-self", Some(json!({}))).await?;
            info.ttl = auth.lease_duration;
        }
        Ok(lease(info.ttl, info.creation_ttl))
    }

    async fn look_up(&self) -> Result<TokenInfo, VaultError> {
        Ok(self.send::<Envelope<_>>("auth/token/lookup-self", None).await?.data)
    }
}

fn lease(remaining_s: u32, initial_s: u32) -> Option<VaultLease> {
    let [remaining, initial] = [remaining_s, initial_s].map(|seconds| Duration::from_secs(seconds.into()));
    (initial_s > 0).then_some(VaultLease { remaining, initial })
}
