//! Who may write what, and what is added to it: answers to the questions of the API server.

mod defaulter;
mod fields;
mod mesh_mode;
mod metadata_size;
mod owner_reference;
mod patch;
mod pod;
mod resource_object;
mod review;
mod secret;
mod settings;
#[cfg(test)]
mod tests;
mod validator;
mod writers;

pub use defaulter::{add_defaults, with_defaults};
pub use mesh_mode::{DEFAULTS_GENERATED, MeshOrigin};
pub use owner_reference::add_owner;
pub use patch::difference;
pub use pod::check_pod;
pub use resource_object::written_resource;
pub use review::{AdmissionRequest, Allowance, Refusal, RequestedKind, UserInfo, WriteOperation, answer, request};
pub use secret::check_secret;
pub use settings::{AdmissionSettings, ClusterState, ResourceValidator};
pub use validator::{check_resource, needs_mesh, written_by_tenant};
