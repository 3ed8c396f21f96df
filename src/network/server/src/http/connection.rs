//! One connection: its TLS handshake, and its requests.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures::future::{BoxFuture, FutureExt};
use hyper::Version;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::GracefulConnection;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, Interest};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tower::ServiceExt;

use crate::http::connection_drain::ConnectionDrain;
use crate::http::handshake_log::HandshakeLog;
use crate::http::settings::{Http2Settings, HttpServerSettings, HttpVersions};
use crate::http::socket_owner::is_owner_trusted;
use crate::http::timed_stream::{Busy, TimedStream};
use crate::limits::{Client, LimitedStream};

/// Maximum size of the request line and headers in HTTP/1.1. A connection can keep two buffers of this size.
const HEADERS_LEN_MAX: usize = 32 * 1024;
/// The memory that the decoded headers of an HTTP/2 request can use. On the wire each can be one byte.
const HTTP2_REQUEST_BYTES: usize = 48 * 1024;

/// The connection that a request came from, in the extensions of the request.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// The address of the client.
    pub peer: SocketAddr,
    /// Whether the connection uses TLS.
    pub tls: bool,
    /// Whether the client runs on this machine, as root or as the user of this process. Servers of proxies and zones do not ask.
    pub is_owner_trusted: bool,
}

/// The name that the client asked for in its TLS handshake (SNI), in the extensions of its requests.
#[derive(Clone, Debug)]
pub struct TlsServerName(pub Arc<str>);

/// The verified certificate of the client in DER, in the extensions of its requests.
#[derive(Clone, Debug)]
pub struct TlsClientCertificate(pub Arc<[u8]>);

/// What the client has sent in its TLS handshake.
#[derive(Clone, Default)]
struct Handshake {
    server_name: Option<TlsServerName>,
    certificate: Option<TlsClientCertificate>,
}

/// What all connections of a server share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) router: Router,
    pub(crate) settings: HttpServerSettings,
    /// Cancelled when the server stops: open requests are still answered.
    pub(crate) stopping: CancellationToken,
    pub(crate) handshakes: HandshakeLog,
}

/// Makes the TLS handshake of a new connection. If that succeeds, the result serves it until it ends.
pub(crate) async fn accept(
    stream: LimitedStream<TcpStream>,
    peer: SocketAddr,
    shared: Arc<Shared>,
) -> Option<BoxFuture<'static, ()>> {
    if let Err(error) = stream.tcp().set_nodelay(true) {
        tracing::debug!(%peer, %error, "could not set TCP_NODELAY");
    }
    let client = stream.client().clone();
    let is_owner_trusted = matches!(shared.settings.versions, HttpVersions::Http1(_))
        && stream.tcp().local_addr().is_ok_and(|server| is_owner_trusted(peer, server));
    let connection = Connection { peer, tls: shared.settings.tls.is_some(), is_owner_trusted };
    let Some(config) = shared.settings.tls.clone() else {
        return Some(serve_http(stream, connection, Handshake::default(), client, &shared));
    };
    let handshake = async {
        // A client that has waited in the backlog may have chosen another replica meanwhile.
        if stream.tcp().ready(Interest::READABLE).await?.is_read_closed() {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        // The state of TLS is large. Without the box, there would be room for it at each place that it is moved to.
        TlsAcceptor::from(config).accept(stream).await.map(Box::new)
    };
    match tokio::time::timeout(shared.settings.tls_timeout, handshake).await {
        Ok(Ok(stream)) => {
            let tls = stream.get_ref().1;
            let server_name = tls.server_name().map(|name| TlsServerName(name.into()));
            let certificate = tls.peer_certificates().and_then(<[_]>::first);
            let certificate = certificate.map(|der| TlsClientCertificate(der[..].into()));
            return Some(serve_http(stream, connection, Handshake { server_name, certificate }, client, &shared));
        }
        Ok(Err(error)) => shared.handshakes.failed(shared.settings.name, peer, &error),
        Err(_) => {
            client.count_timeout();
            tracing::debug!(server = shared.settings.name, %peer, "TLS handshake took too long");
        }
    }
    None
}

