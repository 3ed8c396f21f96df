//! Follows a connection through the outbound passthrough of its caller, and into the proxy at its address if there is one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api_types::{Caveat, ExplainedBackend, ExplainedRoute, ExplainedService, RequestExplanation, ScopeDecision};
use model::registry::MESH_PASSTHROUGH;
use serde_json::Value;
use xds::ResourceType;
use xds::names::{POD_ADDRESSES, passthrough_inbound, passthrough_outbound};
use xds::view::DataplaneEntry;

use super::chains::{ClientProtocol, Connection};
use super::target::CalledAddress;
use crate::explain::endpoints::client_tls;
use crate::explain::generated::{Configured, host_port, is_http, terminal_filter};
use crate::explain::matching::SampleRequest;
use crate::explain::names::ExplainError;
use crate::explain::server::{ArrivingCall, ClientTls, Instance, ServerSide, empty_group};
use crate::explain::values;
use crate::json::text;
use api_types::RequestVerdict::{Allowed, Denied, Unknown};

const PATCHED: &str = "unknown: a patched filter chain cannot be evaluated";
const BYPASSED: &str =
    "it bypasses the proxy of the caller, which joined with --redirect-mesh-only: no MeshPassthrough and no mTLS apply";

/// The way of a request to an address.
pub(in crate::explain) fn explain(
    proxy: &Configured<'_>,
    to: &CalledAddress,
    sample: &SampleRequest,
) -> Result<RequestExplanation, ExplainError> {
    let pod_ids = to.ip.and_then(|ip| proxy.view().ids_of_pod(proxy.entry, ip, to.port));
    let pod_identity = pod_ids.as_ref().map_or("", |ids| ids.first().map_or("spiffe://", String::as_str));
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
    let call = Call { proxy, sample, connection, address: &address, service: &service, pod_ids: pod_ids.as_ref() };
    let route = proxy.is_transparent().then(|| call.route(&mut caveats)).transpose()?;
    let message = match route {
        Some(_) => "not a service of the mesh",
        None => "out of scope: the proxy is not transparent, so this call does not pass it",
    };
    let scope =
        ScopeDecision { address: route.is_some().then_some(address), message: message.to_owned(), policy: None };
    let (from, routes) = (proxy.summary(), Vec::from_iter(route));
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

struct Call<'a> {
    proxy: &'a Configured<'a>,
    sample: &'a SampleRequest,
    connection: Connection<'a>,
    address: &'a str,
    service: &'a ExplainedService,
    pod_ids: Option<&'a BTreeSet<String>>,
}

