//! The settings of the injector: its part of those of the control plane.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use model::labels::Site;
use server::tls_files::TlsFiles;
use settings::{SettingsError, SettingsTree, keys};
use webhooks::WebhookSettings;

/// The settings of the injector.
#[derive(Clone, Debug)]
pub(crate) struct InjectorConfig {
    /// What the webhook does.
    pub(crate) webhooks: WebhookSettings,
    /// Where the API server calls it.
    pub(crate) address: SocketAddr,
    /// The certificate of that address.
    pub(crate) certificate: TlsFiles,
    /// The address of metrics and probes.
    pub(crate) diagnostics: SocketAddr,
}

impl InjectorConfig {
    /// Reads a configuration file and the environment.
    pub(crate) fn load(file: Option<&Path>) -> Result<Self> {
        let (config, warnings) = settings::load(file, &|name| std::env::var(name).ok(), Self::read)?;
        for warning in warnings.into_iter().chain(settings::unknown_variables()) {
            tracing::warn!("{warning}");
        }
        Ok(config)
    }

    fn read(tree: SettingsTree) -> Result<Self, SettingsError> {
        let dir = PathBuf::from(tree.get(keys::ADMISSION_CERT_DIR));
        if dir.as_os_str().is_empty() {
            return Err(SettingsError::Invalid(format!(
                "{}: expected a directory with tls.crt and tls.key",
                keys::ADMISSION_CERT_DIR
            )));
        }
        let address = webhooks::server_address(&tree)?;
        // Only resources depend on the zone, and the injector writes none.
        let site = Site::Zone { name: String::new(), federated: false, kubernetes: true };
        Ok(Self {
            webhooks: WebhookSettings::read(&tree, site, |kind, document| (kind.codec.validate)(document))?,
            address,
            certificate: TlsFiles::in_dir(&dir),
            diagnostics: SocketAddr::new(address.ip(), tree.get(keys::DIAGNOSTICS_SERVER_PORT)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(variables: &[(&str, &str)]) -> Result<InjectorConfig, String> {
        let variable =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        settings::load(None, &variable, InjectorConfig::read)
            .map(|(config, _)| config)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_variables_of_the_control_plane_are_those_of_the_injector() {
        let dir = ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", "/certs");
        let config = load(&[dir, ("KUMA_RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IMAGE", "dp:1")]).unwrap();
        assert_eq!((config.address.port(), config.diagnostics.port()), (5443, 5680));
        assert_eq!(config.webhooks.injector.sidecar_container.image, "dp:1");
        assert!(load(&[]).unwrap_err().contains("certDir: expected a directory"));
        let error = load(&[dir, ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", "70000")]).unwrap_err();
        assert!(error.contains("admissionServer.port: expected a port, got 70000"), "{error}");
    }
}
