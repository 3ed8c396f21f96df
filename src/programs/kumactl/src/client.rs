//! The HTTP client for a control plane.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use failover::{AddressList, ConnectFailure, Connector, SendError};
use identity::client_tls::{Trust, client_config};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use crate::config::ApiServer;
use crate::version::VERSION;

/// Timeout for uploads.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(600);

/// An error response of the control plane.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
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

/// A client of one control plane.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    connector: Connector,
    timeout: Duration,
}

/// A response and its status.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) body: String,
}

impl Client {
    /// A client for an API server; a `timeout` of zero means none.
    ///
    /// # Errors
    /// If the URL, the certificates or the headers are invalid.
    pub(crate) fn new(server: &ApiServer, timeout: Duration) -> Result<Self> {
        let connector = Connector::new(addresses(&server.url)?, tls(server)?).with_headers(headers(server)?);
        Ok(Self { connector, timeout })
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        build: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response> {
        let is_write = method != Method::GET;
        let timed =
            |request: RequestBuilder| if self.timeout.is_zero() { request } else { request.timeout(self.timeout) };
        let sent = self.connector.send(method, path, |request| build(timed(request))).await;
        sent.map_err(|error| match &error {
            SendError::Unreachable(all) => anyhow!("{error}. {}", all.cause().remedy("--address", "--ca-cert-file")),
            SendError::Interrupted { .. } if is_write => {
                anyhow!("{error}. The change may have been applied: check that before you repeat it")
            }
            SendError::Interrupted { .. } => error.into(),
        })
    }

    /// Sends a request with an optional JSON body.
    ///
    /// # Errors
    /// If the control plane cannot be reached.
    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<String>) -> Result<Answer> {
        let with_body = |request: RequestBuilder| match &body {
            Some(body) => request.header("Content-Type", "application/json").body(body.clone()),
            None => request,
        };
        let response =
            self.request(method, path, |request| with_body(request).header("Accept", "application/json")).await?;
        let status = response.status();
        let body = response.text().await.map_err(explain)?;
        Ok(Answer { status, body })
    }

    /// Requests a path, and returns the response before its body is read.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn download(&self, path: &str) -> Result<reqwest::Response> {
        let response = self.request(Method::GET, path, |request| request).await?;
        if response.status().as_u16() < 400 {
            return Ok(response);
        }
        let status = response.status();
        let body = response.text().await.map_err(explain)?;
        Err(Answer { status, body }.error())
    }

    /// Sends a body that is not JSON. It has its own timeout, because it may take long.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn upload(&self, path: &str, body: Vec<u8>) -> Result<String> {
        let build = |request: RequestBuilder| {
            let request = request.header("Accept", "application/json").timeout(UPLOAD_TIMEOUT);
            request.header("Content-Type", "application/octet-stream").body(body.clone())
        };
        let response = self.request(Method::POST, path, build).await?;
        let status = response.status();
        let body = response.text().await.map_err(explain)?;
        Answer { status, body }.success()
    }

    /// The body at a path.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn get(&self, path: &str) -> Result<String> {
        self.send(Method::GET, path, None).await?.success()
    }

    /// The JSON at a path.
    ///
    /// # Errors
    /// As [`Client::get`], and if the body is not JSON.
    pub(crate) async fn get_json(&self, path: &str) -> Result<Value> {
        serde_json::from_str(&self.get(path).await?).with_context(|| format!("the answer to {path} is not JSON"))
    }
}

impl Answer {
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
            _ => anyhow!("({}): {}", self.status.as_u16(), self.body),
        }
    }
}

/// Returns only the innermost cause, because the outer ones say nothing more.
fn explain(error: reqwest::Error) -> anyhow::Error {
    anyhow!("the response of the control plane is incomplete: {}", ConnectFailure::of(&error))
}

/// Parses the URLs of an API server.
pub(crate) fn addresses(urls: &str) -> Result<AddressList> {
    urls.parse().with_context(|| format!("API Server URL is invalid: {urls}"))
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
        "" => {}
        "tokens" => {
            let token = server.auth_conf.get("token").map_or("", String::as_str);
            let value = HeaderValue::try_from(format!("Bearer {token}")).context("the token is not a valid header")?;
            headers.insert("Authorization", value);
        }
        other => bail!("authentication plugin of type {other:?} not found"),
    }
    headers.entry("user-agent").or_insert(user_agent().try_into()?);
    Ok(headers)
}

fn tls(server: &ApiServer) -> Result<rustls::ClientConfig> {
    let read = |path: &str| std::fs::read_to_string(path).with_context(|| format!("could not read {path}"));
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
        let answer = |body: &str| Answer { status: StatusCode::BAD_REQUEST, body: body.to_owned() };
        assert_eq!(
            answer(body).error().to_string(),
            "Could not process a resource (Resource is not valid)\n* name: cannot be empty"
        );
        assert_eq!(answer("plain").error().to_string(), "(400): plain");
    }
}
