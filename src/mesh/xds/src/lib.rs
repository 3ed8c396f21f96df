//! Turns the resources of a mesh into Envoy configuration: the view of a mesh, the configuration of each
//! proxy, and the xDS session that delivers it.
//!
//! This crate is pure: no I/O, no clock, no randomness. Times are passed in.

pub mod bootstrap;
pub mod constraints;
pub mod encode;
pub mod envoy;
pub mod excluded_policies;
pub mod generators;
pub mod health;
pub mod inspect;
pub mod json;
pub mod nack_cause;
pub mod names;
pub mod policies;
pub mod proxy_builder;
pub mod proxy_config;
pub mod redact;
pub mod resource_set;
pub mod session;
#[cfg(test)]
pub(crate) mod test_mesh;
pub mod view;

pub use excluded_policies::ExcludedPolicies;
pub use model::Kri;
pub use model::kinds::protocol::{self, Protocol};
pub use proxy_builder::{Counters, IdentitySource, ProxyCache, ProxyInputs, WorkloadIdentity, generate};
pub use proxy_config::{
    ContentHash, EncodedResource, ProxyConfig, ProxyResource, ProxyValues, ResourceType, VersionedResource,
};
pub use redact::Redactor;
pub use resource_set::{Messages, Origin, ResourceSet};
pub use session::Session;
pub use view::{MeshView, Touched, ViewSettings};
