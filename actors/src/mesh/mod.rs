//! The actor of a mesh, its supervisor, and the publisher of its views.

mod actor;
pub(crate) mod addresses;
mod lookups;
pub(crate) mod publisher;
pub(crate) mod registration_burst;
mod supervisor;
pub(crate) mod view;

pub(crate) use supervisor::supervise;
