//! HTTP servers, with and without TLS.
//!
//! [`HttpServer`] accepts connections and passes requests to a router. It protects the process from its clients:
//! [`limits`] for those that have not authenticated, timeouts for slow ones, and TCP keepalive against dead ones. When it
//! stops, it finishes open requests.
//!
//! Each request has these extensions: the [`Connection`] that it came from, [`limits::Client`] to tell that the client
//! has authenticated, and [`ConnectionDrain`] to close the connection.

mod body;
mod connection;
mod connection_drain;
mod counted_stream;
mod frames;
mod handshake_log;
mod json;
mod open_connections;
mod server;
mod settings;
mod sockets;
mod strangers;
mod timed_stream;
mod unread;

pub use body::{BodyFault, read_body};
pub use connection::{Connection, TlsServerName};
pub use connection_drain::ConnectionDrain;
pub use json::Json;
pub use open_connections::OpenConnections;
pub use server::HttpServer;
pub use settings::{Http2Settings, HttpServerSettings, HttpVersions};
pub use strangers::for_strangers;
pub use timed_stream::ClientTimeouts;
pub use unread::keep;
