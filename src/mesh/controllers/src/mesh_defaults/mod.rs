//! The resources with which a mesh starts: the default policies and identity, and a key that signs dataplane tokens.
//!
//! The functions are pure. The REST API calls them for a new Mesh, and `kuma-cp` for the mesh `default` and for Meshes on
//! Kubernetes. These callers differ only in the fields of [`DefaultPolicies`], and in how they recognize an imported mesh.

mod contents;
mod policies;
mod signing_key;

pub use contents::{is_user_content, list_user_contents};
pub use policies::{DefaultPolicies, ModeChange, ModeWrites, ReplacedPolicies};
pub use signing_key::{SigningKeySecretError, build_signing_key, lacks_signing_key};
