//! The current credentials for calls to the control plane.

use std::path::Path;

use anyhow::{Context, Result};
use credential_files::CredentialFile;

use super::token;
use crate::settings::Settings;

/// Where the token and the certificate authority come from.
#[derive(Clone, Debug)]
pub(crate) struct CredentialSources {
    pub(crate) token_file: Option<CredentialFile>,
    pub(crate) ca_file: Option<CredentialFile>,
    inline_ca: String,
}

impl CredentialSources {
    /// The sources that the settings name. Inline values win over files.
    ///
    /// # Errors
    /// When the token is unusable.
    pub(crate) async fn open(settings: &Settings, work_dir: &Path) -> Result<Self> {
        let runtime = &settings.dataplane_runtime;
        let name = &settings.dataplane.name;
        let token_file =
            token::prepare(&runtime.dataplane_token, &runtime.dataplane_token_path, work_dir, name).await?;
        let inline_ca = settings.control_plane.ca_cert.clone();
        let path = &settings.control_plane.ca_cert_file;
        let ca_file = (inline_ca.is_empty() && !path.is_empty()).then(|| CredentialFile::authorities(path.into()));
        Ok(Self { token_file, ca_file, inline_ca })
    }

    /// The current token, if there is one.
    pub(crate) async fn token(&self) -> Result<Option<String>> {
        let Some(file) = &self.token_file else { return Ok(None) };
        Ok(Some(file.read().await?))
    }

    /// The current certificate authorities in PEM; empty for those of the system.
    pub(crate) async fn ca_cert(&self) -> Result<String> {
        let Some(file) = &self.ca_file else { return Ok(self.inline_ca.clone()) };
        file.read().await.context("could not read certificate file (--ca-cert-file)")
    }
}
