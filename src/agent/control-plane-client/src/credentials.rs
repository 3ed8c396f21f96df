//! The current credentials for calls to the control plane.

use anyhow::{Context, Result};
use credential_files::CredentialFile;

use crate::access::ControlPlaneAccess;

/// Where the token and the certificate authority come from.
#[derive(Clone, Debug)]
pub struct CredentialSources {
    pub token_file: Option<CredentialFile>,
    pub ca_file: Option<CredentialFile>,
    inline_ca: String,
}

impl CredentialSources {
    /// An inline CA wins over a file. `token_file` comes from [`crate::prepare_token`].
    pub fn new(control_plane: &ControlPlaneAccess, token_file: Option<CredentialFile>) -> Self {
        let inline_ca = control_plane.ca_cert.clone();
        let path = &control_plane.ca_cert_file;
        let ca_file = (inline_ca.is_empty() && !path.is_empty()).then(|| CredentialFile::authorities(path.into()));
        Self { token_file, ca_file, inline_ca }
    }

    /// The current token, if there is one.
    pub async fn token(&self) -> Result<Option<String>> {
        let Some(file) = &self.token_file else { return Ok(None) };
        Ok(Some(file.read().await?))
    }

    /// The current certificate authorities in PEM; empty for those of the system.
    pub async fn ca_cert(&self) -> Result<String> {
        let Some(file) = &self.ca_file else { return Ok(self.inline_ca.clone()) };
        file.read().await.context("could not read certificate file (--ca-cert-file)")
    }
}
