//! Computes the answers to operators' questions, such as why a proxy has a certain value, who may call a service, or what a
//! write would change.
//!
//! The answers come from the same view of the mesh and the same generated configuration that proxies get. This crate is pure:
//! it does no I/O, and uses no clock and no randomness.
//!
//! | directory | what it contains |
//! |---|---|
//! | `permissions` | whether a port accepts a caller, or one of its requests |
//! | `explain` | where the values of a proxy come from, and what happens to a request |
//! | `failover` | where calls go when a zone fails or is drained, and whether a zone can be lost |
//! | `gateways` | the routes and instances of gateways, and the backends that deny them |
//! | `neighbors` | who may call a service, and which services it may call |
//! | `observed` | derives permissions from the observed callers, and finds those that would be denied |
//! | `preview` | what a write would change for the proxies of a mesh |
//! | `search` | finds the names, addresses and identifiers in a text |
//! | `traffic` | rates of calls, and which of them fail, where and why |

mod callers;
mod envoy_config;
pub mod explain;
pub mod failover;
pub mod gateways;
mod json;
pub mod neighbors;
pub mod observed;
pub mod permissions;
mod policy_field;
pub mod preview;
mod route_match;
pub mod search;
pub mod traffic;

pub use policy_field::namespaced_name;
