//! Controllers of services: generated MeshServices, the services behind a MeshMultiZoneService, virtual addresses,
//! hostnames, the status of MeshServices, and the addresses at which other zones reach them. `drain` is no controller: it plans
//! the writes with which operators start and end the maintenance of an instance.

pub mod capacity;
pub mod count_pacer;
pub mod drain;
pub mod hostnames;
mod label_propagation;
pub mod mesh_services;
pub mod multi_zone_services;
pub(crate) mod offline_instances;
pub(crate) mod reconnects;
pub mod routed;
pub mod service_status;
pub(crate) mod vip_allocator;
pub mod zone_addresses;
