//! Accepts connections, and finishes open requests during shutdown.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures::future::{FutureExt, select_all};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::http::connection::{self, Shared};
use crate::http::handshake_log::HandshakeLog;
use crate::http::settings::{HttpServerSettings, HttpVersions};
use crate::http::sockets;
use crate::limits::{LimitedListener, LimitedStream, ReceiveBuffers};

/// After this time without traffic, the kernel checks whether the client is still there (TCP keepalive).
const KEEPALIVE: Duration = Duration::from_secs(15);
/// Time between keepalive probes. After nine without an answer the connection is closed.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(3);
/// An HTTP/2 connection is closed when its client has acknowledged neither data nor keepalive probes for this long. The kernel sends
/// no probes while data is unacknowledged, and would retransmit that to a dead machine for 15 minutes.
#[cfg(target_os = "linux")]
const SILENCE_TIMEOUT: Duration = Duration::from_secs(24);

/// Accepting pauses while so many connections wait for each runtime. The others wait in the kernel, where they need little memory, no
/// timeout runs, and they do not evict those that are in the middle of their handshakes. With fewer, the work for connected
/// clients would leave so little time for handshakes that clients give up.
const UNSTARTED_MAX: usize = 64;

/// A server whose port is bound. It does not serve yet.
#[derive(Debug)]
pub struct HttpServer {
    listener: LimitedListener,
    other_loopback: Option<TcpSocket>,
    settings: HttpServerSettings,
    runtimes: Vec<Handle>,
}

impl HttpServer {
    /// Binds the port. As in Go, `0.0.0.0` and `::` both mean all interfaces, with IPv6 if the machine has it.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub async fn bind(address: SocketAddr, settings: HttpServerSettings) -> io::Result<Self> {
        let listener = sockets::listen(address)?;
        let other_loopback = sockets::hold_other_loopback(listener.local_addr()?)?;
        Ok(Self { other_loopback, ..Self::from_listener(listener, settings)? })
    }

    /// Uses a socket that listens already.
    ///
    /// # Errors
    /// If its options cannot be set.
    pub fn from_listener(listener: TcpListener, settings: HttpServerSettings) -> io::Result<Self> {
        // Accepted connections inherit this option.
        let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_INTERVAL);
        if let Err(error) = SockRef::from(&listener).set_tcp_keepalive(&keepalive) {
            tracing::warn!(server = settings.name, %error, "dead connections are noticed late");
        }
        #[cfg(target_os = "linux")]
        if matches!(settings.versions, HttpVersions::Http1And2(_))
            && let Err(error) = SockRef::from(&listener).set_tcp_user_timeout(Some(SILENCE_TIMEOUT))
        {
            tracing::warn!(server = settings.name, %error, "dead connections are noticed late");
        }
        let buffers = match settings.versions {
            HttpVersions::Http1(_) => ReceiveBuffers::Small,
            HttpVersions::Http1And2(http2) => http2.receive_buffers,
        };
        let listener = LimitedListener::new(listener, settings.gate.clone(), buffers)?;
        Ok(Self { listener, other_loopback: None, settings, runtimes: Vec::new() })
    }

    /// Spreads its connections over these runtimes. By default they run where the server does.
    #[must_use]
    pub fn with_runtimes(self, runtimes: Vec<Handle>) -> Self {
        Self { runtimes, ..self }
    }

    /// The name in logs.
    pub fn name(&self) -> &'static str {
        self.settings.name
    }

    /// The address that it listens on.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `stop`, then finishes open requests. Returns `false` if some were still open after the timeout:
    /// their connections are closed.
    pub async fn run(self, router: Router, stop: CancellationToken) -> bool {
        let Self { listener, other_loopback, settings, runtimes } = self;
        let name = settings.name;
        let drain_timeout = settings.drain_timeout;
        let stopping = CancellationToken::new();
        let abort = CancellationToken::new();
        let tasks = TaskTracker::new();
        if let Ok(address) = listener.local_addr() {
            tracing::info!(server = name, %address, tls = settings.tls.is_some(), "serving");
        }
        let shared =
            Arc::new(Shared { router, settings, stopping: stopping.clone(), handshakes: HandshakeLog::default() });
        let runtimes = if runtimes.is_empty() { vec![Handle::current()] } else { runtimes };
        let mut runtimes = Vec::from_iter(runtimes.iter().map(|it| (it, Arc::new(Semaphore::new(UNSTARTED_MAX)))));
        loop {
            runtimes.rotate_left(1);
            let next = async {
                let (permit, first_free, _) =
                    select_all(runtimes.iter().map(|(_, unstarted)| Arc::clone(unstarted).acquire_owned().boxed()))
                        .await;
                let (runtime, _) = runtimes[first_free];
                (permit, runtime, accept_for(&listener, runtime).await)
            };
            let Some((permit, runtime, (stream, peer))) = stop.run_until_cancelled(next).await else { break };
            // While a request waits for its answer, nobody may read the stream and notice that it is closed.
            let closed = stream.client().clone().closed();
            // The future is large. On the heap, it is freed after the handshake.
            let handshake = Box::pin(connection::accept(stream, peer, Arc::clone(&shared)));
            // In a task of its own, so that the two rare events below are not polled for each message.
            let connection = AbortOnDropHandle::new(runtime.spawn(async move {
                drop(permit);
                let Some(requests) = handshake.await else { return };
                requests.await;
            }));
            let abort = abort.child_token();
            tasks.spawn(async move {
                tokio::select! {
                    _ = connection => {}
                    () = closed => {}
                    () = abort.cancelled() => {}
                }
            });
        }
        drop((listener, other_loopback));
        tasks.close();
        stopping.cancel();
        let is_drained = tokio::time::timeout(drain_timeout, tasks.wait()).await.is_ok();
        abort.cancel();
        tracing::info!(server = name, is_drained, "stopped");
        is_drained
    }
}

