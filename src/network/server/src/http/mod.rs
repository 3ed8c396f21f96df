//! HTTP servers, with and without TLS.
//!
//! [`HttpServer`] accepts connections and passes requests to a router. It protects the process from its clients:
//! [`crate::limits`] for anonymous ones, timeouts for slow ones, and TCP keepalive against dead ones. When it
//! stops, it finishes open requests.
//!
//! Each request has these extensions: the [`Connection`] that it came from, [`crate::limits::Client`] to record that the client
//! has authenticated, and [`ConnectionDrain`] to close the connection.

mod body;
mod connection;
mod connection_drain;
mod handshake_log;
mod json;
mod open_connections;
mod queued;
mod server;
mod settings;
mod socket_owner;
mod sockets;
mod timed_stream;

pub use body::{ReadBodyError, count_response, read_body, read_counted_body};
pub use connection::{Connection, TlsClientCertificate, TlsServerName};
pub use connection_drain::ConnectionDrain;
pub use json::Json;
pub use open_connections::OpenConnections;
pub use queued::{pool_error_response, run_in_pool};
pub use server::HttpServer;
pub use settings::{Http2Settings, HttpServerSettings, HttpVersions};
pub use sockets::{hold_other_loopback, listen};
pub use timed_stream::ClientTimeouts;
