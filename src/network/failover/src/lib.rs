//! Connects a client to one replica of a control plane, among all IP addresses of all its URLs.

mod addresses;
mod error;
mod http;
mod race;
mod stream;

pub use addresses::{AddressList, AddressListError};
pub use error::{ConnectFailure, SendError, Unreachable};
pub use http::{Connector, NO_QUORUM_HEADER};
pub use stream::{ByteStream, StreamDialer, connect_stream};
