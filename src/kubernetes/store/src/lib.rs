//! A store whose resources are objects of Kubernetes: custom resources, Secrets and ConfigMaps.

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
