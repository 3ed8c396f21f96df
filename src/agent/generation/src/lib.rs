//! A generation is one agent with its Envoy. The process of `kuma-dp run` has the first, and each reload starts another process
//! with the next. This module has what the parts of an agent need to know about that; `reload` has the procedure.

mod current;
pub(crate) mod hot_restart;
mod messages;
pub(crate) mod sockets;

pub(crate) use current::{Generation, Phase, directory};
pub(crate) use messages::{GenerationReport, Inheritance, Order};
