//! Health discovery (HDS): proxies report the health of their workloads, and their Dataplanes are updated. A proxy that is
//! about to stop sends a stop notice, and then gets no new requests. A machine can also drain its instance.

mod drain_request;
mod instance_state;
mod message;
mod service;
mod stop_notice;
mod update;
mod watchers;

pub use drain_request::MachineDrainError;
pub(crate) use drain_request::handle_drain_request;
pub use instance_state::{InboundReachability, InstanceState};
pub(crate) use instance_state::{check_inbounds, read_instance_state};
pub use service::HealthService;
pub(crate) use stop_notice::handle_stop_notice;
pub(crate) use watchers::{Watchers, follow};
