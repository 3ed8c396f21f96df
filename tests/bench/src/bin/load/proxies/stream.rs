//! A delta xDS stream on its own TLS connection. Unlike tonic's client, it keeps no buffer as large as its largest message.

use std::convert::Infallible;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::{Buf, BufMut, Bytes};
use futures::StreamExt;
use futures::channel::mpsc;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use identity::client_tls::{Trust, client_config};
use prost::Message;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;

const URL: &str = "https://localhost/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";

const WINDOW_BYTES: u32 = 1 << 20;

/// Below the control plane's limits for clients that have not authenticated.
const HANDSHAKES_MAX: usize = 1000;

/// Opens streams to a control plane on this machine.
pub(super) struct Dialer {
    connector: TlsConnector,
    port: u16,
    handshakes: Semaphore,
}

pub(super) struct Stream {
    /// Needs no bound, because the control plane waits for answers before it sends more.
    pub(super) requests: mpsc::UnboundedSender<Bytes>,
    responses: Incoming,
    /// The rest of the last HTTP/2 frame.
    unread: Bytes,
}

impl Dialer {
    pub(super) fn new(ca_pem: String, port: u16) -> Result<Self> {
        let mut config = client_config(&Trust::Pem(ca_pem), None)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), port, handshakes: Semaphore::new(HANDSHAKES_MAX) })
    }

    /// Connects, sends the first requests, and waits until a response begins.
    pub(super) async fn open(&self, token: &str, first: Bytes) -> Result<Stream> {
        let _permit = self.handshakes.acquire().await?;
        let tcp = TcpStream::connect(("127.0.0.1", self.port)).await?;
        tcp.set_nodelay(true)?;
        let tls = self.connector.connect("localhost".try_into()?, tcp).await?;
        let (mut client, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(TokioIo::new(tls))
            .await?;
        let (requests, outgoing) = mpsc::unbounded();
        requests.unbounded_send(first)?;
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
