//! The actor of one connected proxy.

mod actor;
mod exchange_log;
mod nack_diagnosis;
mod nacks;
mod propagation_timer;
mod self_check;

pub(crate) use actor::{DataplaneActor, Delivery};
pub(crate) use exchange_log::ExchangeLog;
