//! The settings of each component, made from those of the control plane.

use std::path::PathBuf;
use std::sync::Arc;

use actors::{Authentication, TokenReviewer};
use controllers::ControllerSettings;
use kubernetes_controllers::KubernetesControllerSettings;
use kubernetes_convert::controllers::gateway_api::gateways::GatewayPodSettings;
use kubernetes_convert::controllers::{CniPods, DataplaneSettings};
use model::version::VERSION;
use settings::{Setting, SettingsError, keys};
use xds::ViewSettings;
use xds::bootstrap::BootstrapParams;
use zones::global::{GlobalSettings, ZoneAuthentication, ZoneTokenKeys};
use zones::zone::{CredentialFile, GlobalTrust, ZoneSettings, ZoneToken};

use super::typed::{Mode, Settings, StoreSettings};

impl Settings {
    /// Port of the admin API of Dataplanes that do not set one.
    pub(crate) fn admin_port(&self) -> u16 {
        self.tree.get(keys::BOOTSTRAP_ADMIN_PORT)
    }

    /// Parameters of bootstraps. Host, CA and address family are set for each request.
    pub(crate) fn bootstrap_params(&self) -> BootstrapParams {
        let timeout = self.tree.get(keys::BOOTSTRAP_XDS_CONNECT_TIMEOUT);
        BootstrapParams {
            admin_address: self.tree.get(keys::BOOTSTRAP_ADMIN_ADDRESS).to_owned(),
            admin_port: self.admin_port().into(),
            admin_unix_socket: self.tree.get(keys::BOOTSTRAP_ENVOY_ADMIN_UNIX_SOCKET),
            admin_access_log_path: self.tree.get(keys::BOOTSTRAP_ADMIN_ACCESS_LOG_PATH).to_owned(),
            xds_host: self.tree.get(keys::BOOTSTRAP_XDS_HOST).to_owned(),
            xds_port: self.tree.get(keys::BOOTSTRAP_XDS_PORT),
            xds_connect_timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            xds_grpc_max_receive_message_bytes: self.tree.get(keys::BOOTSTRAP_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES),
            xds_host_is_ipv4_only: false,
            hds_enabled: self.tree.get(keys::HDS_ENABLED),
            reloadable_tokens: self.tree.get(keys::DP_AUTHN_ENABLE_RELOADABLE_TOKENS),
            ca_pem: String::new(),
        }
    }

    /// Settings of the REST API.
    pub(crate) fn api(&self, instance_id: &str, hostname: &str) -> api::Settings {
        api::Settings {
            oidc: Arc::clone(&self.api.oidc),
            user_token_public_keys: self.api.user_token_keys.clone(),
            quotas: self.quotas(),
            config: self.tree.masked(),
            instance_id: instance_id.to_owned(),
            hostname: hostname.to_owned(),
            ..api::Settings::from_tree(&self.tree)
        }
    }

    /// Settings of the part that serves proxies. `reviewer` checks tokens of service accounts.
    ///
    /// # Errors
    /// If the type of authentication is not supported.
    pub(crate) fn proxies(
        &self,
        instance_id: &str,
        reviewer: Option<Arc<dyn TokenReviewer>>,
    ) -> Result<actors::ActorSettings, SettingsError> {
        Ok(actors::ActorSettings {
            instance_id: instance_id.into(),
            authentication: self.authentication(reviewer)?,
            quotas: self.quotas(),
            ..actors::ActorSettings::from_tree(&self.tree)
        })
    }

    pub(crate) fn traffic_thresholds(&self) -> call_stats::TrafficThresholds {
        call_stats::TrafficThresholds {
            failure_percent: self.tree.get(keys::TRAFFIC_FAILURE_PERCENT).into(),
            calls_min: self.tree.get(keys::TRAFFIC_MIN_CALLS),
            slow_factor: self.tree.get(keys::TRAFFIC_SLOW_FACTOR).into(),
            slow_min_ms: self.tree.get(keys::TRAFFIC_SLOW_MARGIN).as_secs_f64() * 1e3,
            replicas: 1,
        }
    }

    pub(crate) fn tolerated_services(&self) -> Vec<String> {
        self.tree.get(keys::TRAFFIC_TOLERATED_SERVICES)
    }

