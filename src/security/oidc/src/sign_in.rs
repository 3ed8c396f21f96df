//! The flows in which people get tokens: authorization code with PKCE (RFC 7636), device code (RFC 8628), and renewal.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::Deserialize;
use tokio::sync::{Notify, watch};

use crate::error::{OidcTokenError, ProviderError, SignInError};
use crate::issuer::Issuer;
use crate::jwt::Jwt;
use crate::key_cache::Published;
use crate::messages::{OidcAuthorization, OidcDeviceAuthorization, OidcGrant, OidcGrantResult, OidcTokens};
use crate::provider::{ProviderMetadata, Refusal, Registration, decode};

/// Clients renew a token so many seconds before it expires, but not in the first half of its lifetime.
const RENEWAL_MARGIN_SECONDS: u32 = 30;
const PROBE_PAUSE: Duration = Duration::from_secs(30);
const DEVICE_GRANT: (&str, &str) = ("grant_type", "urn:ietf:params:oauth:grant-type:device_code");
/// Separates the verifier of PKCE from the device code of the provider.
const VERIFIER_END: &str = ":pkce:";

#[derive(Clone, Copy)]
enum Endpoint {
    Authorization,
    Device,
    Token,
    Revocation,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: Option<String>,
    refresh_token: Option<String>,
}

impl From<Refusal> for SignInError {
    fn from(Refusal { error, error_description }: Refusal) -> Self {
        Self::Refused(error_description.map(|description| format!("{error} ({description})")).unwrap_or(error))
    }
}

/// The provider for people, and our client at it. Each step fails with a [`SignInError`].
#[derive(Debug)]
pub struct SignIn {
    pub(crate) issuer: Issuer,
    client: Registration,
    /// Why the last probe of the client has failed.
    probe_error: watch::Sender<Option<ProviderError>>,
    probe_wanted: Notify,
}

impl SignIn {
    pub(crate) fn new(issuer: Issuer, client: Registration) -> Self {
        Self { issuer, client, probe_error: watch::Sender::default(), probe_wanted: Notify::new() }
    }

