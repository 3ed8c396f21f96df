//! Policies: one file for each.
//!
//! MeshHTTPRoute and MeshTCPRoute generate the outbounds. All others edit existing resources, in the
//! order of [`POLICIES`]. No policy knows the view of a mesh: each gets what it reads as an argument.

pub mod authorizers;
mod client_routes;
pub mod destinations;
pub mod edit;
pub(crate) mod exclusion;
pub(crate) mod failover;
#[cfg(test)]
mod fixtures;
pub(crate) mod guards;
pub(crate) mod inbound_passthrough;
pub(crate) mod instance_addresses;
pub mod locality;
pub mod mesh_access_log;
pub mod mesh_circuit_breaker;
mod mesh_external_authorization;
pub mod mesh_fault_injection;
pub mod mesh_health_check;
pub mod mesh_http_route;
pub mod mesh_load_balancing_strategy;
pub mod mesh_metric;
pub mod mesh_passthrough;
pub mod mesh_proxy_patch;
pub mod mesh_rate_limit;
mod mesh_request_authentication;
pub mod mesh_retry;
pub mod mesh_tcp_route;
pub mod mesh_timeout;
pub mod mesh_tls;
pub mod mesh_trace;
pub mod mesh_traffic_permission;
pub(crate) mod otel;
mod registry;
mod scope;
mod tcp_ports;
pub(crate) mod validation;

pub use edit::{Edit, ProxyTraits, ProxyTransition, UnappliedPolicies};
pub use registry::{POLICIES, PolicyPlugin, apply};
pub use scope::{Part, Reads};
