//! The certificate of a control plane on Kubernetes: kept in a Secret, renewed there, and known to the API server.

mod ca_bundle;
mod keeper;
mod secret;

pub use keeper::{CertificateKeeper, CertificateSettings, KeeperError};
