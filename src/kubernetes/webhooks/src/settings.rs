//! The settings of the webhooks, out of those of a control plane.

use std::path::PathBuf;
use std::time::Duration;

use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::admission::{AdmissionSettings, ResourceValidator};
use kubernetes_convert::injector::{InjectorSettings, ProxyDefaults, has_native_sidecars};
use model::kinds::mesh::MeshMode;
use model::labels::Site;
use settings::{SettingsError, SettingsTree, keys};

use crate::webhook::WebhookSettings;

impl WebhookSettings {
    /// Reads `runtime.kubernetes`, and what else the webhooks need.
    ///
    /// # Errors
    /// [`SettingsError`] for a value that the injector cannot use.
    pub fn read(tree: &SettingsTree, site: Site, validate: ResourceValidator) -> Result<Self, SettingsError> {
        let injector = InjectorSettings::from_tree(tree)?;
        let system_namespace = tree.get(keys::SYSTEM_NAMESPACE).to_owned();
        let service = tree.get(keys::KUBERNETES_CONTROL_PLANE_SERVICE_NAME);
        let proxies = ProxyDefaults {
            control_plane_url: format!("https://{service}.{system_namespace}:{}", tree.get(keys::DP_SERVER_PORT)),
            ca_cert: String::new(),
            admin_port: tree.get(keys::BOOTSTRAP_ADMIN_PORT),
            readiness_port: tree.get(keys::BOOTSTRAP_READINESS_PORT),
            has_native_sidecars: true,
        };
        Ok(Self {
            admission: AdmissionSettings {
                site,
                system_namespace,
                allowed_users: tree.get(keys::KUBERNETES_ALLOWED_USERS),
                allows_unsafe_delete: tree.get(keys::STORE_UNSAFE_DELETE),
                allows_user_addresses: tree.get(keys::KUBERNETES_ALLOW_USER_ADDRESSES),
                trusts_producers: tree.get(keys::POLICIES_TRUST_PRODUCERS),
                skips_mesh_owner: tree.get(keys::KUBERNETES_SKIP_MESH_OWNER_REFERENCE),
                one_mesh_a_namespace: tree.get(keys::KUBERNETES_DISALLOW_MULTIPLE_MESHES_PER_NAMESPACE),
                new_mesh_mode: (!tree.get(keys::DEFAULTS_SKIP_TENANT_RESOURCES))
                    .then(|| MeshMode::for_new_mesh(tree.get(keys::DEFAULTS_PLAINTEXT_MESHES))),
                validate,
            },
            injector,
            proxies,
            ca_file: Some(PathBuf::from(tree.get(keys::INJECTOR_CA_CERT_FILE)))
                .filter(|file| !file.as_os_str().is_empty()),
            transparent_proxy_config_map: tree.get(keys::INJECTOR_TRANSPARENT_PROXY_CONFIG_MAP).to_owned(),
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
        let expected = InjectorSettings::default();
        assert_eq!(format!("{:#?}", settings.injector), format!("{expected:#?}"));
        assert_eq!(settings.proxies.control_plane_url, "https://kuma-control-plane.kuma-system:5678");
        assert_eq!((settings.proxies.admin_port, settings.proxies.readiness_port), (9901, 9902));
    }

    #[test]
    fn excluded_ports_are_read_as_numbers() {
        let read = |ports: &str| {
            let name = "KUMA_RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_PORTS";
            settings::load(None, &|it| (it == name).then(|| ports.to_owned()), |tree| {
                InjectorSettings::from_tree(&tree)
            })
        };
        assert_eq!(read("80,443").unwrap().0.sidecar_traffic.exclude_inbound_ports, [80, 443]);
        assert!(read("http").unwrap_err().to_string().ends_with("expected a port, got \"http\""));
    }
}
