//! A generation is one agent with its Envoy. The process of `kuma-dp run` has the first, and each reload starts another process
//! with the next. One generation serves at a time.
//!
//! This crate has what the parts of an agent need to know about that; the crate `reload` has the procedure.
//!
//! - [`Generation`] has the [`Phase`] of this process, and exchanges `messages` with its supervisor.
//! - [`Components`] runs the parts of the agent, some of them only while it serves.
//! - [`sockets`] shares listening sockets with the next generation, by Envoy's [`hot_restart`] protocol.

mod components;
mod current;
pub mod hot_restart;
mod messages;
pub mod sockets;

pub use components::Components;
pub use current::{Generation, Phase, directory};
pub use messages::{GenerationReport, Inheritance, Order};
