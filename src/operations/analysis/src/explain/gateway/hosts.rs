//! Chooses the filter chain and the virtual host of a generated listener, as Envoy does.

use model::kinds::mesh_gateway::hostname;
use xds::envoy::hcm::http_connection_manager::RouteSpecifier;
use xds::envoy::listener::{FilterChain, Listener};
use xds::envoy::route::{RouteConfiguration, VirtualHost};
use xds::generators::gateway::GatewayRefusal;

use crate::envoy_config::{TerminalFilter, virtual_hosts_mut};

/// The filter chains of a listener, unpacked once for all of its hosts.
pub(crate) struct ListenerHosts(Vec<Chain>);

struct Chain {
    server_names: Vec<String>,
    /// A connection manager is without its virtual hosts, so that a copy is small.
    filter: Option<TerminalFilter>,
    hosts: Vec<VirtualHost>,
}

impl Chain {
    fn new(chain: &FilterChain) -> Self {
        let mut filter = TerminalFilter::from_chain(chain);
        let mut hosts = Vec::new();
        if let Some(TerminalFilter::Http(manager)) = &mut filter {
            hosts = virtual_hosts_mut(manager).map(std::mem::take).unwrap_or_default();
        }
        let server_names = chain.filter_chain_match.as_ref().map(|it| it.server_names.clone()).unwrap_or_default();
        Self { server_names, filter, hosts }
    }
}

impl ListenerHosts {
    pub(crate) fn new(listener: &Listener) -> Self {
        Self(listener.filter_chains.iter().map(Chain::new).collect())
    }

    /// The names and wildcards that the listener tells apart, with repetitions.
    pub(crate) fn list_hostnames(&self) -> impl Iterator<Item = &str> {
        let domains = self.0.iter().flat_map(|chain| &chain.hosts).map(|host| &host.domains);
        self.0.iter().map(|chain| &chain.server_names).chain(domains).flat_map(|names| list_patterns(names))
    }

    /// The TCP proxy for a server name, or its connection manager with only the virtual host for `host`. `None` if the connection is closed.
    pub(crate) fn read_host(&self, server_name: &str, host: &str) -> Option<TerminalFilter> {
        let mut narrowed = self.read_host_with_refusals(server_name, host)?;
        // `steps` explains the routes that refuse malformed requests.
        narrowed.retain_routes(|route| GatewayRefusal::from_route(route).is_none());
        Some(narrowed)
    }

    /// The same with the routes that refuse malformed requests.
    pub(super) fn read_host_with_refusals(&self, server_name: &str, host: &str) -> Option<TerminalFilter> {
        let chain = find_most_specific(&self.0, |chain| &chain.server_names, server_name)?;
        let mut narrowed = chain.filter.clone()?;
        if let TerminalFilter::Http(manager) = &mut narrowed {
            let host = find_most_specific(&chain.hosts, |host| &host.domains, host).cloned().unwrap_or_default();
            let config = RouteConfiguration { virtual_hosts: vec![host], ..RouteConfiguration::default() };
            manager.route_specifier = Some(RouteSpecifier::RouteConfig(config));
        }
        Some(narrowed)
    }
}

/// An empty list of names stands for all names.
fn list_patterns(names: &[String]) -> impl Iterator<Item = &str> {
    names.iter().map(String::as_str).chain(names.is_empty().then_some(hostname::ANY))
}

fn find_most_specific<'a, T>(items: &'a [T], names_of: fn(&T) -> &[String], name: &str) -> Option<&'a T> {
    let named = items.iter().flat_map(|item| list_patterns(names_of(item)).map(move |pattern| (pattern, item)));
    let covering = named.filter(|(pattern, _)| hostname::covers(pattern, name));
    covering.max_by_key(|(pattern, _)| hostname::rank(pattern)).map(|(_, item)| item)
}
