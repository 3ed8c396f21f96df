//! Requests to a provider. Each has a timeout and a maximum size, and follows no redirect.

use std::time::Duration;

use failover::ConnectFailure;
use identity::client_tls::{Trust, client_config};
use model::kinds::key_set::JsonWebKeySet;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::ProviderError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// A Kubernetes API server has its keys only in the second type.
const ACCEPTED_TYPES: &str = "application/json, application/jwk-set+json";
/// With this code, Entra ID refuses a secret for the tokens of a device, which it takes for a public client.
const SECRET_NOT_WANTED: &str = "AADSTS700025";

/// What to do if [`is_issuer_url`] refuses a URL.
pub(crate) const ISSUER_URL_REMEDY: &str =
    "use the HTTPS URL in the claim iss, such as https://login.example.com, without a query or /.well-known";

/// What a provider says about itself (OpenID Connect Discovery 1.0, section 3). Issuers for pipelines have only keys.
#[derive(Clone, Debug, Deserialize)]
pub struct ProviderMetadata {
    issuer: String,
    /// The URL of its keys.
    pub jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) device_authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) revocation_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// The control plane as a client of the provider.
pub(crate) struct Registration {
    pub(crate) id: String,
    pub(crate) secret: Option<String>,
    /// Separated by spaces.
    pub(crate) scopes: String,
}

impl std::fmt::Debug for Registration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registration").field("id", &self.id).finish_non_exhaustive()
    }
}

/// An error response (RFC 6749, section 5.2).
#[derive(Deserialize)]
pub(crate) struct Refusal {
    pub(crate) error: String,
    pub(crate) error_description: Option<String>,
}

/// An HTTP client for one provider. It respects `HTTPS_PROXY` and `NO_PROXY`.
#[derive(Clone, Debug)]
pub struct ProviderClient {
    pub(crate) issuer: String,
    http: reqwest::Client,
}

impl ProviderClient {
    /// Sends no request.
    ///
    /// # Errors
    /// If `trust` has no usable CA.
    pub fn new(issuer: &str, trust: &Trust) -> Result<Self, ProviderError> {
        let tls = client_config(trust, None).map_err(|error| ProviderError::misconfigured(issuer, error))?;
        let is_local = Url::parse(issuer).is_ok_and(|url| url.host_str().is_some_and(model::address::is_localhost));
        let builder = if is_local { http_client::connect_directly(tls) } else { http_client::connect_outside(tls) };
        let builder = builder.user_agent("kuma-cp").timeout(REQUEST_TIMEOUT);
        let http = builder.build().map_err(|error| ProviderError::misconfigured(issuer, error))?;
        Ok(Self { issuer: issuer.to_owned(), http })
    }

