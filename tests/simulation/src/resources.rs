//! Decodes what the model of Envoy and a call need of each xDS resource.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use envoy_model::{Content, Type};
use prost::Message;
use xds::envoy::core::{self, HealthStatus, TypedExtensionConfig};
use xds::envoy::endpoint::ClusterLoadAssignment;
use xds::envoy::endpoint::lb_endpoint::HostIdentifier;
use xds::envoy::hcm::HttpConnectionManager;
use xds::envoy::hcm::http_connection_manager::RouteSpecifier;
use xds::envoy::listener::filter::ConfigType;
use xds::envoy::route::route_match::PathSpecifier;
use xds::envoy::route::{RouteConfiguration, route, route_action};
use xds::envoy::tcp_proxy::{TcpProxy, tcp_proxy};
use xds::envoy::tls::{Secret, secret};
use xds::envoy::{Any, cluster, listener, unpack};

use crate::call_log::find_log_format;
use crate::tls::{Certificate, TlsContext, Trust};

/// A resource, without the fields that make no difference to a simulated call.
#[derive(Debug)]
pub(crate) enum Decoded {
    Cluster {
        tls: Option<TlsContext>,
        needs_endpoints: bool,
    },
    /// The healthy endpoints of the first priority that has any.
    Endpoints(Vec<SocketAddr>),
    Listener(Listener),
    Filter(LastFilter),
    Routes(Vec<Route>),
    Certificate(Certificate),
    Trust(Trust),
    Other,
}

/// A value inside its resource, or the name of the resource that has it.
#[derive(Debug)]
pub(crate) enum Part<T> {
    Inline(T),
    Named(Arc<str>),
}

#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) address: Option<SocketAddr>,
    pub(crate) chains: Vec<Chain>,
    /// The filters that are sent apart from the listener.
    filters: Vec<Arc<str>>,
}

#[derive(Debug)]
pub(crate) struct Chain {
    pub(crate) tls: Option<TlsContext>,
    pub(crate) last_filter: Option<Part<LastFilter>>,
}

/// An HTTP connection manager, or a TCP proxy with its one route.
#[derive(Debug)]
pub(crate) struct LastFilter {
    pub(crate) is_http: bool,
    pub(crate) routes: Part<Vec<Route>>,
    /// The format of the lines for `kuma-dp`.
    pub(crate) log_format: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Route {
    path: Option<PathSpecifier>,
    /// The clusters with their weights.
    pub(crate) clusters: Vec<(String, u32)>,
    pub(crate) timeout: Option<Duration>,
}

impl Route {
    pub(crate) fn matches(&self, path: &str) -> bool {
        match &self.path {
            None => true,
            Some(PathSpecifier::Path(exact)) => path == exact,
            Some(PathSpecifier::Prefix(start)) => path.starts_with(start),
            Some(PathSpecifier::PathSeparatedPrefix(start)) => {
                path.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            Some(_) => false,
        }
    }
}

impl Decoded {
    pub(crate) fn decode(ty: Type, bytes: &[u8]) -> Result<Self> {
        Ok(match ty {
            Type::Cluster => {
                let cluster = cluster::Cluster::decode(bytes)?;
                let tls = TlsContext::decode(cluster.transport_socket.as_ref());
                Self::Cluster { tls, needs_endpoints: cluster.eds_cluster_config.is_some() }
            }
            Type::Endpoint => Self::Endpoints(decode_endpoints(ClusterLoadAssignment::decode(bytes)?)),
            Type::Listener => Self::Listener(decode_listener(&listener::Listener::decode(bytes)?)),
            Type::Filter => {
                let config = TypedExtensionConfig::decode(bytes)?.typed_config;
                config.as_ref().and_then(decode_last_filter).map_or(Self::Other, Self::Filter)
            }
            Type::Route => Self::Routes(decode_routes(RouteConfiguration::decode(bytes)?)),
            Type::Secret => match Secret::decode(bytes)?.r#type {
                Some(secret::Type::TlsCertificate(secret)) => Self::Certificate(Certificate::decode(&secret)?),
                Some(secret::Type::ValidationContext(secret)) => Self::Trust(Trust::decode(&secret)?),
                _ => Self::Other,
            },
            Type::Runtime => Self::Other,
        })
    }

