//! Connects a client to one reachable replica of a control plane. It tries all IP addresses of all configured URLs.
//!
//! - `addresses` parses the URLs, and resolves them to IP addresses.
//! - `race` tries the addresses in overlapping attempts, as in RFC 8305 (Happy Eyeballs).
//! - `stream` opens a TCP or TLS connection for gRPC.
//! - `http` sends HTTP requests. It chooses the replica with a harmless request first, so that a write is sent only once.
//! - `error` explains why no replica was reached.

mod addresses;
mod error;
mod http;
mod race;
mod stream;

pub use addresses::{AddressList, AddressListError};
pub use error::{ConnectFailure, SendError, Unreachable};
pub use http::{Connector, NO_QUORUM_HEADER};
pub use stream::{ByteStream, MOVE_TARGET_TRAILER, StreamDialer, connect_stream};
