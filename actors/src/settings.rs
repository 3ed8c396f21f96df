//! Settings of the actors.

use std::sync::Arc;
use std::time::Duration;

use controllers::LocalSources;
use model::labels::Site;
use settings::{SettingsTree, keys};
use xds::ViewSettings;
use xds::generators::internal_addresses::InternalAddresses;
use xds::health::HealthSettings;

use crate::authentication::Authentication;
use crate::dns_resolver::{DnsResolver, SystemResolver};
use crate::proxy_id::ProxyId;

/// Settings of the actors that serve proxies. `Default` returns the control plane's default settings.
#[derive(Clone, Debug)]
pub struct ActorSettings {
    /// Identifier of this process, shown to proxies and in insights.
    pub instance_id: Arc<str>,
    pub zone: Arc<str>,
    /// Whether the zone has no global control plane.
    pub is_standalone: bool,
    /// Whether proxies run in Kubernetes pods. This determines the labels of resources and the default SPIFFE path.
    pub kubernetes: bool,
    /// Source addresses that count as internal.
    pub internal_addresses: InternalAddresses,
    /// The virtual IP ranges. An endpoint must not have an address in these ranges.
    pub virtual_ranges: Vec<ipnet::IpNet>,
    /// `defaults.restrictOutbound`: if set, a proxy can reach mesh services only through a MeshScope or
    /// `reachableBackends`, and addresses outside the mesh only through a MeshPassthrough.
    pub restricts_outbound: bool,
    /// Socket of the SPIRE agent, unless a proxy sets its own.
    pub spire_socket_path: String,
    /// `policies.trustProducers`: whether the owner of a service (the producer) may set every policy field for callers in
    /// other namespaces of the zone.
    pub trusts_producers: bool,
    /// `policies.resolveBackendsAnywhere`: whether a backend reference by label matches services in any namespace and zone,
    /// even if the reference does not name that namespace or zone.
    pub resolves_backends_anywhere: bool,
    /// `policies.allowLocalEndpoints`: whether endpoints may have loopback, link-local and virtual addresses, as in Kuma.
    pub allows_local_endpoints: bool,
    /// `policies.resumeTls12Sessions`: whether proxies resume sessions where TLS is limited to version 1.2.
    pub resumes_tls12_sessions: bool,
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
        let view = ViewSettings::from_tree(tree);
        let use_secrets = tree.get(keys::DP_TOKEN_USE_SECRETS);
        Self {
            instance_id: "kuma-cp".into(),
            zone: view.zone,
            is_standalone: view.is_standalone,
            kubernetes: view.kubernetes,
            internal_addresses: view.internal_addresses,
            virtual_ranges: view.virtual_ranges,
            restricts_outbound: view.restricts_outbound,
            trusts_producers: view.trusts_producers,
            resolves_backends_anywhere: view.resolves_backends_anywhere,
            allows_local_endpoints: view.allows_local_endpoints,
            resumes_tls12_sessions: view.resumes_tls12_sessions,
            spire_socket_path: view.spire_socket_path,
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
        self.kubernetes && model::crd::has_namespace(&id.name)
    }

    /// Describes this control plane as the zone of a proxy. The [`Site`] is needed to compute the labels of its Dataplane.
    pub(crate) fn site_of(&self, id: &ProxyId) -> Site {
        Site::Zone { name: self.zone.to_string(), federated: false, kubernetes: self.is_pod(id) }
    }
}

impl Default for ActorSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults())
    }
}
