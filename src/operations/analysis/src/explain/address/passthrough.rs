//! Follows a connection through the outbound passthrough of its caller, and into the proxy at its address if there is one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api_types::{Caveat, ExplainedBackend, ExplainedRoute, ExplainedService, RequestExplanation, ScopeDecision};
use model::registry::MESH_PASSTHROUGH;
use serde_json::Value;
use xds::envoy::cluster::Cluster;
use xds::envoy::cluster::cluster::DiscoveryType;
use xds::envoy::listener::Listener;
use xds::names::{POD_ADDRESSES, passthrough_inbound, passthrough_outbound};
use xds::view::DataplaneEntry;

use super::chains::{ClientProtocol, Connection};
use super::target::CalledAddress;
use crate::envoy_config::{TerminalFilter, find_response_status, has_discovery, list_route_clusters};
use crate::explain::endpoints::client_tls;
use crate::explain::generated::{Configured, host_port};
use crate::explain::matching::SampleRequest;
use crate::explain::names::ExplainError;
use crate::explain::server::{ArrivingCall, ClientTls, Instance, ServerSide, empty_group};
use crate::explain::values;
use api_types::RequestVerdict::{Allowed, Denied, Unknown};

const PATCHED: &str = "unknown: a patched filter chain cannot be evaluated";
const BYPASSED: &str =
    "it bypasses the proxy of the caller, which joined without --redirect-all: no MeshPassthrough and no mTLS apply";

/// The way of a request to an address.
pub(in crate::explain) fn explain(
    proxy: &Configured<'_>,
    to: &CalledAddress,
    sample: &SampleRequest,
) -> Result<RequestExplanation, ExplainError> {
    let instance_ids = to.ip.and_then(|ip| proxy.view().find_ids_at(proxy.entry, ip, to.port));
    let pod_identity = instance_ids.as_ref().map_or("", |ids| ids.first().map_or("spiffe://", String::as_str));
    let host = sample.host().unwrap_or(&to.host);
    let connection = Connection { ip: to.ip, port: to.port, protocol: to.protocol, host, pod_identity };
    let address = host_port(&to.ip.map_or_else(|| to.host.clone(), |ip| ip.to_string()), to.port);
    let scheme = match to.protocol {
        ClientProtocol::Http => "http",
        ClientProtocol::Tls => "tls",
        ClientProtocol::Tcp => "tcp",
    };
    let service = ExplainedService { name: format!("{scheme}://{}", host_port(&to.host, to.port)), kri: String::new() };
    let mut caveats = BTreeSet::from_iter(proxy.facts.caveats_of(proxy.entry));
    let call =
        Call { proxy, sample, connection, address: &address, service: &service, instance_ids: instance_ids.as_ref() };
    let route = proxy.is_transparent().then(|| call.route(&mut caveats)).transpose()?;
    let message = match route {
        Some(_) => "not a service of the mesh",
        None => "out of scope: the proxy is not transparent, so this call does not pass it",
    };
    let scope =
        ScopeDecision { address: route.is_some().then_some(address), message: message.to_owned(), policy: None };
    let from = proxy.summary();
    let routes = Vec::from_iter(route);
    Ok(RequestExplanation {
        gateway: Vec::new(),
        verdict: Unknown,
        partial: false,
        from,
        to: service,
        scope,
        routes,
        caveats,
        observed: None,
    })
}

/// The action that the filter chain and the route of a passthrough take for a connection.
enum Handling {
    Close,
    /// The proxy responds with this HTTP status.
    Respond(u64),
    /// The proxy forwards the connection to the cluster with this name.
    Forward(String),
    /// Only a MeshProxyPatch takes connections in other ways.
    Other,
}

struct Call<'a> {
    proxy: &'a Configured<'a>,
    sample: &'a SampleRequest,
    connection: Connection<'a>,
    address: &'a str,
    service: &'a ExplainedService,
    instance_ids: Option<&'a BTreeSet<String>>,
}

