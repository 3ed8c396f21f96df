//! A delta xDS stream on its own TLS connection. Unlike tonic's client, it keeps no buffer as large as its largest message.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::{Buf, BufMut, Bytes};
use failover::{AddressList, connect_stream};
use futures::StreamExt;
use futures::channel::mpsc;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use identity::client_tls::{Trust, client_config};
use prost::Message;
use tokio::sync::{Semaphore, watch};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;

use super::messages::Behavior;

const URL: &str = "https://localhost/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";

const WINDOW_BYTES: u32 = 1 << 20;

/// The interval and the timeout of the pings of `kuma-dp`.
const PING: Duration = Duration::from_secs(8);

/// Opens streams to replicas on this machine, and chooses among them with the code of `kuma-dp`.
pub(super) struct Dialer {
    tls: ClientConfig,
    /// Each worker has its own, because the number of local ports is limited for each destination.
    host: String,
    addresses: watch::Sender<Option<AddressList>>,
    handshakes: Semaphore,
    pings: bool,
}

pub(super) struct Stream {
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
        Ok(Self { tls, host: format!("127.0.{worker}.1"), addresses: watch::Sender::default(), handshakes, pings })
    }

    pub(super) fn set_ports(&self, ports: &[u16]) -> Result<()> {
        let urls: Vec<_> = ports.iter().map(|port| format!("https://{}:{port}", self.host)).collect();
        self.addresses.send_replace(Some(urls.join(",").parse()?));
        Ok(())
    }

    /// Connects, sends the first requests, and waits until a response begins.
    pub(super) async fn open(
        &self,
        pod: usize,
        attempt: usize,
        token: &str,
        first: impl FnOnce() -> Result<Bytes>,
    ) -> Result<Stream> {
        let _permit = self.handshakes.acquire().await?;
        let addresses = self.addresses.borrow().clone().context("no replica is known")?;
        let tls = connect_stream(&addresses.shuffled(pod as u64).for_attempt(attempt), Some(self.tls.clone())).await?;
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
            .header("authorization", token)
            .body(StreamBody::new(outgoing.map(|data| Ok::<_, Infallible>(Frame::data(data)))))?;
        tokio::spawn(connection);
        let (head, responses) = client.send_request(request).await?.into_parts();
        ensure!(head.status.is_success() && !head.headers.contains_key("grpc-status"), "stream refused: {head:?}");
        let mut stream = Stream { requests, responses, unread: Bytes::new() };
        stream.fill().await?;
        Ok(stream)
    }
}

impl Stream {
    pub(super) fn send(&self, requests: Bytes) -> Result<()> {
        self.requests.unbounded_send(requests).context("the stream has ended")
    }

    /// The next gRPC message.
    pub(super) async fn receive(&mut self) -> Result<Bytes> {
        let mut prefix = self.read(5).await?;
        ensure!(prefix.get_u8() == 0, "a response is compressed");
        self.read(prefix.get_u32() as usize).await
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
            self.unread = frame.into_data().map_err(|end| anyhow!("the stream has ended: {:?}", end.trailers_ref()))?;
        }
        Ok(())
    }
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
