//! A delta xDS stream on its own TLS connection. Unlike tonic's client, it keeps no buffer as large as its largest message.

use std::convert::Infallible;
use std::io::Read;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BufMut, Bytes};
use failover::{AddressList, Connector, MOVE_TARGET_TRAILER, StreamDialer};
use flate2::bufread::GzDecoder;
use futures::channel::mpsc;
use futures::stream::{BoxStream, StreamExt};
use http_body_util::{BodyExt, StreamBody};
use hyper::StatusCode;
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use identity::client_tls::{Trust, client_config};
use prost::Message;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;

use super::messages::Behavior;

const URL: &str = "https://localhost/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";

/// The first pause of `kuma-dp` between two questions whether its instance is in service, and how long it goes on asking.
const SERVICE_CHECK_PAUSE: Duration = Duration::from_millis(100);
const SERVICE_CHECK_TIMEOUT: Duration = Duration::from_secs(20);

/// The bootstraps that a worker awaits at a time. Unlike machines, all its proxies have the same address, for which a replica
/// queues only 1,024 requests.
const BOOTSTRAPS_MAX: usize = 500;

const WINDOW_BYTES: u32 = 1 << 20;

/// The interval and the timeout of the pings of `kuma-dp`.
const PING: Duration = Duration::from_secs(8);

/// Opens streams to replicas on this machine, and chooses among them with the code of `kuma-dp`.
pub(super) struct Dialer {
    tls: ClientConfig,
    /// Each worker has its own, because the number of local ports is limited for each destination.
    host: String,
    ports: watch::Sender<Vec<u16>>,
    handshakes: Semaphore,
    bootstraps: Semaphore,
    pings: bool,
}

type RequestBody = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

/// The end of a stream that a replica has sent.
#[derive(Debug, thiserror::Error)]
#[error("the stream has ended: {0:?}")]
pub(super) struct StreamEnd(hyper::HeaderMap);

impl StreamEnd {
    /// The replica to which the proxy is moved.
    pub(super) fn find_target(&self) -> Option<&str> {
        self.0.get(MOVE_TARGET_TRAILER)?.to_str().ok()
    }
}

pub(super) struct Stream {
    /// Sends further requests on the connection of the stream.
    pub(super) client: http2::SendRequest<RequestBody>,
    /// Needs no bound, because the control plane waits for answers before it sends more.
    pub(super) requests: mpsc::UnboundedSender<Bytes>,
    responses: Incoming,
    /// The rest of the last HTTP/2 frame.
    unread: Bytes,
}

impl Dialer {
    pub(super) fn new(worker: u8, Behavior { handshakes, pings }: Behavior) -> Result<Self> {
        let mut tls = client_config(&Trust::InsecureSkipVerify, None)?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        // Real proxies cannot resume each other's sessions.
        tls.resumption = Resumption::disabled();
        let handshakes = Semaphore::new(handshakes.unwrap_or(Semaphore::MAX_PERMITS));
        let bootstraps = Semaphore::new(BOOTSTRAPS_MAX);
        Ok(Self {
            tls,
            host: format!("127.0.{worker}.1"),
            ports: watch::Sender::default(),
            handshakes,
            bootstraps,
            pings,
        })
    }

    pub(super) fn set_ports(&self, ports: Vec<u16>) {
        self.ports.send_replace(ports);
    }

    /// The addresses of the replicas at `host`, in the order of a proxy.
    fn list_addresses(&self, host: &str, pod: usize, attempt: usize) -> Result<AddressList> {
        let urls = Vec::from_iter(self.ports.borrow().iter().map(|port| format!("https://{host}:{port}")));
        Ok(urls.join(",").parse::<AddressList>()?.shuffled(pod as u64).for_attempt(attempt))
    }

    /// Requests a bootstrap on a connection of its own, and returns the status and text of the response.
    pub(super) async fn fetch_bootstrap(
        &self,
        pod: usize,
        attempt: usize,
        request: &serde_json::Value,
    ) -> Result<(StatusCode, String)> {
        let _permits = (self.bootstraps.acquire().await?, self.handshakes.acquire().await?);
        // A bootstrap is refused for a host that is not in the certificate.
        let connector =
            Connector::new(self.list_addresses("127.0.0.1", pod, attempt)?, self.tls.clone()).wait_for_busy_replica();
        let response = connector.send(hyper::Method::POST, "/bootstrap", |builder| builder.json(request)).await?;
        Ok((response.status(), response.text().await?))
    }

