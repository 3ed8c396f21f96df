//! Simulated proxies, in a worker process. They share the machine with the control plane, so they decode as little as they can.

mod board;
mod calls;
mod goal;
mod messages;
mod node;
mod proxy;
mod stream;
mod wire;
mod worker;

pub(crate) use calls::build_report;
pub(crate) use goal::{Goal, Subject};
pub(crate) use messages::{Behavior, Launch, Order, Progress, Reply, Role, Setup, Traffic};
pub(crate) use node::MEMORY_BYTES;
pub(crate) use worker::serve;
