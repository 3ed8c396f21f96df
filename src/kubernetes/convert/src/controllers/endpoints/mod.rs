//! The endpoints of a MeshService, from the EndpointSlices of its Service.

pub(super) mod handover;
pub(super) mod machines;
pub(super) mod slices;
#[cfg(test)]
mod tests;