    /// The other resources that Envoy asks for, and waits for, before it uses this one.
    pub(crate) fn to_content(&self) -> Content {
        match self {
            Self::Cluster { tls, needs_endpoints } => {
                let secrets = tls.iter().flat_map(TlsContext::list_secrets).collect();
                Content { needs_endpoints: *needs_endpoints, secrets, ..Content::default() }
            }
            Self::Listener(Listener { address, chains, filters }) => Content {
                address: address.map(|address| BuildHasherDefault::<DefaultHasher>::default().hash_one(address)),
                secrets: chains.iter().flat_map(|chain| &chain.tls).flat_map(TlsContext::list_secrets).collect(),
                parts: filters.iter().flat_map(|filter| envoy_model::list_parts(filter)).collect(),
                ..Content::default()
            },
            Self::Endpoints(_)
            | Self::Filter(_)
            | Self::Routes(_)
            | Self::Certificate(_)
            | Self::Trust(_)
            | Self::Other => Content::default(),
        }
    }
}

fn decode_address(address: Option<&core::Address>) -> Option<SocketAddr> {
    let core::address::Address::SocketAddress(socket) = address?.address.as_ref()? else { return None };
    let core::socket_address::PortSpecifier::PortValue(port) = socket.port_specifier.as_ref()? else { return None };
    Some(SocketAddr::new(socket.address.parse().ok()?, u16::try_from(*port).ok()?))
}

fn decode_endpoints(assignment: ClusterLoadAssignment) -> Vec<SocketAddr> {
    let mut healthy = Vec::new();
    for locality in assignment.endpoints {
        for endpoint in locality.lb_endpoints {
            if matches!(endpoint.health_status(), HealthStatus::Unknown | HealthStatus::Healthy)
                && let Some(HostIdentifier::Endpoint(host)) = &endpoint.host_identifier
            {
                healthy.extend(decode_address(host.address.as_ref()).map(|address| (locality.priority, address)));
            }
        }
    }
    let first = healthy.iter().map(|(priority, _)| *priority).min();
    healthy.into_iter().filter(|(priority, _)| Some(*priority) == first).map(|(_, address)| address).collect()
}

fn decode_listener(listener: &listener::Listener) -> Listener {
    let decode_chain = |chain: &listener::FilterChain| Chain {
        tls: TlsContext::decode(chain.transport_socket.as_ref()),
        last_filter: chain.filters.last().and_then(|filter| match filter.config_type.as_ref()? {
            ConfigType::TypedConfig(config) => decode_last_filter(config).map(Part::Inline),
            ConfigType::ConfigDiscovery(_) => Some(Part::Named(filter.name.as_str().into())),
        }),
    };
    let filters = listener.filter_chains.iter().flat_map(|chain| &chain.filters);
    let apart = filters.filter(|filter| matches!(filter.config_type, Some(ConfigType::ConfigDiscovery(_))));
    Listener {
        address: decode_address(listener.address.as_ref()),
        chains: listener.filter_chains.iter().map(decode_chain).collect(),
        filters: apart.map(|filter| filter.name.as_str().into()).collect(),
    }
}

fn decode_last_filter(config: &Any) -> Option<LastFilter> {
    if let Some(manager) = unpack::<HttpConnectionManager>(config) {
        let routes = match manager.route_specifier? {
            RouteSpecifier::Rds(source) => Part::Named(source.route_config_name.into()),
            RouteSpecifier::RouteConfig(routes) => Part::Inline(decode_routes(routes)),
            RouteSpecifier::ScopedRoutes(_) => return None,
        };
        return Some(LastFilter { is_http: true, routes, log_format: find_log_format(&manager.access_log) });
    }
    let proxy = unpack::<TcpProxy>(config)?;
    let clusters = match proxy.cluster_specifier? {
        tcp_proxy::ClusterSpecifier::Cluster(name) => vec![(name, 1)],
        tcp_proxy::ClusterSpecifier::WeightedClusters(weighted) => {
            weighted.clusters.into_iter().map(|cluster| (cluster.name, cluster.weight)).collect()
        }
    };
    let routes = Part::Inline(vec![Route { path: None, clusters, timeout: None }]);
    Some(LastFilter { is_http: false, routes, log_format: find_log_format(&proxy.access_log) })
}

/// The routes that a request can match which has nothing but a path.
fn decode_routes(configuration: RouteConfiguration) -> Vec<Route> {
    let for_any_host = configuration.virtual_hosts.into_iter().filter(|host| host.domains.iter().any(|it| it == "*"));
    let decode = |route: xds::envoy::route::Route| {
        let matcher =
            route.r#match.filter(|it| it.headers.is_empty() && it.query_parameters.is_empty() && it.grpc.is_none())?;
        let action = if let Some(route::Action::Route(action)) = route.action { action } else { Default::default() };
        let clusters = match action.cluster_specifier {
            Some(route_action::ClusterSpecifier::Cluster(name)) => vec![(name, 1)],
            Some(route_action::ClusterSpecifier::WeightedClusters(weighted)) => {
                weighted.clusters.into_iter().map(|it| (it.name, it.weight.unwrap_or_default().value)).collect()
            }
            _ => Vec::new(),
        };
        let timeout = action.timeout.map(|it| Duration::new(it.seconds.unsigned_abs(), it.nanos.unsigned_abs()));
        Some(Route { path: matcher.path_specifier, clusters, timeout: timeout.filter(|it| !it.is_zero()) })
    };
    for_any_host.flat_map(|host| host.routes).filter_map(decode).collect()
}
