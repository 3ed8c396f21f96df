//! The settings of the API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::StoreType;
use identity::User;
use identity::token::PublicKeyEntry;
use model::kinds::mesh::MeshMode;
use model::labels::Site;
use rbac::{Permissions, StaticAccess};
use serde_json::Value;
use settings::{SettingsTree, keys};
use status::StatusComponents;
use store::{QuotaTracker, State, Store};

use crate::local_token::LocalToken;

#[derive(Clone, Debug)]
pub struct GuiSettings {
    /// `apiServer.gui.enabled`.
    pub enabled: bool,
    /// `apiServer.gui.rootUrl`.
    pub root_url: String,
    /// `apiServer.gui.basePath`.
    pub base_path: String,
    /// `apiServer.gui.links`: the URL templates that are set, by the last part of their key.
    pub links: BTreeMap<&'static str, String>,
}

/// The longest lifetime of one type of token.
#[derive(Clone, Copy, Debug)]
pub struct ValidityLimit {
    /// `None` means no limit.
    pub max: Option<Duration>,
    /// The path of the setting, for errors.
    pub setting: &'static str,
}

/// Kuma's `apiServer.*` settings, and a few others that affect the API.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Global, or the zone.
    pub site: Site,
    /// `apiServer.readTimeout`: timeout for the body of a request; `None` means no limit.
    pub read_timeout: Option<Duration>,
    /// `apiServer.readOnly`: resources cannot be written over REST.
    pub read_only: bool,
    /// `apiServer.basePath`.
    pub base_path: String,
    /// `apiServer.rootUrl`: base of absolute links; if empty, the host of the request is used.
    pub root_url: String,
    /// `apiServer.corsAllowedDomains`: origins, or regular expressions for whole origins.
    pub cors_allowed_domains: Vec<String>,
    /// `apiServer.gui`.
    pub gui: GuiSettings,
    /// `apiServer.authn.localhostIsAdmin`.
    pub localhost_is_admin: bool,
    /// The token in `apiServer.authn.localTokenFile`.
    pub local_token: Option<LocalToken>,
    /// Whether `apiServer.http.interface` is a loopback address.
    pub is_http_local: bool,
    /// `apiServer.authn.clientCertificates`.
    pub certificates_are_users: bool,
    /// `apiServer.authn.oidc`.
    pub oidc: Arc<oidc::OidcAuthenticator>,
    /// `apiServer.authn.tokens.validator.publicKeys`.
    pub user_token_public_keys: Vec<PublicKeyEntry>,
    /// `apiServer.authn.tokens.validator.useSecrets`.
    pub validate_user_tokens_with_secrets: bool,
    /// `access`.
    pub access: StaticAccess,
    /// `apiServer.authn.tokens.enableIssuer`.
    pub issue_user_tokens: bool,
    /// `dpServer.authn.dpProxy.dpToken.enableIssuer`.
    pub issue_dataplane_tokens: bool,
    /// `multizone.global.kds.auth.zoneToken.enableIssuer`.
    pub issue_zone_tokens: bool,
    /// `apiServer.authn.tokens.maxValidity`.
    pub user_token_validity: ValidityLimit,
    /// `dpServer.authn.dpProxy.dpToken.maxValidity`.
    pub dataplane_token_validity: ValidityLimit,
    /// `multizone.global.kds.auth.zoneToken.maxValidity`.
    pub zone_token_validity: ValidityLimit,
    /// `store.unsafeDelete`: meshes with dataplanes and connected zones can be deleted.
    pub unsafe_delete: bool,
    /// The mode of a Mesh that is created without one: `defaults.plaintextMeshes`.
    pub new_mesh_mode: MeshMode,
    /// `store.type`, shown by `/gui`.
    pub store_type: StoreType,
    /// `store.kubernetes.systemNamespace`: namespace of Kubernetes objects in responses.
    pub system_namespace: String,
    /// `quotas.namespace`.
    pub quotas: QuotaTracker,
    /// The whole effective configuration with masked secrets, for `/config`.
    pub config: Value,
    /// `hostname-xxxx`, shown by `/`.
    pub instance_id: String,
    pub hostname: String,
}

