//! The HTTP client for a control plane.

mod encoding;
mod events;
mod json;
mod settings;
mod token_source;
mod tunnel;
mod warnings;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use failover::{AddressList, ConnectFailure, Connector, SendError};
use hyper::body::Bytes;
use identity::client_tls::{Trust, client_config};
use model::version::VERSION;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use tokio::sync::OnceCell;

pub(crate) use self::encoding::{escaped, query_string};
pub(crate) use self::json::{DecodeError, Json, is_unknown_path};
pub(crate) use self::settings::{KdsSettings, ServerSettings};
pub(crate) use self::token_source::TokenSource;
pub(crate) use self::tunnel::ClusterAddress;
use self::tunnel::Tunnel;
use crate::config::{ApiServer, HOW_TO_CONFIGURE, LOCAL_URL, OIDC_AUTH_TYPE};

/// A command that reads many resources one by one sends so many requests at the same time, because each takes a round trip.
pub(crate) const READS_MAX: usize = 8;
/// Timeout for uploads.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(600);

/// An error response of the control plane.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub(crate) struct ApiError {
    #[serde(default)]
    pub(crate) status: u16,
    pub(crate) title: String,
    #[serde(default)]
    detail: String,
    #[serde(default)]
    details: String,
    #[serde(default)]
    invalid_parameters: Vec<Parameter>,
    #[serde(default)]
    causes: Vec<Cause>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
struct Parameter {
    #[serde(default)]
    field: String,
    #[serde(default)]
    reason: String,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
struct Cause {
    #[serde(default)]
    field: String,
    #[serde(default)]
    message: String,
}

impl ApiError {
    /// The explanation. Older servers send it in another field.
    pub(crate) fn explanation(&self) -> &str {
        if self.detail.is_empty() { &self.details } else { &self.detail }
    }

    /// Invalid fields and the reasons.
    pub(crate) fn violations(&self) -> Vec<(&str, &str)> {
        if self.invalid_parameters.is_empty() {
            self.causes.iter().map(|c| (c.field.as_str(), c.message.as_str())).collect()
        } else {
            self.invalid_parameters.iter().map(|p| (p.field.as_str(), p.reason.as_str())).collect()
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.title, self.explanation())?;
        for (field, reason) in self.violations() {
            write!(f, "\n* {field}: {reason}")?;
        }
        Ok(())
    }
}

impl std::error::Error for ApiError {}

/// An error response whose body is not an [`ApiError`].
#[derive(Debug, thiserror::Error)]
#[error("({}): {body}", status.as_u16())]
struct UnexpectedResponse {
    status: StatusCode,
    body: String,
}

/// A client of one control plane.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    transport: Transport,
    token_source: Option<TokenSource>,
    timeout: Duration,
    index: OnceCell<api_types::ControlPlaneIndex>,
}

#[derive(Clone, Debug)]
enum Transport {
    /// `is_default` means that nobody has configured an address.
    Direct {
        connector: Connector,
        is_default: bool,
    },
    Kubernetes {
        tunnel: Arc<Tunnel>,
        headers: HeaderMap,
    },
}

/// A response and its status.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// The path of the request.
    path: String,
    pub(crate) status: StatusCode,
    pub(crate) body: String,
}

impl Client {
    /// A client for an API server; a `timeout` of zero means none.
    ///
    /// # Errors
    /// If the URL, the certificates or the headers are invalid.
    pub(crate) fn new(server: &ApiServer, timeout: Duration) -> Result<Self> {
        let headers = headers(server)?;
        let transport = match ClusterAddress::parse(&server.url) {
            Some(address) => Transport::Kubernetes { tunnel: Arc::new(Tunnel::new(address)?), headers },
            None => Transport::Direct {
                connector: Connector::new(addresses(&server.url)?, tls(server)?).with_headers(headers),
                is_default: server.url == LOCAL_URL,
            },
        };
        Ok(Self { transport, token_source: TokenSource::find(server)?, timeout, index: OnceCell::new() })
    }

    /// `head` has the method and the headers.
    async fn request(
        &self,
        mut head: http::request::Builder,
        path: &str,
        body: Option<Bytes>,
        timeout: Duration,
    ) -> Result<Response> {
        // The index ignores tokens.
        if let Some(source) = self.token_source.as_ref().filter(|_| path != "/")
            && let Some(authorization) = Box::pin(source.authorize(self)).await?
        {
            head = head.header("Authorization", authorization);
        }
        let response = Box::pin(self.transmit(head, path, body, timeout)).await?;
        warnings::print_new(response.headers());
        Ok(response)
    }

