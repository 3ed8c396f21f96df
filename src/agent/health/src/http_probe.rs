//! Sends an `httpGet` to the workload as the kubelet does (`pkg/probe/http` of Kubernetes, and Go's HTTP client).

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use identity::client_tls::{Trust, client_config};
use reqwest::Url;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::probe_connection::Dialer;

/// The kubelet's limit for the requests of one probe, with redirects. A probe that needs more fails.
const REQUESTS_MAX: usize = 10;
/// A response with more headers fails the probe. Go limits only their size, and hyper needs a number.
const HEADERS_MAX: usize = 1000;

/// A request to the workload.
#[derive(Clone)]
pub(crate) struct HttpProbe {
    pub(crate) is_https: bool,
    pub(crate) port: u16,
    /// With the query. It is sent as it is.
    pub(crate) path: String,
    /// Has `Host` only if the probe sets it.
    pub(crate) headers: HeaderMap,
}

impl HttpProbe {
    /// The last response. Redirects are followed to any port and scheme at the address of the Pod, and nowhere else.
    pub(crate) async fn follow(mut self, dialer: &Dialer) -> Result<Response<Incoming>> {
        let has_referer = self.headers.contains_key(header::REFERER);
        for _ in 0..REQUESTS_MAX {
            let response = Box::pin(self.send(dialer)).await?;
            let is_redirect = matches!(response.status().as_u16(), 301..=303 | 307 | 308);
            let location = response.headers().get(header::LOCATION).filter(|value| is_redirect && !value.is_empty());
            let Some(location) = location.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()) else {
                return Ok(response);
            };
            let scheme = if self.is_https { "https" } else { "http" };
            let former = format!("{scheme}://{}{}", SocketAddr::new(dialer.address, self.port), self.path);
            let base = Url::parse(&former)?;
            let next = base.join(&location).context("the Location header is invalid")?;
            if next.host() != base.host() {
                return Ok(response);
            }
            ensure!(matches!(next.scheme(), "http" | "https"), "a redirect has an unsupported scheme");
            // Only a relative redirect keeps the Host of the probe.
            if Url::parse(&location).is_ok() {
                self.headers.remove(header::HOST);
            }
            if !has_referer && (!self.is_https || next.scheme() == "https") {
                self.headers.insert(header::REFERER, former.try_into()?);
            }
            self.is_https = next.scheme() == "https";
            self.port = next.port_or_known_default().unwrap_or_default();
            self.path = next.query().map_or_else(|| next.path().to_owned(), |query| format!("{}?{query}", next.path()));
        }
        bail!("stopped after {REQUESTS_MAX} redirects")
    }

    /// The same for a lifecycle hook, which is repeated without credentials if its HTTPS port answers in plain text.
    pub(crate) async fn follow_as_hook(mut self, dialer: &Dialer) -> Result<Response<Incoming>> {
        let is_plain_text = |error: &anyhow::Error| {
            let cause = error.downcast_ref::<std::io::Error>().and_then(|error| error.get_ref()?.downcast_ref());
            matches!(cause, Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)))
        };
        match self.clone().follow(dialer).await {
            Err(error) if is_plain_text(&error) => {
                self.headers.remove(header::AUTHORIZATION);
                Self { is_https: false, ..self }.follow(dialer).await
            }
            response => response,
        }
    }

    async fn send(&self, dialer: &Dialer) -> Result<Response<Incoming>> {
        let mut request = Request::get(&self.path).body(Empty::<Bytes>::new())?;
        *request.headers_mut() = self.headers.clone();
        let address = HeaderValue::try_from(SocketAddr::new(dialer.address, self.port).to_string())?;
        let host = request.headers_mut().entry(header::HOST).or_insert(address).clone();
        let stream = dialer.connect(self.port).await?;
        if !self.is_https {
            return send_http1(stream, request).await;
        }
        let mut tls = client_config(&Trust::InsecureSkipVerify, None)?;
        tls.dangerous().set_certificate_verifier(Arc::new(UnreadCertificate));
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // An address is not sent as the server name, whatever the Host is.
        let stream = TlsConnector::from(Arc::new(tls)).connect(dialer.address.into(), stream).await?;
        if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            return send_http1(stream, request).await;
        }
        request.headers_mut().remove(header::HOST);
        request.headers_mut().remove(header::CONNECTION);
        *request.uri_mut() = format!("https://{}{}", host.to_str()?, self.path).parse()?;
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender.send_request(request).await?)
    }
}

async fn send_http1<S>(stream: S, request: Request<Empty<Bytes>>) -> Result<Response<Incoming>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut client = http1::Builder::new();
    client.title_case_headers(true).max_headers(HEADERS_MAX);
    client.allow_obsolete_multiline_headers_in_responses(true).ignore_invalid_headers_in_responses(true);
    let (mut sender, connection) = client.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}

/// Does not even parse the certificate: the kubelet accepts X.509 version 1 and short RSA keys, and rustls does not.
#[derive(Debug)]
struct UnreadCertificate;

impl ServerCertVerifier for UnreadCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.supported_schemes()
    }
}
