//! The actor of a mesh and its supervisor.

mod actor;
mod addresses;
mod lookups;
mod starts;
mod stored_addresses;
mod supervisor;
pub(crate) mod view;

pub(crate) use supervisor::supervise;