impl Default for Settings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults())
    }
}

impl Settings {
    /// Reads the settings of a control plane. The caller adds public keys, `oidc`, quotas, `config` and the names of the process.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        let links = [
            ("serviceDashboard", keys::GUI_LINKS_SERVICE_DASHBOARD),
            ("proxyDashboard", keys::GUI_LINKS_PROXY_DASHBOARD),
            ("traces", keys::GUI_LINKS_TRACES),
        ];
        let links = links.map(|(name, key)| (name, tree.get(key).to_owned()));
        let read_limit = |key: settings::Setting<Duration>| ValidityLimit {
            max: Some(tree.get(key)).filter(|max| !max.is_zero()),
            setting: key.path(),
        };
        Self {
            site: tree.site(),
            read_timeout: Some(tree.get(keys::API_READ_TIMEOUT)).filter(|limit| !limit.is_zero()),
            read_only: tree.get(keys::API_READ_ONLY),
            base_path: tree.get(keys::API_BASE_PATH).to_owned(),
            root_url: tree.get(keys::API_ROOT_URL).to_owned(),
            cors_allowed_domains: tree.get(keys::API_CORS_ALLOWED_DOMAINS),
            gui: GuiSettings {
                enabled: tree.get(keys::GUI_ENABLED),
                root_url: tree.get(keys::GUI_ROOT_URL).to_owned(),
                base_path: tree.get(keys::GUI_BASE_PATH).to_owned(),
                links: links.into_iter().filter(|(_, template)| !template.is_empty()).collect(),
            },
            localhost_is_admin: tree.get(keys::API_AUTHN_LOCALHOST_IS_ADMIN),
            local_token: None,
            is_http_local: identity::is_loopback_host(tree.get(keys::API_HTTP_INTERFACE)),
            certificates_are_users: tree.get(keys::API_AUTHN_CLIENT_CERTIFICATES),
            oidc: Arc::default(),
            user_token_public_keys: Vec::new(),
            validate_user_tokens_with_secrets: tree.get(keys::USER_TOKEN_USE_SECRETS),
            access: StaticAccess::from_tree(tree),
            issue_user_tokens: tree.get(keys::USER_TOKEN_ENABLE_ISSUER),
            issue_dataplane_tokens: tree.get(keys::DP_TOKEN_ENABLE_ISSUER),
            issue_zone_tokens: tree.get(keys::ZONE_TOKEN_ENABLE_ISSUER),
            user_token_validity: read_limit(keys::USER_TOKEN_MAX_VALIDITY),
            dataplane_token_validity: read_limit(keys::DP_TOKEN_MAX_VALIDITY),
            zone_token_validity: read_limit(keys::ZONE_TOKEN_MAX_VALIDITY),
            unsafe_delete: tree.get(keys::STORE_UNSAFE_DELETE),
            new_mesh_mode: MeshMode::for_new_mesh(tree.get(keys::DEFAULTS_PLAINTEXT_MESHES)),
            store_type: StoreType::from_name(tree.store_type()),
            system_namespace: tree.get(keys::SYSTEM_NAMESPACE).to_owned(),
            quotas: QuotaTracker::default(),
            config: Value::Object(serde_json::Map::new()),
            instance_id: String::new(),
            hostname: String::new(),
        }
    }

    pub(crate) fn load_permissions(&self, user: &User, state: &State) -> Permissions {
        Permissions::load(user, &self.access, &self.site, state)
    }

    /// `global` or `zone`.
    pub fn mode_name(&self) -> &'static str {
        self.site.origin()
    }

    /// The components of a control plane with these settings that has nothing but a store yet.
    pub fn new_components(&self, store: Arc<dyn Store>) -> StatusComponents {
        StatusComponents::new(store, self.site.clone(), self.instance_id.clone())
    }
}
