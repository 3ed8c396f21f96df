//! Decodes generated Envoy resources, and finds the filters, routes and clusters in them.

use prost::Message;
use xds::envoy::cluster::Cluster;
use xds::envoy::cluster::cluster::{ClusterDiscoveryType, DiscoveryType};
use xds::envoy::endpoint::ClusterLoadAssignment;
use xds::envoy::hcm::HttpConnectionManager;
use xds::envoy::hcm::http_connection_manager::RouteSpecifier;
use xds::envoy::listener::filter::ConfigType;
use xds::envoy::listener::{FilterChain, Listener};
use xds::envoy::route::redirect_action::RedirectResponseCode;
use xds::envoy::route::route::Action;
use xds::envoy::route::route_action::ClusterSpecifier;
use xds::envoy::route::weighted_cluster::ClusterWeight;
use xds::envoy::route::{Route, RouteAction, VirtualHost};
use xds::envoy::tcp_proxy::{TcpProxy, tcp_proxy};
use xds::envoy::unpack;
use xds::{ProxyConfig, ResourceType, inspect};

/// The message of a type of resource.
pub(crate) trait ResourceMessage: Message + Default {
    const TYPE: ResourceType;
}

impl ResourceMessage for Listener {
    const TYPE: ResourceType = ResourceType::Listener;
}

impl ResourceMessage for Cluster {
    const TYPE: ResourceType = ResourceType::Cluster;
}

impl ResourceMessage for ClusterLoadAssignment {
    const TYPE: ResourceType = ResourceType::Endpoint;
}

/// A resource is too large to be decoded, or malformed.
pub(crate) struct Unreadable;

/// A resource with its secrets; `None` if the proxy does not get it.
pub(crate) fn read_resource<T: ResourceMessage>(config: &ProxyConfig, name: &str) -> Result<Option<T>, Unreadable> {
    config.get(T::TYPE, name).map(|entry| inspect::decode_resource(entry).ok_or(Unreadable)).transpose()
}

/// The last filter of a chain, which decides where a connection goes.
#[derive(Clone, Default, PartialEq)]
pub(crate) enum TerminalFilter {
    Http(Box<HttpConnectionManager>),
    Tcp(Box<TcpProxy>),
    /// A filter without routes and clusters that we can read.
    #[default]
    Other,
}

impl TerminalFilter {
    /// `None` if the chain has no filters, or its last filter has no configuration of its own.
    pub(crate) fn from_chain(chain: &FilterChain) -> Option<Self> {
        let config = match chain.filters.last()?.config_type.as_ref()? {
            ConfigType::TypedConfig(config) => config,
            ConfigType::ConfigDiscovery(_) => return None,
        };
        let http = unpack(config).map(Box::new).map(Self::Http);
        Some(http.or_else(|| unpack(config).map(Box::new).map(Self::Tcp)).unwrap_or(Self::Other))
    }

    /// Reads the last chain, which on an inbound is that for sidecars.
    pub(crate) fn from_listener(listener: &Listener) -> Option<Self> {
        Self::from_chain(listener.filter_chains.last()?)
    }

    pub(crate) fn as_http(&self) -> Option<&HttpConnectionManager> {
        match self {
            Self::Http(manager) => Some(manager),
            Self::Tcp(_) | Self::Other => None,
        }
    }

    pub(crate) fn as_tcp(&self) -> Option<&TcpProxy> {
        match self {
            Self::Tcp(proxy) => Some(proxy),
            Self::Http(_) | Self::Other => None,
        }
    }

    pub(crate) fn is_http(&self) -> bool {
        self.as_http().is_some()
    }

    pub(crate) fn virtual_hosts(&self) -> &[VirtualHost] {
        match self.as_http().and_then(|manager| manager.route_specifier.as_ref()) {
            Some(RouteSpecifier::RouteConfig(config)) => &config.virtual_hosts,
            Some(RouteSpecifier::Rds(_) | RouteSpecifier::ScopedRoutes(_)) | None => &[],
        }
    }

    /// The routes of the first virtual host.
    pub(crate) fn routes(&self) -> &[Route] {
        self.virtual_hosts().first().map_or(&[], |host| &host.routes)
    }

