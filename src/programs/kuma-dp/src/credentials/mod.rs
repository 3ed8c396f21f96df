//! The dataplane token and the certificate authority of the control plane: where they come from, and how Envoy gets them.

pub(crate) mod command_line;
mod envoy_secrets;
mod sources;
mod token;

pub(crate) use envoy_secrets::{ADS_SERVICE, EnvoySecrets, HDS_SERVICE, HTTP_OPTIONS, ads_cluster, config_source};
pub(crate) use sources::CredentialSources;
