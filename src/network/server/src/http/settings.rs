//! The settings of a server.

use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;

use crate::http::open_connections::OpenConnections;
use crate::http::timed_stream::ClientTimeouts;
use crate::limits::Gate;

/// Settings of a server.
#[derive(Clone, Debug)]
pub struct HttpServerSettings {
    /// The name in logs.
    pub name: &'static str,
    /// `None` means plain HTTP.
    pub tls: Option<Arc<ServerConfig>>,
    /// Timeout of the TLS handshake.
    pub tls_timeout: Duration,
    /// The accepted HTTP versions.
    pub versions: HttpVersions,
    /// How long open requests may take during shutdown.
    pub drain_timeout: Duration,
    /// The list of its open connections.
    pub connections: OpenConnections,
    /// Limits for anonymous clients.
    pub gate: Gate,
}

/// Versions of HTTP, with the timeouts for clients.
#[derive(Clone, Copy, Debug)]
pub enum HttpVersions {
    /// HTTP/1.1 only.
    Http1(ClientTimeouts),
    /// HTTP/1.1 and HTTP/2. Streams of HTTP/2 may be idle forever.
    Http1And2(Http2Settings),
}

/// Settings for HTTP/2.
#[derive(Clone, Copy, Debug)]
pub struct Http2Settings {
    /// Timeout for the headers of HTTP/1.1 requests on the same port. It also applies between two requests.
    pub read_header_timeout: Duration,
    /// How often an idle connection is pinged.
    pub ping_interval: Duration,
    /// How long the client may take to answer a ping.
    pub pong_timeout: Duration,
    /// Flow control windows of a stream and of a connection, in bytes.
    pub windows: (u32, u32),
    /// How many bytes of a response are taken from its body before the socket has room for them.
    pub send_buffer_bytes: usize,
    /// Maximum number of open streams of a connection.
    pub streams_max: u32,
    /// The size of the kernel's receive buffers.
    pub receive_buffers: crate::limits::ReceiveBuffers,
}
