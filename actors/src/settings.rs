//! Settings of the actors.

use std::sync::Arc;
use std::time::Duration;

use controllers::LocalSources;
use model::labels::Site;
use xds::ViewSettings;
use xds::generators::internal_addresses::InternalAddresses;
use xds::health::HealthSettings;

use crate::admission::Authentication;
use crate::dns_resolver::{DnsResolver, SystemResolver};

/// Settings of the part that serves proxies. `Default` has the shipped defaults.
#[derive(Clone, Debug)]
pub struct ActorSettings {
    /// Identifier of this process, shown to proxies and in insights.
    pub instance_id: Arc<str>,
    pub zone: Arc<str>,
    /// Whether proxies run in Kubernetes pods. This decides labels and the default SPIFFE path.
    pub kubernetes: bool,
    /// Source addresses that count as internal.
    pub internal_addresses: InternalAddresses,
    /// The ranges of virtual addresses, at which no endpoint may be.
    pub virtual_ranges: Vec<ipnet::IpNet>,
    /// `defaults.restrictOutbound`: whether proxies without a scope reach no service, and those without a MeshPassthrough
    /// no other address.
    pub restricts_outbound: bool,
    /// Socket of the SPIRE agent, unless a proxy sets its own.
    pub spire_socket_path: String,
    /// `policies.trustProducers`: whether all policies of a producer apply in the other namespaces of the zone.
    pub trusts_producers: bool,
    /// `policies.resolveBackendsAnywhere`: whether references match services of namespaces and zones that they do not name.
    pub resolves_backends_anywhere: bool,
    /// `policies.allowLocalEndpoints`: whether endpoints may have loopback, link-local and virtual addresses, as in Kuma.
    pub allows_local_endpoints: bool,
    /// `policies.resumeTls12Sessions`: whether proxies resume sessions where TLS is limited to version 1.2.
    pub resumes_tls12_sessions: bool,
    pub authentication: Authentication,
    /// Whether inline Dataplanes are trusted as by Kuma. Otherwise the proxy's token must grant the labels that decide
    /// its identity, and its roles.
    pub trust_inline_dataplanes: bool,
    /// How long a stream may continue after its token has expired; `None` means no limit.
    pub expired_token_grace_period: Option<Duration>,
    /// How long an inline Dataplane is kept after its proxy has stopped.
    pub deregistration_delay: Duration,
    /// How long changes of an insight are collected before they are written.
    pub status_flush_interval: Duration,
    /// A heartbeat is written to insights three times in this time.
    pub idle_timeout: Duration,
    /// Back-off after the first failure to issue an identity; it doubles up to `backoff_max`.
    pub backoff_base: Duration,
    /// Maximum back-off after failures to issue an identity.
    pub backoff_max: Duration,
    /// Health checks of workloads by their proxies; `None` disables them.
    pub health: Option<HealthSettings>,
    /// Resolves host names in addresses.
    pub names: Arc<dyn DnsResolver>,
    /// How long a resolved address is used before it is looked up again.
    pub names_ttl: Duration,
    /// What resources may read of this machine.
    pub local_sources: LocalSources,
    /// `quotas.token`: what proxies may register.
    pub quotas: store::QuotaTracker,
    /// Maximum number of certificates that are issued at the same time; `None` means one per core.
    pub issuers: Option<usize>,
    /// Number of threads for actors; `None` means one per core.
    pub arbiters: Option<usize>,
    /// Compares every view and every configuration with one built from scratch, to find bugs in
    /// incremental updates. This needs a lot of CPU time.
    pub verify_views: bool,
}

impl ActorSettings {
    /// The zone that resources are written in.
    pub(crate) fn site(&self) -> Site {
        Site::Zone { name: self.zone.to_string(), federated: false, kubernetes: self.kubernetes }
    }
}

impl Default for ActorSettings {
    fn default() -> Self {
        let view = ViewSettings::default();
        Self {
            instance_id: "kuma-cp".into(),
            zone: "default".into(),
            kubernetes: false,
            internal_addresses: view.internal_addresses,
            virtual_ranges: view.virtual_ranges,
            restricts_outbound: view.restricts_outbound,
            trusts_producers: false,
            resolves_backends_anywhere: false,
            allows_local_endpoints: false,
            resumes_tls12_sessions: false,
            spire_socket_path: view.spire_socket_path,
            authentication: Authentication::Token { public_keys: Vec::new(), use_secrets: true, in_memory: false },
            trust_inline_dataplanes: false,
            expired_token_grace_period: Some(Duration::from_hours(7 * 24)),
            deregistration_delay: Duration::from_secs(10),
            status_flush_interval: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(30),
            backoff_base: Duration::from_secs(5),
            backoff_max: Duration::from_secs(300),
            health: Some(HealthSettings::default()),
            names: Arc::new(SystemResolver),
            names_ttl: Duration::from_secs(10),
            quotas: store::QuotaTracker::new(&Site::universal_zone("default"), Default::default(), Default::default()),
            local_sources: LocalSources::default(),
            issuers: None,
            arbiters: None,
            verify_views: false,
        }
    }
}
