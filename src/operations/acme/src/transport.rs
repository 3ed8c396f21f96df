//! HTTPS requests to the CA, with the trusted CAs and the HTTP proxy of the control plane's other clients.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use identity::client_tls::{Trust, client_config};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use model::kinds::mesh_gateway::AcmeIssuer;

use crate::error::OrderError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_LEN_MAX: usize = 1 << 20;

pub(crate) struct AcmeTransport(reqwest::Client);

impl AcmeTransport {
    pub(crate) fn new(issuer: &AcmeIssuer) -> Result<Self, OrderError> {
        let tls = client_config(&issuer.ca_certificates.clone().map_or(Trust::System, Trust::Pem), None)?;
        let builder = http_client::connect_outside(tls).https_only(true);
        Ok(Self(builder.user_agent("kuma-cp").timeout(REQUEST_TIMEOUT).build()?))
    }
}

impl HttpClient for AcmeTransport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let client = self.0.clone();
        let (head, body) = request.into_parts();
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let request = client.request(head.method, head.uri.to_string()).headers(head.headers).body(body.to_bytes());
            let response = request.send().await.map_err(|error| Error::Other(error.into()))?;
            Ok(http::Response::from(response).map(|body| Limited::new(body, RESPONSE_LEN_MAX)).into())
        })
    }
}