    /// Starts the authorization code flow. The provider checks `redirect_uri`.
    pub async fn authorize(&self, redirect_uri: &str) -> Result<OidcAuthorization, SignInError> {
        let published = self.discover().await?;
        let mut url =
            self.issuer.cache.provider.parse_endpoint(self.locate(Endpoint::Authorization, &published.metadata)?)?;
        let [state, nonce, code_verifier] = std::array::from_fn(|_| generate_secret());
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.client.id),
            ("scope", &self.client.scopes),
            ("redirect_uri", redirect_uri),
            ("state", &state),
            ("nonce", &nonce),
            ("code_challenge_method", "S256"),
            ("code_challenge", &derive_challenge(&code_verifier)),
        ]);
        Ok(OidcAuthorization { url: url.into(), state, nonce, code_verifier })
    }

    /// Starts the device flow. It uses PKCE only if the provider refuses to do without, because RFC 8628 has none.
    pub async fn authorize_device(&self) -> Result<OidcDeviceAuthorization, SignInError> {
        let scope = ("scope", &*self.client.scopes);
        match self.post(Endpoint::Device, &[scope]).await? {
            Err(refusal) if refusal.error == "invalid_request" => {}
            answer => return Ok(decode(self.issuer.url(), &answer?)?),
        }
        let verifier = generate_secret();
        let fields = [scope, ("code_challenge_method", "S256"), ("code_challenge", &derive_challenge(&verifier))];
        let started: OidcDeviceAuthorization =
            decode(self.issuer.url(), &self.post(Endpoint::Device, &fields).await??)?;
        // Any replica may get the next request, so the client keeps the verifier.
        let device_code = format!("{verifier}{VERIFIER_END}{}", started.device_code);
        Ok(OidcDeviceAuthorization { device_code, ..started })
    }

    /// Requests tokens, and validates the ID token.
    pub async fn exchange(&self, grant: &OidcGrant) -> Result<OidcGrantResult, SignInError> {
        let fields: &[(&str, &str)] = match grant {
            // A provider takes an empty parameter for a missing one, and would then redeem a code without PKCE.
            OidcGrant::AuthorizationCode { code_verifier, .. } if code_verifier.trim().is_empty() => {
                return Err(SignInError::NoVerifier);
            }
            OidcGrant::AuthorizationCode { code, redirect_uri, code_verifier, .. } => &[
                ("grant_type", "authorization_code"),
                ("code", code),
                ("redirect_uri", redirect_uri),
                ("code_verifier", code_verifier),
            ],
            OidcGrant::DeviceCode { device_code } => match device_code.split_once(VERIFIER_END) {
                Some((verifier, code)) => &[DEVICE_GRANT, ("device_code", code), ("code_verifier", verifier)],
                None => &[DEVICE_GRANT, ("device_code", device_code)],
            },
            OidcGrant::RefreshToken { refresh_token } => {
                &[("grant_type", "refresh_token"), ("refresh_token", refresh_token)]
            }
        };
        match self.post(Endpoint::Token, fields).await.inspect_err(|_| self.probe_wanted.notify_one())? {
            Ok(body) => {
                Ok(OidcGrantResult::Granted { tokens: self.accept(grant, decode(self.issuer.url(), &body)?).await? })
            }
            Err(refusal) if refusal.error == "authorization_pending" => Ok(OidcGrantResult::Pending),
            Err(refusal) if refusal.error == "slow_down" => Ok(OidcGrantResult::SlowDown),
            Err(refusal) => Err(refusal.into()),
        }
    }

    async fn accept(&self, grant: &OidcGrant, response: TokenResponse) -> Result<OidcTokens, SignInError> {
        let id_token = response.id_token.ok_or(SignInError::NoIdToken)?;
        let token = Jwt::parse(&id_token).ok_or(OidcTokenError::Malformed)?;
        let issuer = Issuer::select(std::iter::once(&self.issuer), &token)?;
        if issuer.lacks_key_for(&token) {
            issuer.cache.refresh(Duration::ZERO).await;
        }
        let now = clock::now();
        let verified = issuer.verify(&token, now)?;
        let previous = match grant {
            OidcGrant::AuthorizationCode { nonce, .. } if token.claim("nonce") != nonce => {
                return Err(SignInError::Nonce);
            }
            OidcGrant::AuthorizationCode { .. } | OidcGrant::DeviceCode { .. } => None,
            OidcGrant::RefreshToken { refresh_token } => Some(refresh_token.clone()),
        };
        let lifetime = u32::try_from(verified.expires.duration_since(now).as_secs()).unwrap_or(u32::MAX);
        Ok(OidcTokens {
            user: verified.user.name,
            id_token,
            refresh_token: response.refresh_token.or(previous),
            renew_in_seconds: lifetime.saturating_sub(RENEWAL_MARGIN_SECONDS).max(lifetime / 2),
        })
    }

    /// Revokes a refresh token (RFC 7009), if the provider offers that.
    pub async fn revoke(&self, refresh_token: &str) -> Result<(), SignInError> {
        if self.discover().await?.metadata.revocation_endpoint.is_none() {
            return Ok(());
        }
        self.post(Endpoint::Revocation, &[("token", refresh_token), ("token_type_hint", "refresh_token")]).await??;
        Ok(())
    }

    /// Why nobody can sign in.
    pub(crate) fn error(&self) -> Option<ProviderError> {
        self.issuer.cache.error().or_else(|| self.probe_error.borrow().clone())
    }

    /// Tests the ID and the secret of the client with an invalid refresh token: at the start, and after a failed exchange. The
    /// failure itself proves nothing, because an anonymous client may have provoked it. It never returns.
    pub(crate) async fn watch_registration(&self) {
        loop {
            self.issuer.cache.wait_for_success().await;
            let fields = [("grant_type", "refresh_token"), ("refresh_token", &generate_secret())];
            let error = self.post(Endpoint::Token, &fields).await.err();
            if error.is_some() {
                // The cache reports an outage of the whole provider. The test is repeated as soon as that ends.
                if self.issuer.cache.error().is_some() {
                    continue;
                }
                self.probe_wanted.notify_one();
            }
            self.probe_error.send_replace(error);
            tokio::time::sleep(PROBE_PAUSE).await;
            self.probe_wanted.notified().await;
        }
    }

    async fn discover(&self) -> Result<Arc<Published>, ProviderError> {
        let cache = &self.issuer.cache;
        if cache.published().is_err() {
            cache.refresh(Duration::from_secs(1)).await;
        }
        cache.published()
    }

    fn locate<'a>(&self, endpoint: Endpoint, metadata: &'a ProviderMetadata) -> Result<&'a str, ProviderError> {
        let (url, feature) = match endpoint {
            Endpoint::Authorization => (&metadata.authorization_endpoint, "the authorization code flow"),
            Endpoint::Device => (&metadata.device_authorization_endpoint, "the device flow"),
            Endpoint::Token => (&metadata.token_endpoint, "a token endpoint"),
            Endpoint::Revocation => (&metadata.revocation_endpoint, "the revocation of tokens"),
        };
        url.as_deref()
            .ok_or_else(|| ProviderError::misconfigured(self.issuer.url(), format!("it does not offer {feature}")))
    }

    async fn post(
        &self,
        endpoint: Endpoint,
        fields: &[(&str, &str)],
    ) -> Result<Result<Vec<u8>, Refusal>, ProviderError> {
        let metadata = &self.discover().await?.metadata;
        self.issuer.cache.provider.post(self.locate(endpoint, metadata)?, &self.client, metadata, fields).await
    }
}

fn derive_challenge(verifier: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()))
}

fn generate_secret() -> String {
    BASE64_URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}