fn serve_http<S>(
    stream: S,
    connection: Connection,
    handshake: Handshake,
    client: Client,
    shared: &Shared,
) -> BoxFuture<'static, ()>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let Shared { router, settings, stopping, .. } = shared;
    let entered = settings.connections.enter();
    let drain = entered.drain.clone();
    let stopping = stopping.clone();
    let server = settings.name;
    let peer = connection.peer;
    let requests = Requests { router: router.clone(), connection, handshake, client, drain: drain.clone() };
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).max_buf_size(HEADERS_LEN_MAX);
    let served = match settings.versions {
        HttpVersions::Http1(timeouts) => {
            let busy = Busy::default();
            let stream = TimedStream::new(stream, timeouts, busy.clone());
            // The stream has its own timer: hyper's limit would also apply between requests.
            builder.http1().header_read_timeout(None);
            let service = tower::service_fn(move |request| answer(requests.clone(), request, busy.clone()));
            let builder = builder.http1_only();
            let served = builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
            // HTTP/1.1 has no GOAWAY, so an endless response must end by itself.
            until_drained(Box::pin(served.into_owned()), drain, stopping, ConnectionDrain::close).boxed()
        }
        HttpVersions::Http1And2(conf) => {
            let Http2Settings { read_header_timeout, ping_interval, pong_timeout, windows, streams_max, .. } = conf;
            builder.http1().header_read_timeout(Some(read_header_timeout));
            let mut http2 = builder.http2();
            http2.timer(TokioTimer::new()).keep_alive_interval(Some(ping_interval)).keep_alive_timeout(pong_timeout);
            http2.initial_stream_window_size(windows.0).initial_connection_window_size(windows.1);
            http2.max_concurrent_streams(streams_max).max_send_buf_size(conf.send_buffer_bytes);
            let service = tower::service_fn(move |request| requests.clone().answer(request));
            let service = TowerToHyperService::new(service);
            let served = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
            until_drained(Box::pin(served.into_owned()), drain, stopping, |_| {}).boxed()
        }
    };
    Box::pin(async move {
        let _entered = entered;
        if let Err(error) = served.await {
            tracing::debug!(server, %peer, %error, "connection ended");
        }
    })
}

/// Serves a connection until it ends. When the connection is to be closed, or the server stops, open requests are
/// still answered, and the client opens a new connection for the next one.
async fn until_drained<C: GracefulConnection>(
    mut connection: Pin<Box<C>>,
    drain: ConnectionDrain,
    stopping: CancellationToken,
    on_drain: fn(&ConnectionDrain),
) -> Result<(), C::Error> {
    // A task is cheaper to poll than two tokens, which take locks.
    let watched = drain.clone();
    let drained =
        AbortOnDropHandle::new(tokio::spawn(async move { stopping.run_until_cancelled(watched.closed()).await }));
    tokio::select! {
        ended = connection.as_mut() => return ended,
        _ = drained => connection.as_mut().graceful_shutdown(),
    }
    on_drain(&drain);
    if drain.is_aborted() { Ok(()) } else { connection.await }
}

/// Answers the requests of a connection.
#[derive(Clone)]
struct Requests {
    router: Router,
    connection: Connection,
    handshake: Handshake,
    client: Client,
    drain: ConnectionDrain,
}

impl Requests {
    /// Answers a request, and adds its connection to the extensions.
    async fn answer(self, mut request: Request<Incoming>) -> Result<Response, Infallible> {
        if request.version() == Version::HTTP_2 {
            self.client.count_received(HTTP2_REQUEST_BYTES);
        }
        let extensions = request.extensions_mut();
        extensions.insert(self.connection);
        if let Some(certificate) = self.handshake.certificate {
            extensions.insert(certificate);
        }
        if let Some(name) = self.handshake.server_name {
            extensions.insert(name);
        }
        extensions.insert(self.client);
        extensions.insert(self.drain);
        self.router.oneshot(request).await
    }
}

/// Answers a request. Timeouts of the client are paused meanwhile.
async fn answer(requests: Requests, request: Request<Incoming>, busy: Busy) -> Result<Response, Infallible> {
    busy.begin();
    let response = requests.answer(request).await;
    busy.end();
    response
}