impl Call<'_> {
    fn route(&self, caveats: &mut BTreeSet<Caveat>) -> Result<ExplainedRoute, ExplainError> {
        let mut route = ExplainedRoute { percent: 100.0, ..ExplainedRoute::default() };
        let unknown =
            |route, message: &str| Ok(ExplainedRoute { verdict: Some(Unknown), message: message.to_owned(), ..route });
        if self.has_ip(self.proxy.entry) {
            return unknown(route, "unknown: this is the address of the caller itself, so its iptables rules decide");
        }
        let is_virtual = self.connection.ip.is_some_and(|ip| self.proxy.facts.view.settings().is_virtual(ip));
        if self.proxy.entry.spec.redirects_mesh_only() && !is_virtual {
            BYPASSED.clone_into(&mut route.message);
            return self.with_backend(route, self.owner(), None, caveats);
        }
        if let Some(name) = self.proxy.listener_at(&[self.address]) {
            return unknown(route, &format!("unknown: the listener {name} takes the call"));
        }
        let listener = self.proxy.resource(ResourceType::Listener, &passthrough_outbound(self.ip_version()))?.json;
        if listener.is_null() {
            return unknown(route, "unknown: IPv6 bypasses the proxy");
        }
        let Some(action) = self.action(&listener) else { return unknown(route, PATCHED) };
        let cluster = action.get("route").unwrap_or(action);
        let cluster = self.proxy.resource(ResourceType::Cluster, text(&cluster["cluster"]))?.json;
        let mut tls = None;
        if cluster["name"] == POD_ADDRESSES {
            "to the address of a Pod, with mTLS; routes, retries and timeouts of services do not apply"
                .clone_into(&mut route.message);
            let accepted_ids = self.pod_ids.cloned().unwrap_or_default();
            tls = client_tls(self.proxy.facts.view, self.proxy.entry, &cluster)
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
        if cluster.is_null() {
            return Ok(self.refused(ExplainedRoute { status: action["directResponse"]["status"].as_u64(), ..route }));
        }
        // For a domain the proxy resolves the name itself.
        self.with_backend(route, self.owner().filter(|_| cluster["type"] == "ORIGINAL_DST"), tls, caveats)
    }

    /// The proxy at the called address.
    fn owner(&self) -> Option<&DataplaneEntry> {
        let owners = self.proxy.facts.view.dataplanes().filter(|it| self.has_ip(it));
        let has_port =
            |it: &DataplaneEntry| it.spec.inbounds().iter().any(|it| it.port == u32::from(self.connection.port));
        // Proxies on a machine can share an address. Of two Pods, the older one has released it.
        let is_shared = !self.proxy.facts.view.settings().kubernetes;
        owners.max_by_key(|it| (is_shared && has_port(it), it.resource.meta.creation_time)).map(|it| &**it)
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
        route.backends.push(ExplainedBackend { service, percent: 100.0, values: Vec::new(), endpoints: side.groups });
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
        let remedy = if route.values.iter().any(|it| it.value == "All") {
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

    /// The TCP proxy or the route that takes the connection; null if there is none.
    fn action<'a>(&self, listener: &'a Value) -> Option<&'a Value> {
        let filter = terminal_filter(self.connection.chain(listener)?).unwrap_or(&Value::Null);
        if is_http(filter) { self.connection.route(filter) } else { Some(filter) }
    }

    fn arrival(&self, owner: Option<&DataplaneEntry>, call: &ArrivingCall) -> Result<ServerSide, ExplainError> {
        let (facts, port, mut side) = (self.proxy.facts, self.connection.port, ServerSide::default());
        let redirection = owner.and_then(|it| it.spec.networking.as_ref()?.transparent_proxying.as_ref());
        let is_excluded =
            redirection.is_some_and(|it| it.excluded_inbound_ports.iter().any(|it| [0, port].contains(it)));
        let server = owner.filter(|_| !is_excluded).map(|it| Configured::new(facts, it.name())).transpose()?;
        let mut result = (Allowed, "allowed: no sidecar takes this address and port, so no permission is checked");
        if let Some(server) = &server {
            let listener = server.listener_at(&[self.address, &host_port("0.0.0.0", port)]);
            let passthrough = server.resource(ResourceType::Listener, &passthrough_inbound(self.ip_version()))?.json;
            if listener.map_or(call.tls.is_some(), |name| name.starts_with(&xds::names::inbound(""))) {
                side.add_instance(facts, call, &Instance::at(server.entry, port), false);
                return Ok(side);
            }
            side.caveats.extend(facts.caveats_of(server.entry));
            result = match self.action(&passthrough) {
                _ if listener.is_some() => (Unknown, "unknown: this is a port of the proxy itself"),
                _ if passthrough.is_null() => result,
                None => (Unknown, PATCHED),
                Some(Value::Null) => {
                    (Denied, "denied: the call is in plaintext, and strict mTLS closes the ports without an inbound")
                }
                Some(_) => (Allowed, "allowed in plaintext: the port has no inbound, so no permission is checked"),
            };
        }
        side.add(
            empty_group(facts.view, result.0, result.1),
            self.address.to_owned(),
            owner.map(|it| it.name().to_string()),
        );
        Ok(side)
    }

    fn has_ip(&self, entry: &DataplaneEntry) -> bool {
        entry.spec.address().parse().is_ok_and(|own| Some(own) == self.connection.ip)
    }

    fn ip_version(&self) -> u8 {
        if matches!(self.connection.ip, Some(IpAddr::V6(_))) { 6 } else { 4 }
    }
}
