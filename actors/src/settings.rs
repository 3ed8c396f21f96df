//! Settings of the actors.

use std::sync::Arc;
use std::time::Duration;

use controllers::LocalSources;
use model::labels::Site;
use settings::{SettingsTree, keys};
use xds::health::HealthSettings;
use xds::view::{Mode, ViewSettings};

use crate::authentication::Authentication;
use crate::dns_resolver::{DnsResolver, SystemResolver};
use crate::proxy_id::ProxyId;

/// Settings of the actors that serve proxies. `Default` returns the control plane's default settings.
#[derive(Clone, Debug)]
pub struct ActorSettings {
    /// Identifier of this process, shown to proxies and in insights.
    pub instance_id: Arc<str>,
    /// The settings of the views from which configurations are generated. They also name the zone and its environment.
    pub view: Arc<ViewSettings>,
    pub authentication: Authentication,
    /// Whether inline Dataplanes are trusted as in Kuma. An inline Dataplane is one that a proxy sends when it connects. If
    /// `false`, the proxy's token must authorize both the Dataplane's roles and its identity labels.
    pub trust_inline_dataplanes: bool,
    /// How long a stream may continue after its token has expired; `None` means no limit.
    pub expired_token_grace_period: Option<Duration>,
    /// How long an inline Dataplane is kept after its proxy has stopped.
    pub deregistration_delay: Duration,
    /// Back-off after the first failure to issue an identity; it doubles up to `backoff_max`.
    pub backoff_base: Duration,
    /// Maximum back-off after failures to issue an identity.
    pub backoff_max: Duration,
    /// Settings for the health checks that each proxy runs against its own workload; `None` disables the checks.
    pub health: Option<HealthSettings>,
    /// Resolves host names in addresses.
    pub names: Arc<dyn DnsResolver>,
    /// How long a resolved address is used before it is looked up again.
    pub names_ttl: Duration,
    /// The local files and environment variables that resources may use as data sources.
    pub local_sources: LocalSources,
    /// `quotas.token`: limits on the resources that proxies may register.
    pub quotas: store::QuotaTracker,
    /// Maximum number of certificates that are issued at the same time; `None` means one per core.
    pub issuers: Option<usize>,
    /// Number of threads for actors; `None` means one per core.
    pub arbiters: Option<usize>,
    /// Compares every incrementally updated view and proxy configuration with a copy built from scratch, to find bugs in
    /// incremental updates. This needs a lot of CPU time.
    pub verify_views: bool,
    /// `traffic.maxSeries`: the maximum number of series in the table of call statistics.
    pub traffic_series_max: usize,
}

impl ActorSettings {
    /// Reads the settings of a control plane. The caller must fill in `instance_id` and `quotas`. By default, proxy tokens
    /// are verified with the signing keys in the store; for any other method, the caller must also set `authentication`.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        let use_secrets = tree.get(keys::DP_TOKEN_USE_SECRETS);
        Self {
            instance_id: "kuma-cp".into(),
            view: Arc::new(ViewSettings { mode: Mode::Zone, ..ViewSettings::from_tree(tree) }),
            authentication: Authentication::Token { public_keys: Vec::new(), use_secrets, in_memory: false },
            // A machine must never give itself the labels of a Pod.
            trust_inline_dataplanes: tree.get(keys::DP_TOKEN_TRUST_INLINE_DATAPLANES)
                && tree.get(keys::DP_AUTHN_TYPE) != "serviceAccountToken",
            expired_token_grace_period: Some(tree.get(keys::DP_AUTHN_EXPIRED_TOKEN_GRACE_PERIOD))
                .filter(|period| !period.is_zero()),
            deregistration_delay: tree.get(keys::XDS_DATAPLANE_DEREGISTRATION_DELAY),
            backoff_base: tree.get(keys::GENERAL_CERT_GENERATION_BASE_BACKOFF),
            backoff_max: tree.get(keys::GENERAL_CERT_GENERATION_MAX_BACKOFF),
            health: tree.get(keys::HDS_ENABLED).then(|| HealthSettings::from_tree(tree)),
            names: Arc::new(SystemResolver),
            names_ttl: tree.get(keys::GENERAL_DNS_CACHE_TTL),
            quotas: store::QuotaTracker::default(),
            local_sources: LocalSources::from_tree(tree),
            issuers: None,
            arbiters: None,
            verify_views: tree.get(keys::XDS_VERIFY_VIEWS),
            traffic_series_max: tree.get(keys::TRAFFIC_MAX_SERIES),
        }
    }

    /// Whether Kubernetes decides about the life and the readiness of a proxy. It does not for a machine that has joined a cluster.
    pub(crate) fn is_pod(&self, id: &ProxyId) -> bool {
        self.view.kubernetes && model::crd::has_namespace(&id.name)
    }

    /// Describes this control plane as the zone of a proxy. The [`Site`] is needed to compute the labels of its Dataplane.
    pub(crate) fn site_of(&self, id: &ProxyId) -> Site {
        Site::Zone { name: self.view.zone.to_string(), federated: false, kubernetes: self.is_pod(id) }
    }
}

impl Default for ActorSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults())
    }
}
