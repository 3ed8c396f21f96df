//! The actor of a mesh, its supervisor, and the publisher of its views.

mod actor;
mod addresses;
mod lookups;
pub(crate) mod publisher;
mod supervisor;
pub(crate) mod view;

pub(crate) use supervisor::supervise;
