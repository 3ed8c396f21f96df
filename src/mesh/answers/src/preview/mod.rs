//! What changes of resources would do to the proxies of a mesh.
//!
//! The changes are folded into the view, and the configuration of each affected proxy is generated from both views. Resources
//! that proxies share are compared once.

mod calls;
mod connections;
mod differences;
mod fields;
mod proxies;
mod routes;
mod wording;

pub use calls::denies_calls;
pub use fields::field_changes;
pub use proxies::{MeshComparison, compare};
