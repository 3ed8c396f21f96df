//! The settings of the webhooks, out of those of a control plane.

use std::path::PathBuf;
use std::time::Duration;

use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::admission::{AdmissionSettings, ResourceValidator};
use kubernetes_convert::injector::{InjectorSettings, ProxyDefaults, has_native_sidecars};
use model::labels::Site;
use serde::Deserialize as _;
use settings::{SettingsError, SettingsTree};

use crate::webhook::WebhookSettings;

impl WebhookSettings {
    /// Reads `runtime.kubernetes`, and what else the webhooks need.
    ///
    /// # Errors
    /// [`SettingsError`] for a value that the injector cannot use.
    pub fn read(tree: &SettingsTree, site: Site, validate: ResourceValidator) -> Result<Self, SettingsError> {
        const INJECTOR: &str = "runtime.kubernetes.injector";
        let injector = InjectorSettings::deserialize(tree.get(INJECTOR))
            .map_err(|error| SettingsError::Invalid(format!("{INJECTOR}: {error}")))?;
        let of_kubernetes = |key: &str| format!("runtime.kubernetes.{key}");
        let system_namespace = tree.text("store.kubernetes.systemNamespace").to_owned();
        let service = tree.text(&of_kubernetes("controlPlaneServiceName"));
        let port = |key: &str| u16::try_from(tree.number(key)).unwrap_or_default();
        let proxies = ProxyDefaults {
            control_plane_url: format!("https://{service}.{system_namespace}:{}", tree.number("dpServer.port")),
            ca_cert: String::new(),
            admin_port: port("bootstrapServer.params.adminPort"),
            readiness_port: port("bootstrapServer.params.readinessPort"),
            has_native_sidecars: true,
        };
        Ok(Self {
            admission: AdmissionSettings {
                site,
                system_namespace,
                allowed_users: tree.list(&of_kubernetes("allowedUsers")),
                allows_unsafe_delete: tree.flag("store.unsafeDelete"),
                allows_user_addresses: tree.flag(&of_kubernetes("allowUserAddresses")),
                trusts_producers: tree.flag("policies.trustProducers"),
                skips_mesh_owner: tree.flag(&of_kubernetes("skipMeshOwnerReference")),
                one_mesh_a_namespace: tree.flag(&of_kubernetes("disallowMultipleMeshesPerNamespace")),
                validate,
            },
            injector,
            proxies,
            ca_file: Some(PathBuf::from(tree.text(&of_kubernetes("injector.caCertFile"))))
                .filter(|file| !file.as_os_str().is_empty()),
            transparent_proxy_config_map: tree.text(&of_kubernetes("injector.transparentProxyConfigMap")).to_owned(),
        })
    }

    /// Asks the API server for its version, which decides how sidecars start.
    ///
    /// # Errors
    /// When the API server refuses. It waits for one that is unavailable.
    pub async fn read_cluster_version(&mut self, api: &KubernetesApi) -> Result<(), ApiError> {
        self.proxies.has_native_sidecars = has_native_sidecars(&api.retrying(Duration::MAX).get("/version").await?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_those_of_the_injector() {
        let site = Site::Zone { name: "default".to_owned(), federated: false, kubernetes: true };
        let read =
            |tree: SettingsTree| WebhookSettings::read(&tree, site, |kind, document| (kind.codec.validate)(document));
        let (settings, _) = settings::load(None, &|_| None, read).unwrap();
        let mut expected = InjectorSettings::default();
        // Kubernetes allows only 1 for these probes, so it is no setting.
        expected.sidecar_container.liveness_probe.success_threshold = 0;
        expected.sidecar_container.startup_probe.success_threshold = 0;
        assert_eq!(format!("{:#?}", settings.injector), format!("{expected:#?}"));
        assert_eq!(settings.proxies.control_plane_url, "https://kuma-control-plane.kuma-system:5678");
        assert_eq!((settings.proxies.admin_port, settings.proxies.readiness_port), (9901, 9902));
    }
}