impl Call<'_> {
    fn route(&self, caveats: &mut BTreeSet<Caveat>) -> Result<ExplainedRoute, ExplainError> {
        let mut route = ExplainedRoute { percent: 100.0, ..ExplainedRoute::default() };
        let unknown =
            |route, message: &str| Ok(ExplainedRoute { verdict: Some(Unknown), message: message.to_owned(), ..route });
        if self.has_ip(self.proxy.entry) {
            return unknown(route, "unknown: this is the address of the caller itself, so its iptables rules decide");
        }
        if self.proxy.entry.spec.redirects_mesh_only() && !self.is_virtual() && self.instance_ids.is_none() {
            BYPASSED.clone_into(&mut route.message);
            return self.with_backend(route, self.owner(), None, caveats);
        }
        if let Some(name) = self.proxy.listener_at(&[self.address]) {
            return unknown(route, &format!("unknown: the listener {name} takes the call"));
        }
        let Some(listener) = self.proxy.resource(&passthrough_outbound(self.ip_version()))?.actual else {
            return unknown(route, "unknown: IPv6 bypasses the proxy");
        };
        let mut cluster: Option<Cluster> = None;
        match self.find_handling(&listener) {
            None | Some(Handling::Other) => return unknown(route, PATCHED),
            Some(Handling::Close) => {}
            Some(Handling::Respond(status)) => route.status = Some(status),
            Some(Handling::Forward(name)) => cluster = self.proxy.resource(&name)?.actual,
        }
        let mut tls = None;
        if let Some(cluster) = cluster.as_ref().filter(|it| it.name == POD_ADDRESSES) {
            "to the address of an instance, with mTLS; routes, retries and timeouts of services do not apply"
                .clone_into(&mut route.message);
            let accepted_ids = self.instance_ids.cloned().unwrap_or_default();
            tls = client_tls(self.proxy.facts.view, self.proxy.entry, cluster)
                .map(|tls| ClientTls { accepted_ids, ..tls });
        } else {
            "the passthrough forwards it, without mTLS".clone_into(&mut route.message);
            route.values = self
                .proxy
                .rules(MESH_PASSTHROUGH)
                .proxy
                .map(|conf| values::collect_for_proxy(&conf))
                .unwrap_or_default();
        }
        let Some(cluster) = cluster else { return Ok(self.refused(route)) };
        // For a domain the proxy resolves the name itself.
        self.with_backend(
            route,
            self.owner().filter(|_| has_discovery(&cluster, DiscoveryType::OriginalDst)),
            tls,
            caveats,
        )
    }

    /// The proxy at the called address.
    fn owner(&self) -> Option<&DataplaneEntry> {
        let owners = self.proxy.facts.view.dataplanes().filter(|it| self.has_ip(it));
        let has_port =
            |it: &DataplaneEntry| it.spec.inbounds().iter().any(|it| it.port == u32::from(self.connection.port));
        // Proxies on a machine can share an address. Of two Pods, the older one has released it.
        let view = &self.proxy.facts.view;
        owners.max_by_key(|it| (!view.is_pod(it) && has_port(it), it.resource.meta.creation_time)).map(|it| &**it)
    }

    fn with_backend(
        &self,
        mut route: ExplainedRoute,
        owner: Option<&DataplaneEntry>,
        tls: Option<ClientTls>,
        caveats: &mut BTreeSet<Caveat>,
    ) -> Result<ExplainedRoute, ExplainError> {
        let side =
            self.arrival(owner, &ArrivingCall { port: String::new(), tls, request: Some(self.sample.to_arriving()) })?;
        caveats.extend(side.caveats);
        let service = self.service.clone();
        route.backends.push(ExplainedBackend {
            zones: Vec::new(),
            service,
            percent: 100.0,
            values: Vec::new(),
            endpoints: side.groups,
        });
        Ok(route)
    }

    fn refused(&self, route: ExplainedRoute) -> ExplainedRoute {
        let mut items = route
            .values
            .iter()
            .flat_map(|it| it.value.as_array().map_or(std::slice::from_ref(&it.value), Vec::as_slice));
        let has_port = |it: &Value| it.get("port").is_none_or(|port| *port == self.connection.port);
        let has_ranges = items.any(|it| (it["type"] == "IP" || it["type"] == "CIDR") && has_port(it));
        let is_closed = route.values.iter().any(|it| it.value == "None");
        if self.connection.ip.is_none() && has_ranges && !is_closed {
            let message =
                "unknown: no match has this name, but one may have its address; ask with the IP address".to_owned();
            return ExplainedRoute { verdict: Some(Unknown), status: None, message, ..route };
        }
        let effect =
            route.status.map_or_else(|| "closes the connection".to_owned(), |status| format!("answers {status}"));
        let remedy = if self.is_virtual() {
            "no service that it may call has this virtual address and port"
        } else if route.values.iter().any(|it| it.value == "All") {
            "the address or port is reserved for the mesh"
        } else {
            "no MeshPassthrough allows this destination with this port and protocol"
        };
        ExplainedRoute {
            verdict: Some(Denied),
            message: format!("the proxy of the caller {effect}: {remedy}"),
            ..route
        }
    }

    /// `None` if the filter chain or the route that takes the connection is unknown.
    fn find_handling(&self, listener: &Listener) -> Option<Handling> {
        let Some(filter) = self.connection.choose_chain(listener)?.and_then(TerminalFilter::from_chain) else {
            return Some(Handling::Close);
        };
        let mut clusters = filter.tcp_clusters();
        if filter.is_http() {
            let route = self.connection.choose_route(filter.virtual_hosts())?;
            // A redirect is no refusal, and is not followed.
            if let Some(status) = find_response_status(route).filter(|status| !(300..400).contains(status)) {
                return Some(Handling::Respond(status));
            }
            clusters = list_route_clusters(route);
        }
        Some(if let [(name, _)] = clusters[..] { Handling::Forward(name.to_owned()) } else { Handling::Other })
    }

    fn arrival(&self, owner: Option<&DataplaneEntry>, call: &ArrivingCall) -> Result<ServerSide, ExplainError> {
        let facts = self.proxy.facts;
        let port = self.connection.port;
        let mut side = ServerSide::default();
        let server = owner
            .filter(|it| !it.spec.is_port_bypassed(port))
            .map(|it| Configured::new(facts, it.name()))
            .transpose()?;
        let mut result = (Allowed, "allowed: no sidecar takes this address and port, so no permission is checked");
        if let Some(server) = &server {
            let listener = server.listener_at(&[self.address, &host_port("0.0.0.0", port)]);
            let passthrough = server.resource(&passthrough_inbound(self.ip_version()))?.actual;
            if listener.map_or(call.tls.is_some(), |name| name.starts_with(&xds::names::inbound(""))) {
                side.add_instance(facts, call, &Instance::at(server.entry, port), false);
                return Ok(side);
            }
            side.caveats.extend(facts.caveats_of(server.entry));
            result = match passthrough.map(|it| self.find_handling(&it)) {
                _ if listener.is_some() => (Unknown, "unknown: this is a port of the proxy itself"),
                None => result,
                Some(None) => (Unknown, PATCHED),
                Some(Some(Handling::Close)) => {
                    (Denied, "denied: the call is in plaintext, and strict mTLS closes the ports without an inbound")
                }
                Some(Some(_)) => {
                    (Allowed, "allowed in plaintext: the port has no inbound, so no permission is checked")
                }
            };
        }
        side.add(
            empty_group(facts.view, result.0, result.1),
            self.address.to_owned(),
            owner.map(|it| it.name().to_string()),
        );
        Ok(side)
    }

    fn is_virtual(&self) -> bool {
        self.connection.ip.is_some_and(|ip| self.proxy.facts.view.settings().is_virtual(ip))
    }

    fn has_ip(&self, entry: &DataplaneEntry) -> bool {
        entry.spec.address().parse().is_ok_and(|own| Some(own) == self.connection.ip)
    }

    fn ip_version(&self) -> u8 {
        if matches!(self.connection.ip, Some(IpAddr::V6(_))) { 6 } else { 4 }
    }
}
