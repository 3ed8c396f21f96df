//! Which Kuma resources the objects of a cluster stand for.

mod dataplane;
mod derived;
mod endpoints;
mod excluded_ports;
mod finished_pod;
pub mod gateway_api;
mod headless_names;
mod inbounds;
mod mesh_service;
mod mesh_zone_address;
mod node_taint;
mod pod_problems;
mod service_fields;
mod service_upstream;
#[cfg(test)]
mod tests;
mod workload;
mod zone_proxies;

pub use dataplane::{DataplaneError, DataplaneFacts, DataplaneSettings, dataplane, dataplane_object};
pub use derived::{Derived, DerivedObject};
pub use excluded_ports::too_many_excluded_ports;
pub use finished_pod::is_only_sidecar_left;
pub use mesh_service::FindMeshService;
pub use mesh_service::{MeshServiceFacts, MeshServices, mesh_services};
pub use mesh_zone_address::{MeshZoneAddressFacts, UnreachableIngress, mesh_zone_address};
pub use node_taint::CniPods;
pub use pod_problems::{is_incomplete_gateway, pod_warnings, sidecar_failure};
pub use service_fields::protocol::describe_unused_port_names;
pub use service_fields::refusals::{
    OutsideCall, RefusalFacts, RefusedCallers, StrictPorts, is_prometheus, is_scraped, pod_refusal, service_refusals,
};
pub use service_fields::warnings::{ObjectWarning, ServiceWarningFacts, service_warnings};
pub use service_upstream::missing_annotations;
pub use workload::{WorkloadOutcome, workload, workload_name};
