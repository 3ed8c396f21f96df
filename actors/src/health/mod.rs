//! Health discovery (HDS): proxies report the health of their workloads, and their Dataplanes are updated. A proxy that is
//! about to stop sends a stop notice, and then gets no new requests.

mod instance_state;
mod message;
mod service;
mod stop_notice;
mod update;
mod watchers;

pub use instance_state::InstanceState;
pub(crate) use instance_state::read_instance_state;
pub use service::HealthService;
pub(crate) use stop_notice::handle_stop_notice;
pub(crate) use watchers::{Watchers, follow};
