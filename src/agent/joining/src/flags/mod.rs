//! The flags that describe a joined proxy. They are also stored, in `proxy.json`.

mod invalid;
mod service;
mod setup;

pub(crate) use service::ServicePortFlag;
pub use setup::{JoinFlags, StateFlags};
pub(crate) use setup::{OutboundFlag, ProxyFlags, StoredFlag};
