//! Keeps the state of the connected proxies in memory, and stores in DataplaneInsights what outlives a stream.
//!
//! A stored insight describes a running proxy, not its connection. It is written when the proxy starts to serve, renews its
//! certificate, rejects a resource, and is gone. Reconnects, moves between replicas and ACKs write nothing, because every replica
//! would have to apply these writes. The API gets the current connection from the replica that has it, as a [`LiveStream`].
//!
//! - `recorder` takes the reports of dataplane actors, and `queue` holds them.
//! - `disconnects` asks the other replicas whether a proxy that has left is connected there.
//! - `staleness` decides whether a stored insight must be written, `transaction` builds the write, and `writer` commits it.

mod connection;
mod deferred_registration;
mod disconnects;
mod exchange_log;
mod presence;
mod queue;
mod recorder;
mod staleness;
mod transaction;
mod writer;

pub use connection::LiveStream;
pub(crate) use connection::{OpenedStream, StreamInsight, mtls};
pub(crate) use deferred_registration::DeferredRegistration;
pub(crate) use exchange_log::ExchangeLog;
pub(crate) use queue::StreamEnd;
pub(crate) use recorder::InsightRecorder;
pub use recorder::OtherReplicas;
pub(crate) use writer::InsightWriter;
