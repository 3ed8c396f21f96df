//! HTTPS requests to the CA, with the trusted CAs and the HTTP proxy of the control plane's other clients.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use identity::client_tls::{Trust, client_config};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use model::kinds::mesh_gateway::AcmeIssuer;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::error::OrderError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_LEN_MAX: usize = 1 << 20;

/// Clones share what they know of the last response.
#[derive(Clone)]
pub(crate) struct AcmeTransport {
    client: reqwest::Client,
    /// The errors of the library do not have this header.
    retry_after: watch::Sender<Option<Duration>>,
}

impl AcmeTransport {
    pub(crate) fn new(issuer: &AcmeIssuer) -> Result<Self, OrderError> {
        let tls = client_config(&issuer.ca_certificates.clone().map_or(Trust::System, Trust::Pem), None)?;
        let builder = http_client::connect_outside(tls).https_only(true);
        let client = builder.user_agent("kuma-cp").timeout(REQUEST_TIMEOUT).build()?;
        Ok(Self { client, retry_after: watch::Sender::default() })
    }

    /// The `Retry-After` of the last response.
    pub(crate) fn read_retry_after(&self) -> Option<Duration> {
        *self.retry_after.borrow()
    }

    /// Reads a document that needs no account.
    pub(crate) async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, OrderError> {
        let response = http::Response::from(self.send(self.client.get(url)).await?.error_for_status()?);
        let body = Limited::new(response.into_body(), RESPONSE_LEN_MAX).collect().await.map_err(Error::Other)?;
        Ok(serde_json::from_slice(&body.to_bytes())?)
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> reqwest::Result<reqwest::Response> {
        let response = request.send().await;
        let headers = response.as_ref().ok().map(reqwest::Response::headers);
        self.retry_after.send_replace(headers.and_then(|it| http_client::read_retry_after(it, clock::now())));
        response
    }
}

impl HttpClient for AcmeTransport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let own = self.clone();
        let (head, body) = request.into_parts();
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let request =
                own.client.request(head.method, head.uri.to_string()).headers(head.headers).body(body.to_bytes());
            let response = own.send(request).await.map_err(|error| Error::Other(error.into()))?;
            Ok(http::Response::from(response).map(|body| Limited::new(body, RESPONSE_LEN_MAX)).into())
        })
    }
}