    /// The receivers of notifications. Their links lead to this machine, unless the settings name a public address.
    ///
    /// # Errors
    /// If a receiver is invalid.
    pub(crate) fn notifier(&self, hostname: &str) -> Result<findings::Notifier, findings::NotifierError> {
        let gui_path = self.tree.get(keys::GUI_BASE_PATH);
        let gui_url = match [keys::GUI_ROOT_URL, keys::API_ROOT_URL].map(|setting| self.tree.get(setting)) {
            ["", ""] => format!("https://{hostname}:{}{gui_path}", self.tree.get(keys::API_HTTPS_PORT)),
            ["", api_url] => format!("{}{gui_path}", api_url.trim_end_matches('/')),
            [gui_url, _] => gui_url.to_owned(),
        };
        findings::Notifier::from_settings(&self.tree, &gui_url)
    }

    /// The quotas of namespaces and tokens.
    pub(crate) fn quotas(&self) -> store::QuotaTracker {
        let namespace = self.quota(&[
            keys::QUOTAS_NAMESPACE_OBJECTS,
            keys::QUOTAS_NAMESPACE_PORTS,
            keys::QUOTAS_NAMESPACE_ROUTE_MATCHES,
            keys::QUOTAS_NAMESPACE_BYTES,
        ]);
        // Proxies write no routes.
        let token = self.quota(&[keys::QUOTAS_TOKEN_OBJECTS, keys::QUOTAS_TOKEN_PORTS, keys::QUOTAS_TOKEN_BYTES]);
        store::QuotaTracker::new(&self.site(), namespace, token)
    }

    /// The last part of each key names what it limits. A count without a key has no limit.
    fn quota(&self, limits: &[Setting<usize>]) -> store::Quota {
        store::Quota::new(|count| {
            limits.iter().find(|key| key.path().ends_with(count)).map_or(0, |key| self.tree.get(*key))
        })
    }

    /// Settings for views of meshes, at the site of `base`.
    pub(crate) fn view(&self, base: &ViewSettings) -> ViewSettings {
        let ViewSettings { zone, mode, kubernetes, .. } = base.clone();
        ViewSettings { zone, mode, kubernetes, ..ViewSettings::from_tree(&self.tree) }
    }

    /// The ranges `ipam.*.cidr`.
    pub(crate) fn virtual_ranges(&self) -> Vec<ipnet::IpNet> {
        ViewSettings::from_tree(&self.tree).virtual_ranges
    }

    fn authentication(&self, reviewer: Option<Arc<dyn TokenReviewer>>) -> Result<Authentication, SettingsError> {
        match (self.dp_server.authentication.as_str(), reviewer) {
            ("none", _) => Ok(Authentication::None),
            ("serviceAccountToken", Some(reviewer)) => Ok(Authentication::ServiceAccount(reviewer)),
            ("dpToken", _) => Ok(Authentication::Token {
                public_keys: self.dp_server.dataplane_token_keys.clone(),
                use_secrets: self.tree.get(keys::DP_TOKEN_USE_SECRETS),
                in_memory: self.store == StoreSettings::Memory,
            }),
            (other, _) => Err(SettingsError::Invalid(format!(
                "dpServer.authn.dpProxy.type {other} needs store.type kubernetes: use dpToken or none"
            ))),
        }
    }

    /// Settings of a global control plane for its zones.
    pub(crate) fn global(&self, instance_id: &str) -> GlobalSettings {
        let tree = &self.tree;
        GlobalSettings {
            instance_id: instance_id.to_owned(),
            version: VERSION.to_owned(),
            authentication: match tree.get(keys::GLOBAL_KDS_AUTH_TYPE) {
                "none" => ZoneAuthentication::None,
                _ => ZoneAuthentication::ZoneToken,
            },
            token_keys: ZoneTokenKeys {
                public_keys: self.zone_token_keys.as_slice().into(),
                use_secrets: tree.get(keys::ZONE_TOKEN_USE_SECRETS),
            },
            message_len_max: tree.get(keys::GLOBAL_KDS_MAX_MSG_SIZE),
            zone_quota: self.quota(&[
                keys::QUOTAS_ZONE_OBJECTS,
                keys::QUOTAS_ZONE_PORTS,
                keys::QUOTAS_ZONE_ROUTE_MATCHES,
                keys::QUOTAS_ZONE_BYTES,
            ]),
            sends_all_secrets: tree.get(keys::GLOBAL_KDS_SEND_ALL_SECRETS),
            skipped_labels: tree.get(keys::GLOBAL_KDS_LABELS_SKIP_PREFIXES).into(),
            insight_flush_interval: tree.get(keys::GLOBAL_KDS_ZONE_INSIGHT_FLUSH_INTERVAL),
            idle_timeout: tree.get(keys::METRICS_ZONE_IDLE_TIMEOUT),
            subscriptions_max: tree.get(keys::METRICS_ZONE_SUBSCRIPTION_LIMIT),
        }
    }

