//! The conversions of single resources.

pub(crate) mod dataplane;
mod destinations;
pub(crate) mod gateway;
pub(crate) mod mesh;
pub(crate) mod proxy_patch;
pub(crate) mod resilience;
mod selector_policy;
pub(crate) mod services;
pub(crate) mod target_ref_policy;
pub(crate) mod telemetry;
pub(crate) mod traffic_route;
mod vault;