/// A socket gets its events from the runtime that is current when it is accepted.
async fn accept_for(listener: &LimitedListener, runtime: &Handle) -> (LimitedStream<TcpStream>, SocketAddr) {
    let mut accept = std::pin::pin!(listener.accept());
    std::future::poll_fn(|cx| {
        let _entered = runtime.enter();
        accept.as_mut().poll(cx)
    })
    .await
}

#[cfg(test)]
mod tests {
    use crate::limits::{Gate, GateLimits};
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::sync::Notify;

    use super::*;
    use crate::http::{ClientTimeouts, OpenConnections};

    async fn bound(drain_timeout: Duration) -> HttpServer {
        let timeouts = ClientTimeouts { headers: Some(Duration::from_secs(5)), ..ClientTimeouts::default() };
        let settings = HttpServerSettings {
            name: "test server",
            tls: None,
            tls_timeout: Duration::from_secs(10),
            versions: HttpVersions::Http1(timeouts),
            drain_timeout,
            connections: OpenConnections::default(),
            gate: Gate::new("test", GateLimits { anonymous: 1, ..GateLimits::default() }),
        };
        HttpServer::bind(([127, 0, 0, 1], 0).into(), settings).await.unwrap()
    }

    #[tokio::test]
    async fn the_kernel_checks_whether_the_client_is_there() {
        let bound = bound(Duration::ZERO).await;
        let client = TcpStream::connect(bound.address().unwrap());
        let (client, accepted) = tokio::join!(client, bound.listener.accept());
        let _client = client.unwrap();
        let (accepted, _) = accepted;
        let socket = SockRef::from(accepted.tcp());
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), KEEPALIVE);
    }

    #[tokio::test]
    async fn the_kernel_does_not_enlarge_a_receive_buffer() {
        let bound = bound(Duration::ZERO).await;
        let mut client = TcpStream::connect(bound.address().unwrap()).await.unwrap();
        let (mut accepted, _) = bound.listener.accept().await;
        let sent = vec![0; 16 << 20];
        let mut read = vec![0; 16 << 20];
        tokio::try_join!(client.write_all(&sent), accepted.read_exact(&mut read)).unwrap();
        assert_eq!(SockRef::from(accepted.tcp()).recv_buffer_size().unwrap(), 128 << 10);
    }

    /// Stops a server while it answers a request. The answer comes when `finishes` is set.
    async fn stopped_during_a_request(drain_timeout: Duration, finishes: bool) -> (bool, String) {
        let bound = bound(drain_timeout).await;
        let address = bound.address().unwrap();
        let entered = Arc::new(Notify::new());
        let go = Arc::new(Notify::new());
        let entered_in = Arc::clone(&entered);
        let go_in = Arc::clone(&go);
        let handler = get(async move || {
            entered_in.notify_one();
            go_in.notified().await;
            "done"
        });
        let stop = CancellationToken::new();
        let server = tokio::spawn(bound.run(Router::new().route("/", handler), stop.clone()));
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        entered.notified().await;
        stop.cancel();
        if finishes {
            go.notify_one();
        }
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        let is_drained = server.await.unwrap();
        assert!(TcpStream::connect(address).await.is_err());
        (is_drained, answer)
    }

    #[tokio::test]
    async fn an_open_request_is_answered_when_the_server_stops() {
        let (is_drained, answer) = stopped_during_a_request(Duration::from_secs(30), true).await;
        assert!(is_drained);
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("done"), "{answer}");
    }

    #[tokio::test]
    async fn a_request_that_takes_too_long_is_aborted_when_the_server_stops() {
        let (is_drained, answer) = stopped_during_a_request(Duration::from_millis(10), false).await;
        assert_eq!((is_drained, answer.as_str()), (false, ""));
    }

    #[tokio::test]
    async fn a_connection_is_evicted_while_its_request_waits() {
        let bound = bound(Duration::ZERO).await;
        let address = bound.address().unwrap();
        let entered = Arc::new(Notify::new());
        let entered_in = Arc::clone(&entered);
        let handler = get(async move || {
            entered_in.notify_one();
            std::future::pending::<()>().await;
        });
        tokio::spawn(bound.run(Router::new().route("/", handler), CancellationToken::new()));
        let mut first = TcpStream::connect(address).await.unwrap();
        // With a byte of the next request in its buffer, hyper stops reading.
        first.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\nG").await.unwrap();
        entered.notified().await;
        let _second = TcpStream::connect(address).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(20), first.read_u8()).await;
        assert!(ended.expect("the first one ends").is_err());
    }
}
