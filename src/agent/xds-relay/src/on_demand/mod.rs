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
//! - `filter` decides what Envoy gets, `withheld` stores the rest, and `fallbacks` its previous versions.
//!   `resources` reads the resources. They do no I/O.
//! - `passthrough` makes Envoy hold connections to withheld services, with the configuration in `hold`. `reentry` lets
//!   their first data pass.
//! - `loader` takes the requests for services, and remembers them across restarts.

mod fallbacks;
mod filter;
mod hold;
mod loader;
mod passthrough;
mod reentry;
mod resources;
mod streams;
#[cfg(test)]
mod tests;
mod withheld;

pub(crate) use hold::{DELAY_SERVICE, HOLD_SERVICE, add_reentry_listener};
pub use loader::ServiceLoader;
pub(crate) use reentry::confirm_headers;
pub(crate) use streams::filter_streams;
