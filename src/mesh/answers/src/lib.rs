//! Answers to the questions of operators: why is it so, and what would a write change?
//!
//! They are computed from the view and the generated configuration that proxies are served from.
//! This crate is pure: no I/O, no clock, no randomness.
//!
//! | directory | what it contains |
//! |---|---|
//! | `access` | whether a port accepts a caller, or one of its requests |
//! | `explain` | where the values of a proxy come from, and what happens to a request |
//! | `gateways` | the routes and instances of gateways, and the backends that deny them |
//! | `neighbors` | who may call a service, and which services it may call |
//! | `observed` | permissions from the callers that were seen, and who of them would be denied |
//! | `preview` | what a write would change for the proxies of a mesh |
//! | `search` | finds the names, addresses and identifiers in a text |
//! | `traffic` | rates of calls, and which of them fail, where and why |

pub mod access;
mod callers;
pub mod explain;
pub mod gateways;
mod json;
pub mod neighbors;
pub mod observed;
mod policy_field;
pub mod preview;
mod route_match;
pub mod search;
pub mod traffic;

pub use policy_field::namespaced_name;
