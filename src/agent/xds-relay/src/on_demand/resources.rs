//! Reads from encoded `Resource` messages what decides whether Envoy needs them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use envoy_types::pb::envoy::config::core::v3::address::Address;
use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::listener::v3::Listener;
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use envoy_types::pb::envoy::service::discovery::v3::Resource;
use envoy_types::pb::envoy::service::runtime::v3::Runtime;
use envoy_types::pb::google::protobuf::Any;
use model::envoy::on_demand::{ENABLED_KEY, SAMPLE_PREFIX, is_service_in_mesh};
use prost::{Message, Name};

use crate::messages::{CLUSTERS, ENDPOINTS, FILTERS, LISTENERS, ROUTES};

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
        if listener.bind_to_port?.value || !listener.additional_addresses.is_empty() {
            return None;
        }
        let Address::SocketAddress(socket) = listener.address?.address? else { return None };
        let PortSpecifier::PortValue(port) = socket.port_specifier? else { return None };
        let ip = socket.address.parse::<IpAddr>().ok().filter(|ip| !ip.is_unspecified())?;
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
        Some(Self { address: SocketAddr::new(ip, port.try_into().ok()?), parts })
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

/// The message in a `Resource`; `None` if it is malformed, or has another type.
pub(super) fn read_content<M: Message + Name + Default>(resource: &[u8]) -> Option<M> {
    unpack(&Resource::decode(resource).ok()?.resource?)
}

fn unpack<M: Message + Name + Default>(packed: &Any) -> Option<M> {
    (packed.type_url == M::type_url()).then(|| M::decode(packed.value.as_slice()).ok())?
}

pub(super) fn pack<M: Message + Name>(message: &M) -> Any {
    Any { type_url: M::type_url(), value: message.encode_to_vec() }
}

/// Encodes a `Resource`.
pub(super) fn encode_resource<M: Message + Name>(name: String, version: String, content: &M) -> bytes::Bytes {
    Resource { name, version, resource: Some(pack(content)), ..Resource::default() }.encode_to_vec().into()
}
