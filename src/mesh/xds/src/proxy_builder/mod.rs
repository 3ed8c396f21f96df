//! Generates the configuration of a proxy from the view of its mesh and its inputs: generators make
//! resources, policies edit them, and the result is encoded.
//!
//! [`generate`] never fails as a whole: what cannot be applied is reported with the configuration. Work
//! is done once and cached:
//!
//! - The parts that belong to one proxy are kept in its [`ProxyCache`] until one of their inputs changes:
//!   inbounds, base resources, DNS names and secrets.
//! - Outbounds are shared by all proxies with the same ones, and are made of pieces that are kept from
//!   one view to the next.
//! - A policy that can edit anything (MeshProxyPatch) makes all resources of the proxy its own.

mod apply_policies;
mod assemble;
mod base_resources;
mod context;
mod generate;
mod inbounds;
mod inputs;
mod mesh_cache;
mod outbounds;
mod policy_inputs;
mod proxy_cache;
mod reachable_destinations;
#[cfg(test)]
mod tests;
mod usable_endpoints;

pub(crate) use context::redirection_of;
pub use generate::generate;
pub use inputs::{IdentitySource, ProxyInputs, WorkloadIdentity};
pub use mesh_cache::Counters;
pub(crate) use mesh_cache::MeshCache;
pub use proxy_cache::ProxyCache;
