//! MeshTimeout: timeouts of connections, requests and streams.
//! Resource: Kuma `MeshTimeout`. Touches: Cluster.connect_timeout, HttpProtocolOptions,
//! HttpConnectionManager, TcpProxy.idle_timeout, RouteAction.timeout and .idle_timeout.
//!
//! It also runs without a policy, with the defaults of [`Timeouts::for_outbound`].

mod clients;

use std::sync::Arc;

use model::kinds::duration::GoDuration;
use model::kinds::mesh_timeout::TimeoutConf;
use model::registry;
use policy::{InboundRules, ResourceRule};

use super::client_routes::forwarding;
use super::edit::RouteRules;
use super::mesh_http_route::attempts::rule_timeout;
use super::{Edit, Part, PolicyPlugin, Reads, UnappliedPolicies};
use crate::envoy::duration;
use crate::envoy::route::Route;
use crate::generators::outbound::spans_zones;
use crate::names;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, routes_mut};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_TIMEOUT,
    edits: &[
        (Part::Inbounds, &[Reads::InboundRules]),
        (Part::Passthrough, &[Reads::MeshRule]),
        (Part::Outbound, &[Reads::DestinationRules]),
    ],
    edit,
};

/// All timeouts, with defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Timeouts {
    connection: GoDuration,
    idle: GoDuration,
    request: GoDuration,
    stream_idle: GoDuration,
    max_stream: GoDuration,
    max_connection: GoDuration,
    request_headers: GoDuration,
}

/// Default idle timeout of streams at an inbound.
const INBOUND_STREAM_IDLE: GoDuration = GoDuration::from_secs(24 * 60 * 60);
/// How long an inbound without an idle timeout keeps an HTTP/1.1 connection to its workload between requests. Common servers close
/// it after 2 to 5 seconds, and a request that is sent at that moment fails.
pub(crate) const UNUSED_CONNECTION: GoDuration = GoDuration::from_secs(1);
/// Default connect timeout to other zones. All ingresses of a zone can fail together, and a request waits for each of them.
const CROSS_ZONE_CONNECTION: GoDuration = GoDuration::from_secs(3);

impl Timeouts {
    /// The timeouts of a caller.
    fn for_outbound(conf: &TimeoutConf) -> Self {
        let http = conf.http.clone().unwrap_or_default();
        let zero = GoDuration::default();
        let request = http.request_timeout.unwrap_or(GoDuration::from_secs(15));
        Self {
            connection: conf.connection_timeout.unwrap_or(GoDuration::from_secs(5)),
            idle: conf.idle_timeout.unwrap_or(GoDuration::from_secs(3600)),
            request,
            // If a request may take longer, it may also be idle for longer.
            stream_idle: http.stream_idle_timeout.unwrap_or(GoDuration::from_secs(1800).max(request)),
            max_stream: http.max_stream_duration.unwrap_or(zero),
            max_connection: http.max_connection_duration.unwrap_or(zero),
            request_headers: http.request_headers_timeout.unwrap_or(zero),
        }
    }

    /// The timeouts of an inbound. Its callers know how long a request may take. By default it only ends streams that
    /// no caller waits for any more.
    fn for_inbound(conf: &TimeoutConf) -> Self {
        let mut conf = conf.clone();
        // Twice the caller's defaults, so that the caller times out first.
        conf.connection_timeout.get_or_insert(GoDuration::from_secs(10));
        conf.idle_timeout.get_or_insert(GoDuration::from_secs(2 * 3600));
        let http = conf.http.get_or_insert_default();
        http.request_timeout.get_or_insert_default();
        http.stream_idle_timeout.get_or_insert(INBOUND_STREAM_IDLE);
        Self::for_outbound(&conf)
    }

    fn edit_cluster(&self, cluster: &mut ClusterResource, protocol: Protocol) {
        cluster.cluster.connect_timeout = Some(duration(self.connection.to_std()));
        if protocol.is_http() {
            let options = cluster.http_options_mut().common_http_protocol_options.get_or_insert_default();
            options.idle_timeout = Some(duration(self.idle.to_std()));
            options.max_stream_duration = Some(duration(self.max_stream.to_std()));
            options.max_connection_duration = Some(duration(self.max_connection.to_std()));
        }
    }

    fn edit_chain(&self, chain: &mut Chain) {
        if let Some(hcm) = chain.hcm_mut() {
            // Idle client connections are limited by their requests and streams instead.
            hcm.common_http_protocol_options.get_or_insert_default().idle_timeout = Some(duration(Default::default()));
            hcm.request_headers_timeout = Some(duration(self.request_headers.to_std()));
            routes_mut(hcm).for_each(|route| self.edit_route(route));
        }
        if let Some(proxy) = chain.tcp_proxy_mut() {
            proxy.idle_timeout = Some(duration(self.idle.to_std()));
        }
    }

    fn edit_route(&self, route: &mut Route) {
        let Some(action) = forwarding(route) else { return };
        action.timeout = Some(duration(self.request.to_std()));
        action.idle_timeout = Some(duration(self.stream_idle.to_std()));
    }
}

fn edit(edit: &mut Edit<'_>) {
    inbounds(edit);
    zone_listeners(edit);
    destinations(edit);
    passthrough(edit);
}