    /// Reads the discovery document.
    ///
    /// # Errors
    /// If the request fails, or the document names another issuer.
    pub async fn discover(&self) -> Result<ProviderMetadata, ProviderError> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let metadata: ProviderMetadata = self.get(&url).await?;
        if metadata.issuer != self.issuer {
            let cause = format!("its issuer is {:?}; use exactly that", metadata.issuer);
            return Err(ProviderError::misconfigured(&self.issuer, cause));
        }
        Ok(metadata)
    }

    /// Reads the signing keys at a URL.
    ///
    /// # Errors
    /// If the request fails, or there is no supported key.
    pub async fn fetch_keys(&self, url: &str) -> Result<JsonWebKeySet, ProviderError> {
        let keys = self.get::<JsonWebKeySet>(url).await?.into_signing_keys();
        keys.ok_or_else(|| ProviderError::misconfigured(url, "it has no RSA or EC signing key"))
    }

    /// The URL of an endpoint in the discovery document. It is unencrypted only if the issuer is, too.
    pub(crate) fn parse_endpoint(&self, url: &str) -> Result<Url, ProviderError> {
        let parsed = parse_secure_url(url).filter(|url| url.scheme() == "https" || self.issuer.starts_with("http:"));
        parsed.ok_or_else(|| ProviderError::misconfigured(url, "this is not an HTTPS URL"))
    }

    async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, ProviderError> {
        match send(url, self.http.get(self.parse_endpoint(url)?)).await? {
            (StatusCode::OK, body) => decode(url, &body),
            (status, _) => Err(ProviderError::misconfigured(url, format!("it answers {status}; check the issuer"))),
        }
    }

    /// Posts a form with the credentials of the client (RFC 6749, section 2.3.1), and returns the body of the response.
    pub(crate) async fn post(
        &self,
        url: &str,
        client: &Registration,
        metadata: &ProviderMetadata,
        fields: &[(&str, &str)],
    ) -> Result<Result<Vec<u8>, Refusal>, ProviderError> {
        let (mut status, mut body) = send(url, self.build_form(url, client, metadata, fields)?).await?;
        let description = decode::<Refusal>(url, &body).ok().and_then(|refusal| refusal.error_description);
        if client.secret.is_some() && description.is_some_and(|text| text.starts_with(SECRET_NOT_WANTED)) {
            let public = Registration { id: client.id.clone(), secret: None, scopes: client.scopes.clone() };
            (status, body) = send(url, self.build_form(url, &public, metadata, fields)?).await?;
        }
        if status.is_success() {
            return Ok(Ok(body));
        }
        let refusal = decode::<Refusal>(url, &body);
        let code = refusal.as_ref().map_or("", |refusal| &refusal.error);
        if code == "invalid_client" || status == StatusCode::UNAUTHORIZED && code != "invalid_grant" {
            let cause = format!("it refuses the client {:?}; check clientId and clientSecret", client.id);
            return Err(ProviderError::misconfigured(url, cause));
        }
        refusal.map(Err)
    }

    fn build_form(
        &self,
        url: &str,
        client: &Registration,
        metadata: &ProviderMetadata,
        fields: &[(&str, &str)],
    ) -> Result<RequestBuilder, ProviderError> {
        let mut request =
            self.http.post(self.parse_endpoint(url)?).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut fields = [fields, &[("client_id", &client.id)]].concat();
        if let Some(secret) = &client.secret {
            // The form comes first, because providers disagree on the encoding of the header.
            if metadata.token_endpoint_auth_methods_supported.iter().flatten().any(|it| it == "client_secret_post") {
                fields.push(("client_secret", secret));
            } else {
                let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encode(&client.id), Some(encode(secret)));
            }
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        Ok(request.body(form))
    }
}

pub(crate) fn is_issuer_url(url: &str) -> bool {
    parse_secure_url(url).is_some() && !url.contains(['?', '#', '@']) && !url.contains("/.well-known/")
}

/// Accepts HTTPS, and HTTP on this machine.
fn parse_secure_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| {
        url.scheme() == "https" || url.scheme() == "http" && url.host_str().is_some_and(model::address::is_localhost)
    })
}

async fn send(url: &str, request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), ProviderError> {
    let explain = |error: reqwest::Error| match ConnectFailure::from_error(&error) {
        cause @ (ConnectFailure::Lookup | ConnectFailure::Other(_) | ConnectFailure::Timeout) => {
            ProviderError::unreachable(url, cause)
        }
        cause @ ConnectFailure::UnknownCa => ProviderError::misconfigured(
            url,
            format!("{cause}; put its CA in the setting caFile, in caCert of a policy, or in --issuer-ca-cert-file"),
        ),
        cause => ProviderError::misconfigured(url, cause),
    };
    let mut response = request.header(ACCEPT, ACCEPTED_TYPES).send().await.map_err(explain)?;
    let status = response.status();
    let mut body = Vec::new();
    if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
        return Err(ProviderError::unreachable(url, format!("it answers {status}")));
    }
    while let Some(chunk) = response.chunk().await.map_err(explain)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(ProviderError::misconfigured(url, format!("its response exceeds {RESPONSE_BYTES_MAX} bytes")));
        }
    }
    Ok((status, body))
}

pub(crate) fn decode<T: DeserializeOwned>(url: &str, body: &[u8]) -> Result<T, ProviderError> {
    serde_json::from_slice(body)
        .map_err(|error| ProviderError::misconfigured(url, format!("its response is invalid: {error}")))
}
