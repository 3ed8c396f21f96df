//! Writes the state of connected proxies into DataplaneInsights, in batches.
//!
//! Dataplane actors report changes, and a single task writes the newest state of each stream. Connects and disconnects are
//! written promptly. Message counts are written later and at a limited rate, so that even a thousand proxies put little load on
//! the store.

mod connection;
mod deferred_registration;
mod exchange_log;
mod presence;
mod queue;
mod recorder;
mod transaction;
mod writer;

pub(crate) use connection::{OpenedStream, StreamInsight, mtls};
pub(crate) use deferred_registration::DeferredRegistration;
pub(crate) use exchange_log::ExchangeLog;
pub(crate) use recorder::InsightRecorder;
pub(crate) use writer::InsightWriter;
