//! Simulated proxies. They share the machine with the control plane, so they decode as little as they can.

mod board;
mod calls;
mod fleet;
mod goal;
mod node;
mod proxy;
mod stream;
mod wire;

pub(crate) use board::Traffic;
pub(crate) use calls::build_report;
pub(crate) use fleet::Fleet;
pub(crate) use goal::{Goal, Subject};
pub(crate) use node::MEMORY_BYTES;
