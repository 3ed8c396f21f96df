//! Wraps the replica listener's connections for the gRPC server. The wrapper lets a request handler look up which
//! client sent the request.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt};
use server::limits::{Client, LimitedStream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::codegen::http;
use tonic::transport::CertificateDer;
use tonic::transport::server::{Connected, TlsConnectInfo};

#[derive(Debug)]
pub(crate) struct ReplicaStream(pub(crate) LimitedStream<TcpStream>);

/// Performs the TLS handshake of each accepted connection in a separate task, and yields the connections that complete
/// the handshake within `timeout`.
pub(crate) fn handshakes(
    accepted: impl Stream<Item = ReplicaStream>,
    acceptor: TlsAcceptor,
    timeout: Duration,
) -> impl Stream<Item = io::Result<TlsStream<ReplicaStream>>> {
    let begin = move |stream| tokio::spawn(tokio::time::timeout(timeout, acceptor.accept(stream)));
    // No concurrency limit is needed here, because the listener's `Gate` already limits the number of connections.
    accepted.map(begin).buffer_unordered(usize::MAX).filter_map(async |ended| {
        let stream = ended.ok()?.ok()?;
        stream.inspect_err(|error| tracing::debug!(%error, "TLS handshake with a replica failed")).ok().map(Ok)
    })
}

/// The client of a request, and the certificate chain that it presented, leaf first. The chain is `None` for an
/// anonymous client.
pub(crate) fn peer(extensions: &http::Extensions) -> (Client, Option<Arc<Vec<CertificateDer<'static>>>>) {
    let Some(info) = extensions.get::<TlsConnectInfo<Client>>() else { return (Client::default(), None) };
    (info.get_ref().clone(), info.peer_certs().filter(|chain| !chain.is_empty()))
}

impl Connected for ReplicaStream {
    type ConnectInfo = Client;

    fn connect_info(&self) -> Client {
        self.0.client().clone()
    }
}

impl AsyncRead for ReplicaStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for ReplicaStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }
}