    /// The headers in `head` replace those of the configuration.
    async fn transmit(
        &self,
        head: http::request::Builder,
        path: &str,
        body: Option<Bytes>,
        timeout: Duration,
    ) -> Result<Response> {
        let mut request = head.body(body)?;
        let (connector, is_default) = match &self.transport {
            Transport::Direct { connector, is_default } => (connector, *is_default),
            Transport::Kubernetes { tunnel, headers } => {
                // `Url` escapes the characters that `Uri` refuses.
                let url: http::Uri = reqwest::Url::parse(&format!("{LOCAL_URL}{path}"))?.as_str().parse()?;
                *request.uri_mut() = url.path_and_query().cloned().map(http::Uri::from).unwrap_or_default();
                let own = std::mem::replace(request.headers_mut(), headers.clone());
                request.headers_mut().extend(own);
                return Ok(Box::pin(tunnel.send(request.map(Option::unwrap_or_default), timeout)).await?.into());
            }
        };
        let build = |mut built: RequestBuilder| {
            if !timeout.is_zero() {
                built = built.timeout(timeout);
            }
            if let Some(body) = request.body() {
                built = built.body(body.clone());
            }
            built.headers(request.headers().clone())
        };
        connector.send(request.method().clone(), path, build).await.map_err(|error| match &error {
            SendError::Unreachable(_) if is_default => {
                anyhow!("{error}. Check that the control plane runs on this machine. {HOW_TO_CONFIGURE}")
            }
            SendError::Unreachable(all) => anyhow!("{error}. {}", all.cause().remedy("--address", "--ca-cert-file")),
            SendError::Interrupted { .. } => unanswered(&error.to_string(), request.method() != Method::GET),
        })
    }

    /// Sends a request with an optional JSON body.
    ///
    /// # Errors
    /// If the control plane cannot be reached.
    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<String>) -> Result<Answer> {
        Ok(self.send_if_match(method, path, body, None).await?.0)
    }

    /// The same, if the resource is at the `expected` revision. Also returns the header `Kuma-Revision`.
    ///
    /// # Errors
    /// If the control plane cannot be reached.
    pub(crate) async fn send_if_match(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
        expected: Option<u64>,
    ) -> Result<(Answer, Option<u64>)> {
        let mut head = http::Request::builder().method(method).header("Accept", "application/json");
        if let Some(revision) = expected {
            head = head.header("If-Match", format!("\"{revision}\""));
        }
        if let Some(body) = &body {
            check_size(body.len(), api_types::RESOURCE_BYTES_MAX, "apply fewer resources at a time")?;
            head = head.header("Content-Type", "application/json");
        }
        let response = self.request(head, path, body.map(Bytes::from), self.timeout).await?;
        let revision = response.headers().get("Kuma-Revision").and_then(|value| value.to_str().ok()?.parse().ok());
        Ok((Answer::read(path, response).await?, revision))
    }

    /// Requests a path, and returns the response before its body is read.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn download(&self, path: &str) -> Result<reqwest::Response> {
        let response = self.request(http::Request::builder(), path, None, self.timeout).await?;
        if response.status().as_u16() < 400 {
            return Ok(response);
        }
        Err(Answer::read(path, response).await?.error())
    }

    /// Sends a body that is not JSON. It has its own timeout, because it may take long.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn upload(&self, path: &str, body: Vec<u8>) -> Result<Json> {
        check_size(body.len(), api_types::BACKUP_BYTES_MAX, "stop the control plane, and use `kuma-cp restore`")?;
        let head = http::Request::builder().method(Method::POST).header("Accept", "application/json");
        let head = head.header("Content-Type", "application/octet-stream");
        let response = self.request(head, path, Some(body.into()), UPLOAD_TIMEOUT).await?;
        Answer::read(path, response).await?.json()
    }

    /// The body at a path.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn get(&self, path: &str) -> Result<String> {
        self.send(Method::GET, path, None).await?.success()
    }
}

impl Answer {
    async fn read(path: &str, response: Response) -> Result<Self> {
        Ok(Self { path: path.to_owned(), status: response.status(), body: response.text().await.map_err(explain)? })
    }

