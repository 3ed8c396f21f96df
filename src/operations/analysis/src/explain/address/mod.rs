//! Requests that no outbound takes: to the addresses of Pods, and to hosts outside the mesh.

mod chains;
pub(super) mod passthrough;
pub(super) mod target;
#[cfg(test)]
mod tests;
