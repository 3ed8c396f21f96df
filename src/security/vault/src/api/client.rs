//! Sends requests to Vault.

use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Response, StatusCode, Url};
use rustls::ClientConfig;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::api::error::VaultError;
use crate::api::login::VaultLogin;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 256 << 10;
const REASON_CHARS_MAX: usize = 300;

/// Where Vault is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VaultEndpoint {
    /// A URL without `/v1`.
    pub address: String,
    /// The DNS name in the server's certificate, if it is not the host of `address`.
    pub server_name: Option<String>,
    pub namespace: Option<String>,
}

/// A client with one set of credentials. Call [`Self::authenticate`] before other requests.
pub struct VaultClient {
    http: reqwest::Client,
    base: String,
    namespace: Option<String>,
    pub(crate) login: VaultLogin,
    pub(crate) token: Option<String>,
}

/// The envelope of most responses.
#[derive(Deserialize)]
pub(crate) struct Envelope<T> {
    pub(crate) data: T,
    pub(crate) warnings: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct ErrorList {
    errors: Vec<String>,
}

impl VaultClient {
    /// Creates a client that uses no HTTP proxy and follows no redirect, because both would get its credentials.
    ///
    /// # Errors
    /// If the address is not a URL.
    pub fn new(endpoint: &VaultEndpoint, tls: ClientConfig, login: VaultLogin) -> Result<Self, VaultError> {
        let mut url = Url::parse(&endpoint.address).map_err(VaultError::unreachable)?;
        let mut http = http_client::connect_directly(tls);
        if let Some(name) = &endpoint.server_name {
            http = http.dns_resolver(FixedHost(url.host_str().unwrap_or_default().to_owned()));
            url.set_host(Some(name)).map_err(VaultError::unreachable)?;
        }
        Ok(Self {
            // Load balancers close idle connections after about the time between our requests.
            http: http.timeout(TIMEOUT).pool_idle_timeout(TIMEOUT).build().map_err(VaultError::unreachable)?,
            base: format!("{}/v1", url.as_str().trim_end_matches('/')),
            namespace: endpoint.namespace.clone(),
            login,
            token: None,
        })
    }

    /// Sends a `POST` with a body, or a `GET` without one.
    pub(crate) async fn send<T: DeserializeOwned>(&self, path: &str, body: Option<Value>) -> Result<T, VaultError> {
        let url = format!("{}/{path}", self.base);
        let mut request = body.map_or_else(|| self.http.get(&url), |body| self.http.post(&url).json(&body));
        let headers = [
            ("X-Vault-Request", Some("true")),
            ("X-Vault-Token", self.token.as_deref()),
            ("X-Vault-Namespace", self.namespace.as_deref()),
        ];
        for (name, value) in headers.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            request = request.header(name, value);
        }
        let response = request.send().await.map_err(VaultError::unreachable)?;
        let status = response.status();
        if status.is_redirection() {
            return Err(VaultError::Redirect);
        }
        let malformed = || VaultError::Malformed { path: path.to_owned(), status: status.as_u16() };
        let body = read_body(response).await?.ok_or_else(malformed)?;
        // The errors of the parser quote their input.
        if status.is_success() {
            return serde_json::from_slice(&body).map_err(|_| malformed());
        }
        let reason = serde_json::from_slice(&body).ok().map(|list: ErrorList| self.sanitize(&list.errors.join("; ")));
        Err(match reason {
            _ if status == StatusCode::SERVICE_UNAVAILABLE => {
                VaultError::Unavailable(reason.unwrap_or(status.to_string()))
            }
            Some(reason) => VaultError::Refused { path: path.to_owned(), status: status.as_u16(), reason },
            None => malformed(),
        })
    }

    /// A message of Vault as one short line. It may quote the credential that was sent.
    pub(crate) fn sanitize(&self, message: &str) -> String {
        let credentials = [self.token.as_deref(), self.login.credential()].into_iter().flatten();
        let text = credentials.fold(message.to_owned(), |text, credential| text.replace(credential, "[redacted]"));
        let words: Vec<_> =
            text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|it| !it.is_empty()).collect();
        words.join(" ").chars().take(REASON_CHARS_MAX).collect()
    }
}

/// `None` if it is too long.
async fn read_body(mut response: Response) -> Result<Option<Vec<u8>>, VaultError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(VaultError::unreachable)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Ok(None);
        }
    }
    Ok(Some(body))
}

/// Resolves every name to the addresses of one host.
struct FixedHost(String);

impl Resolve for FixedHost {
    fn resolve(&self, _name: Name) -> Resolving {
        let address = format!("{}:0", self.0);
        Box::pin(async move { Ok(Box::new(tokio::net::lookup_host(address).await?) as Addrs) })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// The error of a login at a server that always gives this response.
    async fn error_for(status: u16, body: String) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let response = (StatusCode::from_u16(status).unwrap(), [("location", "http://127.0.0.2:1/")], body);
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || response)).into_future());
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let tls =
            tls.with_safe_default_protocol_versions().unwrap().with_root_certificates(rustls::RootCertStore::empty());
        let login = VaultLogin::AppRole { mount: "a/".into(), role_id: "r".into(), secret_id: "s3cret".into() };
        let client =
            VaultClient::new(&VaultEndpoint { address, ..Default::default() }, tls.with_no_client_auth(), login);
        client.unwrap().authenticate().await.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn errors_have_no_credentials_and_no_foreign_content() {
        let long = format!(r#"{{"errors": ["{}"]}}"#, "x".repeat(RESPONSE_BYTES_MAX));
        for (status, body, expected) in [
            (307, "", "the server answered with a redirect, which is not followed"),
            (400, r#"{"errors": ["bad\n\ts3cret\u001b"]}"#, "Vault refused auth/a/login (HTTP 400: bad [redacted])"),
            (200, r#"{"auth": "private"}"#, "the response to auth/a/login (HTTP 200) is not from Vault's API"),
            (404, "private", "the response to auth/a/login (HTTP 404) is not from Vault's API"),
            (400, &long, "the response to auth/a/login (HTTP 400) is not from Vault's API"),
            (503, "private", "Vault is unavailable (503 Service Unavailable)"),
        ] {
            assert_eq!(error_for(status, body.to_owned()).await, expected);
        }
    }
}