    /// Connects, sends the first requests, and waits until a response begins.
    pub(super) async fn open(
        &self,
        pod: usize,
        attempt: usize,
        target: Option<&str>,
        token: &str,
        first: impl FnOnce() -> Result<Bytes>,
    ) -> Result<Stream> {
        let _permit = self.handshakes.acquire().await?;
        let mut dialer = StreamDialer::default();
        target.into_iter().for_each(|target| dialer.prefer(target));
        let tls = dialer.connect(&self.list_addresses(&self.host, pod, attempt)?, Some(self.tls.clone())).await?;
        let (mut client, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(self.pings.then_some(PING))
            .keep_alive_timeout(PING)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(TokioIo::new(tls))
            .await?;
        let (requests, outgoing) = mpsc::unbounded();
        requests.unbounded_send(first()?)?;
        let request = hyper::Request::post(URL)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("grpc-accept-encoding", "gzip")
            .header("authorization", token)
            .body(StreamBody::new(outgoing.map(|data| Ok(Frame::data(data))).boxed()))?;
        tokio::spawn(connection);
        let (head, responses) = client.send_request(request).await?.into_parts();
        ensure!(head.status.is_success() && !head.headers.contains_key("grpc-status"), "stream refused: {head:?}");
        let mut stream = Stream { client, requests, responses, unread: Bytes::new() };
        stream.fill().await?;
        Ok(stream)
    }
}

impl Stream {
    pub(super) fn send(&self, requests: Bytes) -> Result<()> {
        self.requests.unbounded_send(requests).context("the stream has ended")
    }

    /// The next gRPC message, and the bytes that it had on the network.
    pub(super) async fn receive(&mut self) -> Result<(Bytes, usize)> {
        let mut prefix = self.read(5).await?;
        let is_compressed = prefix.get_u8() != 0;
        let len = prefix.get_u32() as usize;
        let message = self.read(len).await?;
        if !is_compressed {
            return Ok((message, len));
        }
        let mut plain = Vec::new();
        GzDecoder::new(&*message).read_to_end(&mut plain)?;
        Ok((plain.into(), len))
    }

    async fn read(&mut self, len: usize) -> Result<Bytes> {
        let mut bytes = Vec::with_capacity(len);
        while bytes.len() < len {
            self.fill().await?;
            bytes.put(self.unread.split_to(self.unread.len().min(len - bytes.len())));
        }
        Ok(bytes.into())
    }

    async fn fill(&mut self) -> Result<()> {
        while self.unread.is_empty() {
            let frame = self.responses.frame().await.context("the stream has ended")??;
            self.unread = frame.into_data().map_err(|end| StreamEnd(end.into_trailers().unwrap_or_default()))?;
        }
        Ok(())
    }
}

/// Asks whether an instance is in service, as `kuma-dp` does when Envoy is ready. `query` names the proxy and its process.
pub(super) async fn check_service(mut client: http2::SendRequest<RequestBody>, query: &str, token: &str) -> Result<()> {
    let start = Instant::now();
    let mut waits = false;
    while start.elapsed() < SERVICE_CHECK_TIMEOUT {
        let request = hyper::Request::post(format!("https://localhost/service-check?{query}&wait={waits}"));
        let request = request.header("authorization", token).body(StreamBody::new(futures::stream::empty().boxed()))?;
        if client.send_request(request).await?.status() != StatusCode::ACCEPTED {
            break;
        }
        waits = true;
        tokio::time::sleep(SERVICE_CHECK_PAUSE + start.elapsed() / 4).await;
    }
    Ok(())
}

/// Encodes requests as consecutive gRPC messages.
pub(super) fn encode(requests: impl Iterator<Item = impl Message>) -> Result<Bytes> {
    let mut bytes = Vec::with_capacity(128);
    for request in requests {
        bytes.put_u8(0);
        bytes.put_u32(request.encoded_len().try_into()?);
        request.encode(&mut bytes)?;
    }
    Ok(bytes.into())
}
