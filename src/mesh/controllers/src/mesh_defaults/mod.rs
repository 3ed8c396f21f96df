//! The resources with which a mesh starts: the default policies and identity, and a key that signs dataplane tokens.
//!
//! [`DefaultPolicies::follow`] decides what a write of a Mesh creates and deletes. The REST API calls it, and `kuma-cp` for the mesh
//! `default` and for Meshes on Kubernetes. These callers differ only in how they recognize a [`MeshChange`].

mod contents;
mod policies;
mod signing_key;

pub use contents::{is_user_content, list_user_contents};
pub use policies::{DefaultPolicies, DefaultWrites, MeshChange, ReplacedPolicies};
pub use signing_key::{SigningKeySecretError, build_signing_key, lacks_signing_key};
