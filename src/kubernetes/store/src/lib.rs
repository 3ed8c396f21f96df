//! The store backend for Kubernetes. It keeps resources as custom resources, Secrets and ConfigMaps. Each replica mirrors
//! them in memory through watches, and a Lease elects the leader.
//!
//! - `store` has [`KubernetesStore`], the implementation of the `Store` trait.
//! - `mirror` keeps the copy in memory. `known` and `progress` order the lists, watch events and responses that feed it, so
//!   that an object never goes back to an older version.
//! - `commit` writes a transaction object by object.
//! - `object` reads an object as a resource, and `document` writes a resource as an object. `conversion` offers both without
//!   an API server.
//! - `location` computes the names and API paths of objects.
//! - `lease` runs the leader election.
//! - `policy_status` writes the `Ready` condition of policies.
//! - `access` checks that the cluster has the CRDs and grants the permissions that the control plane needs.

mod access;
mod commit;
mod conversion;
mod document;
mod known;
mod lease;
mod location;
mod mirror;
mod object;
mod policy_status;
mod progress;
mod store;

pub use access::KubernetesStoreError;
pub use conversion::{ObjectConversion, ObjectConversionError};
pub use lease::ElectionSettings;
pub use location::ObjectNameError;
pub use policy_status::{PolicyObject, StatusWriteError};
pub use store::KubernetesStore;
