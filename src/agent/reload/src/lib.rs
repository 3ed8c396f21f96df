//! Replaces the agent and Envoy while the proxy serves.
//!
//! 1. `command` asks the `supervisor`, which is the process of `kuma-dp run`, over its `control` socket.
//! 2. That starts a `successor` process from the files on disk. It gets the listening sockets from the `broker` of the serving
//!    generation, and its configuration on a standby stream.
//! 3. When the successor is ready, the two swap their roles (`handover`). Until then, the serving one has given up nothing.

mod broker;
pub(crate) mod command;
mod control;
mod handover;
mod shared_memory;
mod start;
mod successor;
mod supervisor;

pub(crate) use handover::Handover;
pub(crate) use start::{open_work_dir, supervise};