/// The conf of an inbound for all clients. Without any rule for the inbound these are the defaults; if
/// all rules are for particular clients, there is none.
fn conf_for_all(rules: Option<&InboundRules>, unapplied: &mut UnappliedPolicies) -> Option<Arc<TimeoutConf>> {
    match rules {
        Some(rules) if rules.rules.iter().all(|rule| rule.matched.is_some()) && !rules.rules.is_empty() => None,
        Some(rules) => Some(unapplied.catch_all(rules).unwrap_or_default()),
        None => Some(Arc::default()),
    }
}

fn inbounds(edit: &mut Edit<'_>) {
    for inbound in edit.proxy.inbounds {
        let name = names::inbound(&inbound.section);
        let Some(listener) = edit.set.listeners.get_mut(&name) else { continue };
        let rules = edit.rules.inbound(&inbound.address, u32::from(inbound.port));
        if let Some(conf) = conf_for_all(rules, edit.unapplied) {
            let timeouts = Timeouts::for_inbound(&conf);
            listener.chains.iter_mut().for_each(|chain| timeouts.edit_chain(chain));
            if let Some(cluster) = edit.set.clusters.get_mut(&name) {
                let idle = if timeouts.idle.is_zero() && inbound.protocol == Protocol::Http {
                    UNUSED_CONNECTION
                } else {
                    timeouts.idle
                };
                Timeouts { idle, ..timeouts }.edit_cluster(cluster, inbound.protocol);
            }
        }
        if let Some(rules) = rules {
            clients::edit(rules, listener.chains.iter_mut(), edit.unapplied);
        }
    }
}

/// Listeners of zone proxies: rules for all clients, overridden by rules for the SNI of the filter chain.
/// Their clusters follow the rules for destinations.
fn zone_listeners(edit: &mut Edit<'_>) {
    for at in edit.proxy.zone_listeners {
        let Some(rules) = edit.rules.inbound(&at.address, u32::from(at.port)) else { continue };
        let Some(listener) = edit.set.listener_at_mut(&at.address, at.port) else { continue };
        if rules.rules.is_empty() {
            continue;
        }
        for chain in &mut listener.chains {
            let names = chain.chain.filter_chain_match.as_ref().map(|m| m.server_names.clone()).unwrap_or_default();
            let conf = clients::conf_of_server_names(rules, &names, edit.unapplied);
            if let Some(conf) = conf {
                Timeouts::for_inbound(&conf).edit_chain(chain);
            }
        }
        clients::edit(rules, listener.chains.iter_mut(), edit.unapplied);
    }
}

fn destinations(edit: &mut Edit<'_>) {
    let rules = &edit.rules.to;
    let timeouts = |rule: Option<&Arc<ResourceRule>>, unapplied: &mut UnappliedPolicies| {
        Timeouts::for_outbound(&unapplied.to::<TimeoutConf>(rule).unwrap_or_default())
    };
    for (destination, cluster) in edit.set.destination_clusters_mut() {
        let protocol = cluster.protocol;
        let conf = edit.unapplied.to::<TimeoutConf>(rules.for_destination(&destination)).unwrap_or_default();
        let mut of_cluster = Timeouts::for_outbound(&conf);
        if conf.connection_timeout.is_none() && spans_zones(&destination, edit.proxy.zone) {
            of_cluster.connection = CROSS_ZONE_CONNECTION;
        }
        of_cluster.edit_cluster(cluster, protocol);
    }
    let of_routes = RouteRules::new(rules, edit.set);
    for (destination, listener) in edit.set.outbound_listeners_mut() {
        let of_rules: Vec<_> = listener.routes_mut().map(|route| rule_timeout(forwarding(route)?)).collect();
        let of_all = timeouts(rules.for_destination(&destination), edit.unapplied);
        listener.chains.iter_mut().for_each(|chain| of_all.edit_chain(chain));
        for proxy in listener.tcp_proxies_mut() {
            if let Some(own) = of_routes.for_tcp(proxy, &destination) {
                proxy.idle_timeout = Some(duration(timeouts(Some(&own), edit.unapplied).idle.to_std()));
            }
        }
        for (route, of_rule) in listener.routes_mut().zip(of_rules) {
            let mut own = of_routes.own(route, &destination).map_or(of_all, |own| timeouts(Some(&own), edit.unapplied));
            if let Some(request) = of_rule {
                own.request = request;
                if !own.stream_idle.is_zero() {
                    own.stream_idle = own.stream_idle.max(request);
                }
            }
            own.edit_route(route);
        }
    }
}

/// Without a rule for the whole mesh, the passthrough keeps Envoy's defaults.
fn passthrough(edit: &mut Edit<'_>) {
    let Some(conf) = edit.read_mesh_wide_conf::<TimeoutConf>() else { return };
    let timeouts = Timeouts::for_outbound(&conf);
    for cluster in edit.set.passthrough_clusters_mut() {
        let protocol = if cluster.http_options.is_some() { Protocol::Http } else { Protocol::Tcp };
        timeouts.edit_cluster(cluster, protocol);
    }
    let chains = edit.set.passthrough_listeners_mut().flat_map(|listener| &mut listener.chains);
    for chain in chains {
        // A request timeout does not give TCP connections the default idle timeout.
        if chain.hcm_mut().is_some() || conf.idle_timeout.is_some() {
            timeouts.edit_chain(chain);
        }
    }
}

#[cfg(test)]
mod tests;
