//! Envoy's streams to the control plane pass through `kuma-dp`, on a Unix socket. So Envoy needs no token, CA or addresses of the
//! control plane, can start without one, and gets a service only at its first use.
//!
//! ```text
//! Envoy <-> socket <-> on_demand <-> kept_listeners <-> ads <-> upstream <-> control plane
//!                                                      cache
//! ```
//!
//! Messages are forwarded unchanged (except in `reloads.rs`, `spire.rs`, `health_reports.rs`, `kept_listeners` and `on_demand`), and each stream of Envoy is one
//! stream to the control plane. A zone ingress can get its configuration from a [`LocalReplica`] instead. Start with `setup.rs`.
//!
//! | directory | what it contains |
//! |---|---|
//! | `cache` | the last configuration on disk, for a start without a control plane |
//! | `calls` | reports about the calls of the application, which travel on the same stream |
//! | `kept_listeners` | keeps connections open when a service gets another port name or address |
//! | `on_demand` | gives Envoy a service only when the workload first uses it |

mod address_table;
mod ads;
mod cache;
mod calls;
mod codec;
mod health_reports;
mod kept_listeners;
mod messages;
mod monitor;
mod on_demand;
mod reloads;
mod replica;
mod service_check;
mod setup;
mod socket;
mod spire;
mod stored;
mod upstream;

pub use address_table::AddressTableReader;
pub use cache::{CacheSettings, ConfigCache};
pub use calls::{CallRecorder, CallReporter};
pub use monitor::ConnectionMonitor;
pub use on_demand::ServiceLoader;
pub use replica::LocalReplica;
pub use service_check::ServiceCheck;
pub use setup::XdsSource;
pub use stored::{delete_configuration, list_config_directories};
