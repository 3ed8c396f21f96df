//! Controllers of services: generated MeshServices, the services behind a MeshMultiZoneService, hostnames,
//! and the status of MeshServices.

pub mod hostnames;
mod label_propagation;
pub mod mesh_services;
pub mod multi_zone_services;
pub mod service_status;
