//! Gives Envoy a service only when the workload first uses it. `docs/develop/on-demand.md` explains the design.
//!
//! ```text
//! control plane or cache <-> relay <-> ServiceFilter <-> Envoy
//!                                           ^             |
//!                         DNS lookup -> ServiceLoader <- held connection
//! ```
//!
//! To the relay, the filter is an Envoy that runs the whole configuration. So the control plane and the cache work as without it.
//!
//! - `filter` decides what Envoy gets, and `withheld` stores the rest. `resources` reads the resources. They do no I/O.
//! - `passthrough` makes Envoy hold connections to withheld services, with the configuration in `hold`.
//! - `loader` takes the requests for services, and remembers them across restarts.

mod filter;
mod hold;
mod loader;
mod passthrough;
mod resources;
#[cfg(test)]
mod tests;
mod withheld;

pub(crate) use filter::{FilterAction, ServiceFilter};
pub(crate) use hold::{DELAY_SERVICE, HOLD_SERVICE, add_reentry_listener};
pub use loader::ServiceLoader;
