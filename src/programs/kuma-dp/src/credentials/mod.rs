//! The dataplane token and the certificate authority of the control plane.

pub(crate) mod command_line;
mod sources;
mod token;

pub(crate) use sources::CredentialSources;
