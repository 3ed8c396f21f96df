//! The actor of one connected proxy.

mod actor;
mod call_reports;
mod nack_diagnosis;
mod nacks;
mod propagation_timer;
mod self_check;

pub(crate) use actor::{DataplaneActor, Delivery};
pub(crate) use call_reports::expire_traffic;
pub use call_reports::read_traffic_clock;