    /// The body of a successful response.
    ///
    /// # Errors
    /// An [`ApiError`] if the body is one, otherwise status and body.
    pub(crate) fn success(self) -> Result<String> {
        if self.status.as_u16() < 400 {
            return Ok(self.body);
        }
        Err(self.error())
    }

    /// The error in a response with status 400 or higher.
    pub(crate) fn error(&self) -> anyhow::Error {
        match serde_json::from_str::<ApiError>(&self.body) {
            Ok(error) if !error.title.is_empty() => error.into(),
            _ if self.body.trim().is_empty() => {
                let reason = self.status.canonical_reason().unwrap_or("Error");
                let body = format!("{reason} for {}, without a message: see the log of the server", self.path);
                UnexpectedResponse { status: self.status, body }.into()
            }
            _ => UnexpectedResponse { status: self.status, body: self.body.clone() }.into(),
        }
    }
}

/// The control plane would close the connection, and its answer would be lost.
fn check_size(len: usize, max: usize, remedy: &str) -> Result<()> {
    anyhow::ensure!(len <= max, "nothing was sent, because a request can have at most {} MiB: {remedy}", max >> 20);
    Ok(())
}

/// The error of a request that may have arrived.
fn unanswered(why: &str, is_write: bool) -> anyhow::Error {
    let advice = if is_write { ". The change may have been applied: check that before you repeat it" } else { "" };
    anyhow!("{why}{advice}")
}

/// Returns only the innermost cause, because the outer ones say nothing more.
fn explain(error: reqwest::Error) -> anyhow::Error {
    anyhow!("the response of the control plane is incomplete: {}", ConnectFailure::from_error(&error))
}

/// Parses the URLs of an API server.
pub(crate) fn addresses(urls: &str) -> Result<AddressList> {
    urls.parse().with_context(|| format!("the address of the control plane is invalid: {urls}"))
}

fn user_agent() -> String {
    format!("kumactl/{VERSION} ({}; {}; Kuma/unknown)", std::env::consts::OS, std::env::consts::ARCH)
}

fn headers(server: &ApiServer) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for header in &server.headers {
        let name =
            HeaderName::try_from(&header.key).with_context(|| format!("invalid header name {:?}", header.key))?;
        let value = HeaderValue::try_from(&header.value)
            .with_context(|| format!("invalid value of header {:?}", header.key))?;
        headers.append(name, value);
    }
    match server.auth_type.as_str() {
        "" | OIDC_AUTH_TYPE => {}
        "tokens" => {
            let token = server.auth_conf.get("token").map_or("", String::as_str);
            let value = HeaderValue::try_from(format!("Bearer {token}"))
                .context("the token has characters that are not allowed in an HTTP header")?;
            headers.insert("Authorization", value);
        }
        other => bail!("unknown authType {other:?} in the configuration file: use tokens, or run `kumactl login`"),
    }
    headers.entry("user-agent").or_insert(user_agent().try_into()?);
    Ok(headers)
}

fn tls(server: &ApiServer) -> Result<rustls::ClientConfig> {
    let read = |path: &str| text_files::read(path).with_context(|| format!("could not read {path}"));
    let client = if server.client_cert_file.is_empty() || server.client_key_file.is_empty() {
        None
    } else {
        Some((read(&server.client_cert_file)?, read(&server.client_key_file)?))
    };
    let trust = if server.skip_verify {
        Trust::InsecureSkipVerify
    } else if !server.ca_cert_file.is_empty() {
        Trust::Pem(read(&server.ca_cert_file)?)
    } else if client.is_some() {
        bail!("a client certificate needs a CA certificate (--ca-cert-file) of the control plane");
    } else {
        Trust::System
    };
    let client = client.as_ref().map(|(chain, key)| (chain.as_str(), key.as_str()));
    Ok(client_config(&trust, client)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_control_plane_are_shown_with_their_fields() {
        let body = r#"{"status":400,"title":"Could not process a resource","detail":"Resource is not valid",
                       "invalid_parameters":[{"field":"name","reason":"cannot be empty"}]}"#;
        let answer =
            |body: &str| Answer { path: String::new(), status: StatusCode::BAD_REQUEST, body: body.to_owned() };
        assert_eq!(
            answer(body).error().to_string(),
            "Could not process a resource (Resource is not valid)\n* name: cannot be empty"
        );
        assert_eq!(answer("plain").error().to_string(), "(400): plain");
    }
}