    /// Settings for the connection to the global control plane; `None` without one.
    pub(crate) fn zone(&self, instance_id: &str) -> Option<ZoneSettings> {
        let Mode::Zone { name, global_address: Some(address) } = &self.mode else { return None };
        let tree = &self.tree;
        let file = |key: Setting<str>| Some(tree.get(key)).filter(|file| !file.is_empty()).map(PathBuf::from);
        let trust = match file(keys::ZONE_KDS_ROOT_CA_FILE) {
            _ if tree.get(keys::ZONE_KDS_TLS_SKIP_VERIFY) => GlobalTrust::InsecureSkipVerify,
            Some(file) => GlobalTrust::File(CredentialFile::authorities(file)),
            None => GlobalTrust::System,
        };
        let inline_token = tree.get(keys::ZONE_KDS_AUTH_TOKEN_INLINE).trim();
        let inline_token = (!inline_token.is_empty()).then(|| ZoneToken::Inline(inline_token.to_owned()));
        Some(ZoneSettings {
            name: name.as_str().into(),
            global_address: address.clone(),
            trust,
            token: file(keys::ZONE_KDS_AUTH_TOKEN_PATH)
                .map(CredentialFile::token)
                .map(ZoneToken::File)
                .or(inline_token),
            instance_id: instance_id.to_owned(),
            version: VERSION.to_owned(),
            config: tree.masked().to_string(),
            skipped_labels: tree.get(keys::ZONE_KDS_LABELS_SKIP_PREFIXES).into(),
            message_len_max: tree.get(keys::ZONE_KDS_MAX_MSG_SIZE),
            backoff_max: tree.get(keys::GENERAL_RESILIENT_COMPONENT_BASE_BACKOFF),
        })
    }

    /// Settings of the controllers that follow the objects of a cluster.
    pub(crate) fn kubernetes_controllers(&self, instance: &str) -> KubernetesControllerSettings {
        KubernetesControllerSettings {
            errors: Default::default(),
            dataplane: DataplaneSettings {
                site: self.site(),
                system_namespace: self.tree.get(keys::SYSTEM_NAMESPACE).to_owned(),
                ignored_selector_labels: self.tree.get(keys::INJECTOR_IGNORED_SERVICE_SELECTOR_LABELS),
                node_labels_to_copy: self.tree.get(keys::INJECTOR_NODE_LABELS_TO_COPY),
                workload_labels: self.tree.get(keys::KUBERNETES_WORKLOAD_LABELS),
            },
            protocol_from_port_name: Some(keys::KUBERNETES_PROTOCOL_FROM_PORT_NAME)
                .filter(|key| self.tree.is_configured(key.path()))
                .map(|key| self.tree.get(key)),
            allowed_namespaces: self.tree.get(keys::KUBERNETES_NAMESPACE_ALLOW_LIST),
            zone: self.site_name().to_owned(),
            concurrency: self.tree.get(keys::KUBERNETES_CONTROLLERS_CONCURRENCY_POD_CONTROLLER).max(1),
            instance: instance.to_owned(),
            gateway_pods: GatewayPodSettings {
                image: self.tree.get(keys::SIDECAR_IMAGE).to_owned(),
                reserved_ports: vec![
                    self.tree.get(keys::BOOTSTRAP_ADMIN_PORT),
                    self.tree.get(keys::BOOTSTRAP_READINESS_PORT),
                ],
            },
            has_cni_plugin: self.tree.get(keys::INJECTOR_CNI_ENABLED),
            cni_pods: self.tree.get(keys::NODE_TAINT_ENABLED).then(|| CniPods {
                namespace: self.tree.get(keys::NODE_TAINT_CNI_NAMESPACE).to_owned(),
                app: self.tree.get(keys::NODE_TAINT_CNI_APP).to_owned(),
            }),
        }
    }

    /// Settings of the controllers that run on the leader.
    ///
    /// # Errors
    /// If a range of virtual addresses is invalid.
    pub(crate) fn controllers(&self) -> Result<ControllerSettings, SettingsError> {
        ControllerSettings::from_tree(&self.tree)
    }
}
