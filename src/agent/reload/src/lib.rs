//! Replaces the agent and Envoy while the proxy serves, and handles the signals that stop it.
//!
//! 1. `command` asks the `supervisor`, which is the process of `kuma-dp run`, over its `control` socket.
//! 2. The supervisor starts a `successor` process from the files on disk. The successor gets the listening sockets from the
//!    `broker` of the serving generation, and its configuration on a standby stream.
//! 3. When the successor is ready, the two swap their roles (`handover`). Until then, the serving one has given up nothing.

mod broker;
mod command;
mod control;
mod handover;
mod shared_memory;
mod start;
mod successor;
mod supervisor;

pub use command::request_reload;
pub use handover::Handover;
pub use start::{open_work_dir, run_successor, supervise};
pub use successor::SuccessorFailed;
