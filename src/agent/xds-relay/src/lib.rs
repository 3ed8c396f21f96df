//! Envoy's streams to the control plane pass through kuma-dp, on a Unix socket.
//!
//! So Envoy needs no token, CA or addresses of the control plane, and kuma-dp can cache its configuration. Messages are
//! forwarded unchanged (except in `reloads.rs`, `spire.rs` and `filtered_streams.rs`), and each stream of Envoy is one stream
//! to the control plane. Reports about calls travel on it too.

mod address_table;
mod ads;
mod call_recorder;
mod call_reports;
mod codec;
mod filtered_streams;
mod reloads;
mod service_check;
mod setup;
mod socket;
mod spire;
mod upstream;

pub(crate) use address_table::AddressTableReader;
pub(crate) use call_recorder::CallRecorder;
pub(crate) use call_reports::CallReporter;
pub(crate) use service_check::{LASTING_CAUSE_HEADER, ServiceCheck};
pub(crate) use setup::XdsSource;