    pub(crate) fn retain_routes(&mut self, keep: impl Fn(&Route) -> bool) {
        let Self::Http(manager) = self else { return };
        virtual_hosts_mut(manager).into_iter().flatten().for_each(|host| host.routes.retain(&keep));
    }

    /// The clusters of a TCP proxy, with their positive weights.
    pub(crate) fn tcp_clusters(&self) -> Vec<(&str, f64)> {
        match self.as_tcp().and_then(|proxy| proxy.cluster_specifier.as_ref()) {
            Some(tcp_proxy::ClusterSpecifier::Cluster(name)) => vec![(name, 1.0)],
            Some(tcp_proxy::ClusterSpecifier::WeightedClusters(weighted)) => {
                keep_positive(weighted.clusters.iter().map(|it| (&*it.name, it.weight)))
            }
            None => Vec::new(),
        }
    }
}

/// `None` if the connection manager gets its routes apart from the listener.
pub(crate) fn virtual_hosts_mut(manager: &mut HttpConnectionManager) -> Option<&mut Vec<VirtualHost>> {
    match manager.route_specifier.as_mut()? {
        RouteSpecifier::RouteConfig(config) => Some(&mut config.virtual_hosts),
        RouteSpecifier::Rds(_) | RouteSpecifier::ScopedRoutes(_) => None,
    }
}

/// The action of a route that forwards requests.
pub(crate) fn find_forwarding_action(route: &Route) -> Option<&RouteAction> {
    match route.action.as_ref()? {
        Action::Route(action) => Some(action),
        Action::Redirect(_) | Action::DirectResponse(_) | Action::FilterAction(_) | Action::NonForwardingAction(_) => {
            None
        }
    }
}

/// The status of a route that redirects, or responds itself.
pub(crate) fn find_response_status(route: &Route) -> Option<u64> {
    match route.action.as_ref()? {
        Action::DirectResponse(response) => Some(response.status.into()),
        Action::Redirect(redirect) => Some(match redirect.response_code() {
            RedirectResponseCode::MovedPermanently => 301,
            RedirectResponseCode::Found => 302,
            RedirectResponseCode::SeeOther => 303,
            RedirectResponseCode::TemporaryRedirect => 307,
            RedirectResponseCode::PermanentRedirect => 308,
        }),
        Action::Route(_) | Action::FilterAction(_) | Action::NonForwardingAction(_) => None,
    }
}

/// The clusters that a route names.
pub(crate) enum RouteClusters<'a> {
    Single(&'a str),
    Weighted(&'a [ClusterWeight]),
    /// The route does not forward, or chooses its cluster for each request.
    Unnamed,
}

impl<'a> RouteClusters<'a> {
    pub(crate) fn from_route(route: &'a Route) -> Self {
        match find_forwarding_action(route).and_then(|action| action.cluster_specifier.as_ref()) {
            Some(ClusterSpecifier::Cluster(name)) => Self::Single(name),
            Some(ClusterSpecifier::WeightedClusters(weighted)) => Self::Weighted(&weighted.clusters),
            Some(
                ClusterSpecifier::ClusterHeader(_)
                | ClusterSpecifier::ClusterSpecifierPlugin(_)
                | ClusterSpecifier::InlineClusterSpecifierPlugin(_),
            )
            | None => Self::Unnamed,
        }
    }
}

/// The clusters of a route, with their positive weights.
pub(crate) fn list_route_clusters(route: &Route) -> Vec<(&str, f64)> {
    match RouteClusters::from_route(route) {
        RouteClusters::Single(name) => vec![(name, 1.0)],
        RouteClusters::Weighted(all) => {
            keep_positive(all.iter().map(|it| (&*it.name, it.weight.unwrap_or_default().value)))
        }
        RouteClusters::Unnamed => Vec::new(),
    }
}

fn keep_positive<'a>(weights: impl Iterator<Item = (&'a str, u32)>) -> Vec<(&'a str, f64)> {
    weights.filter(|(_, weight)| *weight > 0).map(|(name, weight)| (name, weight.into())).collect()
}

/// Whether a cluster finds its endpoints in this way.
pub(crate) fn has_discovery(cluster: &Cluster, discovery: DiscoveryType) -> bool {
    cluster.cluster_discovery_type == Some(ClusterDiscoveryType::Type(discovery.into()))
}
