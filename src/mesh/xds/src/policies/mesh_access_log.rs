//! MeshAccessLog: writes access logs for connections and requests.
//! Resource: Kuma `MeshAccessLog`. Touches: HttpConnectionManager.access_log, TcpProxy.access_log, the
//! metadata of routes, clusters of OpenTelemetry collectors.

pub(crate) mod filter;
mod format;
mod logger;
mod routes;

use model::kinds::matches::Match;
use model::kinds::mesh_access_log::AccessLogConf;
use model::registry;
use policy::InboundRules;

use super::{Edit, Part, PolicyPlugin, ProxyTraits, Reads, UnappliedPolicies};
use crate::envoy::accesslog::AccessLog;
use crate::envoy::tcp_proxy::tcp_proxy::TcpAccessLogOptions;
use crate::generators::envoy_builders::ensure_tls_inspector;
use crate::names;
use crate::proxy_config::ProxyVariable;
use crate::resource_set::{Chain, ListenerResource, Origin};
use format::{Direction, Operators, UNKNOWN};
use logger::Loggers;

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_ACCESS_LOG,
    edits: &[
        (Part::Inbounds, &[Reads::InboundRules]),
        (Part::Passthrough, &[Reads::MeshRule]),
        (Part::Documents, &[Reads::InboundRules, Reads::DestinationRules]),
        (Part::Base, &[Reads::InboundRules, Reads::DestinationRules]),
        (Part::Outbound, &[Reads::DestinationRules]),
    ],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    inbounds(edit);
    zone_listeners(edit);
    outbounds(edit);
    passthrough(edit);
    if edit.part.has(Origin::MeshAccessLog) {
        collectors(edit);
    }
}

/// Adds the clusters of all collectors that a rule names. An invalid rule is reported with its listeners.
fn collectors(edit: &mut Edit<'_>) {
    let inbound = edit.rules.inbound.values().flat_map(|inbound| inbound.rules.iter().map(|rule| &*rule.conf));
    let confs = inbound.chain(edit.rules.to.iter().map(|(_, rule)| &rule.conf));
    for conf in confs.filter_map(|conf| conf.typed::<AccessLogConf>().ok()) {
        logger::clusters(&conf, edit.proxy).for_each(|cluster| edit.set.add_cluster(cluster));
    }
}

fn inbounds(edit: &mut Edit<'_>) {
    let proxy = edit.proxy;
    for inbound in proxy.inbounds {
        let Some(rules) = edit.rules.inbound(&inbound.address, u32::from(inbound.port)) else { continue };
        let Some(listener) = edit.set.listeners.get_mut(&names::inbound(&inbound.section)) else { continue };
        let own = proxy.workload_or(UNKNOWN);
        let is_named = inbound.section != inbound.port.to_string();
        let destination = if is_named {
            [proxy.value(ProxyVariable::DataplaneKri), &inbound.section].concat()
        } else {
            own.to_owned()
        };
        let operators = Operators::new(proxy, Direction::Inbound, UNKNOWN, &destination, inbound.protocol.is_http());
        log_rules(listener, rules, &operators, proxy, edit.unapplied);
    }
}

/// Zone proxies log connections, also when these begin.
fn zone_listeners(edit: &mut Edit<'_>) {
    let proxy = edit.proxy;
    for at in proxy.zone_listeners {
        let Some(rules) = edit.rules.inbound(&at.address, u32::from(at.port)) else { continue };
        let Some(listener) = edit.set.listener_at_mut(&at.address, at.port) else { continue };
        let operators = Operators::new(proxy, Direction::Unspecified, UNKNOWN, UNKNOWN, false);
        log_rules(listener, rules, &operators, proxy, edit.unapplied);
        for tcp in listener.tcp_proxies_mut().filter(|tcp| !tcp.access_log.is_empty()) {
            tcp.access_log_options =
                Some(TcpAccessLogOptions { flush_access_log_on_connected: true, ..Default::default() });
        }
    }
}

/// Rules of an inbound are not merged: each one writes its own logs.
fn log_rules(
    listener: &mut ListenerResource,
    rules: &InboundRules,
    operators: &Operators,
    proxy: &ProxyTraits<'_>,
    unapplied: &mut UnappliedPolicies,
) {
    let mut loggers = Vec::new();
    for rule in &rules.rules {
        let Some(conf) = unapplied.read::<AccessLogConf>(&rule.conf, Some(&rule.origin.policy)) else { continue };
        let made = Loggers::from_conf(&conf, operators, proxy);
        let filter = rule.matched.as_ref().and_then(filter::select_client);
        loggers.extend(made.filtered(filter.as_ref()));
    }
    listener.chains.iter_mut().for_each(|chain| log_chain(chain, &loggers));
    let by_sni = rules.rules.iter().filter_map(|rule| rule.matched.as_ref()).any(|m: &Match| m.sni.is_some());
    if by_sni {
        ensure_tls_inspector(&mut listener.listener.listener_filters);
    }
}

fn log_chain(chain: &mut Chain, loggers: &[AccessLog]) {
    if let Some(hcm) = chain.hcm_mut() {
        hcm.access_log.extend(loggers.iter().cloned());
    }
    if let Some(tcp) = chain.tcp_proxy_mut() {
        tcp.access_log.extend(loggers.iter().cloned());
    }
}

fn outbounds(edit: &mut Edit<'_>) {
    let proxy = edit.proxy;
    for (destination, listener) in edit.set.outbound_listeners_mut() {
        let source = proxy.workload_or(UNKNOWN);
        let is_http = listener.protocol.is_http();
        let operators = Operators::new(proxy, Direction::Outbound, source, &destination.name, is_http);
        let conf = edit.unapplied.to::<AccessLogConf>(edit.rules.to.for_destination(&destination)).unwrap_or_default();
        let shared = Loggers::from_conf(&conf, &operators, proxy);
        for tcp in listener.tcp_proxies_mut() {
            tcp.access_log.extend(shared.loggers.iter().cloned());
        }
        for hcm in listener.hcms_mut() {
            routes::log(hcm, &shared, &edit.rules.to, &destination, &operators, proxy, edit.unapplied);
        }
    }
}

/// Connections without an outbound use the conf for the whole mesh.
fn passthrough(edit: &mut Edit<'_>) {
    let proxy = edit.proxy;
    let Some(conf) = edit.read_mesh_wide_conf::<AccessLogConf>() else { return };
    let source = proxy.workload_or(UNKNOWN);
    for listener in edit.set.passthrough_listeners_mut() {
        let destination = if listener.origin == Origin::DirectAccess { listener.name() } else { "external" }.to_owned();
        let operators = Operators::new(proxy, Direction::Outbound, source, &destination, false);
        let made = Loggers::from_conf(&conf, &operators, proxy);
        listener.chains.iter_mut().for_each(|chain| log_chain(chain, &made.loggers));
    }
}

#[cfg(test)]
mod tests;
