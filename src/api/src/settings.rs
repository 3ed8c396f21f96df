//! The settings of the API, and the components that it uses.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use identity::AccessRules;
use identity::token::PublicKeyEntry;
use model::labels::Site;
use serde_json::Value;
use store::{QuotaTracker, Store};
use tokio::sync::Semaphore;
use xds::ViewSettings;
use xds::view::Mode;

use crate::control_plane::{EnvoyAdmin, ExpirySource, JoinServer, RunningControlPlane, UnappliedSource};
use crate::preview::settings::PreviewSettings;
use crate::replicas::replica_admin::{Group, ReplicaPeers};
use crate::request::queues::Queues;
use crate::streams::limits::Subscriptions;
use crate::zones::zone_question::ZoneConnections;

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
    /// `apiServer.authn.clientCertificates`.
    pub certificates_are_users: bool,
    /// `apiServer.authn.tokens.validator.publicKeys`.
    pub user_token_public_keys: Vec<PublicKeyEntry>,
    /// `apiServer.authn.tokens.validator.useSecrets`.
    pub validate_user_tokens_with_secrets: bool,
    /// `access.static`.
    pub access: AccessRules,
    /// `apiServer.authn.tokens.enableIssuer`.
    pub issue_user_tokens: bool,
    /// `dpServer.authn.dpProxy.dpToken.enableIssuer`.
    pub issue_dataplane_tokens: bool,
    /// `multizone.global.kds.auth.zoneToken.enableIssuer`.
    pub issue_zone_tokens: bool,
    /// `store.unsafeDelete`: meshes with dataplanes and connected zones can be deleted.
    pub unsafe_delete: bool,
    /// `store.type`, shown by `/gui`.
    pub store_type: String,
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
    /// Kuma's defaults: a standalone zone called `default`.
    fn default() -> Self {
        Self {
            site: Site::universal_zone("default"),
            read_timeout: Some(Duration::from_secs(10)),
            read_only: false,
            base_path: "/".to_owned(),
            root_url: String::new(),
            cors_allowed_domains: Vec::new(),
            gui: GuiSettings {
                enabled: true,
                root_url: String::new(),
                base_path: "/gui".to_owned(),
                links: BTreeMap::new(),
            },
            localhost_is_admin: true,
            certificates_are_users: false,
            user_token_public_keys: Vec::new(),
            validate_user_tokens_with_secrets: true,
            access: AccessRules::default(),
            issue_user_tokens: true,
            issue_dataplane_tokens: true,
            issue_zone_tokens: true,
            unsafe_delete: false,
            store_type: "raft".to_owned(),
            system_namespace: "kuma-system".to_owned(),
            quotas: QuotaTracker::default(),
            config: Value::Object(serde_json::Map::new()),
            instance_id: String::new(),
            hostname: String::new(),
        }
    }
}

impl Settings {
    /// `global` or `zone`.
    pub fn mode_name(&self) -> &'static str {
        self.site.origin()
    }

    /// The zone's name; `None` on global.
    pub fn zone(&self) -> Option<&str> {
        match &self.site {
            Site::Global => None,
            Site::Zone { name, .. } => Some(name),
        }
    }

    /// Whether this is a zone of a global control plane.
    pub fn is_federated_zone(&self) -> bool {
        matches!(self.site, Site::Zone { federated: true, .. })
    }
}

/// The settings and components of the API.
#[derive(Clone)]
pub struct ApiState {
    pub store: Arc<dyn Store>,
    pub settings: Settings,
    /// Settings for views of meshes, equal to those of the running control plane.
    pub view_settings: Arc<ViewSettings>,
    /// The part that serves proxies; `None` if this process serves none.
    pub running: Option<Arc<dyn RunningControlPlane>>,
    /// Access to Envoy's admin API, if available.
    pub envoy_admin: Option<Arc<dyn EnvoyAdmin>>,
    /// The connected zones; `None` if this is not a global control plane.
    pub zones: Option<Arc<dyn ZoneConnections>>,
    /// The Raft group that keeps the store; `None` for other stores.
    pub group: Option<Arc<dyn Group>>,
    /// The other replicas of this control plane; `None` if the store cannot be shared.
    pub peers: Option<Arc<dyn ReplicaPeers>>,
    /// What previews need to repeat the work of other components.
    pub preview: PreviewSettings,
    /// Further components that know of resources that are not in effect.
    pub unapplied_sources: Vec<UnappliedSource>,
    /// Components whose tokens or certificates expire.
    pub expiry_sources: Vec<ExpirySource>,
    /// Who new CAs wait for. It is current only on the leader.
    pub(crate) trust_waits: tokio::sync::watch::Sender<Vec<model::Unapplied>>,
    /// Set when that server is bound, unless it has no TLS.
    pub join_server: Arc<OnceLock<Box<dyn JoinServer>>>,
    /// Lets one join at a time commit on this replica.
    pub(crate) join_turn: Arc<Semaphore>,
    pub(crate) queues: Queues,
    pub(crate) subscriptions: Subscriptions,
}

impl ApiState {
    /// The API with nothing but a store.
    pub fn new(store: Arc<dyn Store>, settings: Settings) -> Self {
        let view_settings = match &settings.site {
            Site::Global => ViewSettings { zone: "".into(), mode: Mode::Global, ..ViewSettings::default() },
            Site::Zone { name, kubernetes, .. } => {
                ViewSettings { zone: name.as_str().into(), kubernetes: *kubernetes, ..ViewSettings::default() }
            }
        };
        let view_settings = Arc::new(view_settings);
        Self {
            store,
            settings,
            view_settings,
            running: None,
            envoy_admin: None,
            zones: None,
            group: None,
            peers: None,
            preview: PreviewSettings::default(),
            unapplied_sources: Vec::new(),
            expiry_sources: Vec::new(),
            trust_waits: tokio::sync::watch::Sender::default(),
            join_server: Arc::default(),
            join_turn: Arc::new(Semaphore::new(1)),
            queues: Queues::default(),
            subscriptions: Subscriptions::default(),
        }
    }
}
