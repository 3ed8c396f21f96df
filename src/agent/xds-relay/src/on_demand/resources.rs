//! Reads from encoded `Resource` messages what decides whether Envoy needs them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use envoy_types::pb::envoy::config::listener::v3::Listener;
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use envoy_types::pb::envoy::service::runtime::v3::Runtime;
use model::envoy::on_demand::{ENABLED_KEY, SAMPLE_PREFIX, is_service_in_mesh};

use crate::messages::{CLUSTERS, ENDPOINTS, FILTERS, LISTENERS, ROUTES, read_address, read_content, unpack};

/// The types of which resources can be withheld.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Cluster,
    Endpoints,
    Listener,
    Filter,
    Routes,
}

/// A resource by its type and name.
pub(super) type ResourceKey = (Kind, String);

impl Kind {
    /// The types to which Envoy subscribes by name. Their resources are the parts of a cluster or listener.
    pub(super) const PARTS: [Self; 3] = [Self::Endpoints, Self::Filter, Self::Routes];

    pub(super) fn parse(type_url: &str) -> Option<Self> {
        [Self::Cluster, Self::Listener].into_iter().chain(Self::PARTS).find(|kind| kind.type_url() == type_url)
    }

    pub(super) const fn type_url(self) -> &'static str {
        match self {
            Self::Cluster => CLUSTERS,
            Self::Endpoints => ENDPOINTS,
            Self::Listener => LISTENERS,
            Self::Filter => FILTERS,
            Self::Routes => ROUTES,
        }
    }

    /// Whether its resources send calls to clusters.
    pub(super) const fn uses_clusters(self) -> bool {
        matches!(self, Self::Listener | Self::Filter | Self::Routes)
    }
}

/// The services that the control plane allows `kuma-dp` to withhold. The default withholds nothing.
#[derive(Default)]
pub(super) struct LoadRules {
    is_enabled: bool,
    samples: BTreeSet<String>,
}

impl LoadRules {
    /// Reads the keys of a runtime layer.
    pub(super) fn read(resource: &[u8]) -> Self {
        let keys = read_content::<Runtime>(resource).and_then(|runtime| runtime.layer).unwrap_or_default().fields;
        let samples = keys.keys().filter_map(|key| key.strip_prefix(SAMPLE_PREFIX)).map(str::to_owned).collect();
        Self { is_enabled: keys.contains_key(ENABLED_KEY), samples }
    }

    /// Whether the listener or cluster with this name may be withheld.
    pub(super) fn allow(&self, name: &str) -> bool {
        self.is_enabled && is_service_in_mesh(name) && !self.samples.contains(name)
    }
}

/// A listener that gets its connections from the outbound passthrough.
#[derive(PartialEq, Eq)]
pub(super) struct ServiceListener {
    pub(super) address: SocketAddr,
    /// The filters and routes of the listener.
    pub(super) parts: BTreeSet<ResourceKey>,
}

impl ServiceListener {
    /// `None` for other listeners.
    pub(super) fn read(resource: &[u8]) -> Option<Self> {
        let listener = read_content::<Listener>(resource)?;
        let is_unbound = listener.bind_to_port.is_some_and(|binds| !binds.value);
        let address = read_address(&listener).filter(|address| is_unbound && !address.ip().is_unspecified())?;
        let mut parts = BTreeSet::new();
        let chains = listener.filter_chains.into_iter().chain(listener.default_filter_chain);
        for filter in chains.flat_map(|chain| chain.filters) {
            let config = match filter.config_type? {
                ConfigType::TypedConfig(config) => Some(config),
                ConfigType::ConfigDiscovery(source) => {
                    parts.insert((Kind::Filter, filter.name));
                    source.default_config
                }
            };
            let routes = config.as_ref().and_then(unpack::<HttpConnectionManager>).and_then(|hcm| hcm.route_specifier);
            if let Some(RouteSpecifier::Rds(rds)) = routes {
                parts.insert((Kind::Routes, rds.route_config_name));
            }
        }
        Some(Self { address, parts })
    }
}

/// Whether a cluster is ready for calls as soon as it has the endpoints with its name. Health checks would delay the first call.
pub(super) fn is_ready_with_endpoints(resource: &[u8]) -> bool {
    read_content::<Cluster>(resource).is_some_and(|cluster| {
        cluster.cluster_discovery_type == Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into()))
            && cluster.eds_cluster_config.is_some_and(|eds| eds.service_name.is_empty())
            && cluster.health_checks.is_empty()
    })
}

/// The texts in a resource that may begin with the name of a cluster of a service.
///
/// A search needs no schema, so it also finds the names in the extensions that patches add. The byte after a name can look like a
/// part of it, so a text is compared by its prefixes.
pub(super) fn list_mentions(resource: &[u8]) -> BTreeSet<String> {
    let read = |start: usize| {
        resource[start..].iter().take_while(|byte| byte.is_ascii_graphic()).map(|&byte| char::from(byte)).collect()
    };
    memchr::memmem::find_iter(resource, "kri_m").map(read).collect()
}
