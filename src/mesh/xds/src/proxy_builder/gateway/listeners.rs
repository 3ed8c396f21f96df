//! Assembles the Envoy listeners of a gateway from its routes, its inbound rules and its certificates.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_gateway::{ClientValidationMode, GatewayListener, GatewayProtocol, GatewayTls, hostname};
use model::{Fault, Key};
use policy::selection::gateway_routes::GatewayRouteIndex;
use policy::{Policy, RuleOrigin};

use super::inbound_rules::{ListenerRules, list_outbound_loggers};
use crate::envoy::accesslog::AccessLog;
use crate::envoy::route::VirtualHost;
use crate::generators::gateway::{
    HostRule, MemoryBudget, ServerTls, admit_trusted_proxies, build_challenge_route, build_connection_manager,
    build_host, build_listener, build_misdirected_host, match_server_name, name_host,
};
use crate::generators::identity::certificate_secret;
use crate::mesh_cache::{GatewayRoute, RouteItem};
use crate::names::{self, BACKEND_CERTIFICATE, part_of};
use crate::policies::UnappliedPolicies;
use crate::policies::guards::limit_connections;
use crate::policies::mesh_access_log::filter::select_hosts;
use crate::policies::mesh_http_route::matches::compare_with_catch_all_last;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::{ListenerForm, call_log};
use crate::resource_set::{Chain, NetworkFilter, Origin, ResourceSet};
use crate::split::take_routes;
use crate::view::GatewayEntry;

/// The inputs of the listeners.
pub(super) struct GatewayListeners<'a> {
    pub(super) proxy: &'a ProxyContext<'a>,
    pub(super) gateway: &'a GatewayEntry,
    pub(super) bind_address: &'a str,
    /// The routes of the gateway, lowest precedence first.
    pub(super) policies: &'a [Arc<Policy>],
    pub(super) routes: BTreeMap<&'a Key, &'a GatewayRoute>,
}

/// One listener of the MeshGateway.
struct Section<'a> {
    listener: &'a GatewayListener,
    rules: ListenerRules,
    /// The routes of each hostname, highest precedence first.
    hosts: BTreeMap<&'a str, Vec<&'a RouteItem>>,
}

impl<'a> GatewayListeners<'a> {
    /// The listeners and secrets, and the rules that could not be applied.
    pub(super) fn build(&self) -> (ResourceSet, Vec<Fault>) {
        let conf = &self.gateway.spec.conf;
        let mut unapplied = UnappliedPolicies::default();
        let outbound_loggers = list_outbound_loggers(self.proxy, &mut unapplied);
        let find = |it: &RuleOrigin| self.routes.get(&it.policy.resource.key)?.items.get(it.rule_index);
        let attachable = GatewayRouteIndex::new(self.policies);
        let mut ports = BTreeMap::<_, Vec<_>>::new();
        for (index, listener) in conf.listeners.iter().enumerate() {
            let mut rules = ListenerRules::apply(self.proxy, index, listener, &mut unapplied);
            rules.loggers.extend(outbound_loggers.iter().filter(|_| listener.is_http()).cloned());
            let hosts = attachable.attach(conf, listener).into_iter();
            let hosts = hosts.map(|(name, items)| (name, items.iter().filter_map(find).collect())).collect();
            ports.entry(listener.port).or_default().push(Section { listener, rules, hosts });
        }
        let mut set = ResourceSet::new();
        for sections in ports.values() {
            let chains = self.build_chains(sections, &mut set);
            set.add_listener(build_listener(self.bind_address, sections[0].listener, chains));
        }
        if let Some(it) = conf.backend_certificate.as_ref().and_then(|secret| self.gateway.certificate(secret)) {
            set.add_secret(
                Origin::Gateway,
                certificate_secret(BACKEND_CERTIFICATE, it.chain_pem.as_bytes(), it.key_pem.as_bytes()),
            );
        }
        (set, unapplied.0)
    }

    /// The filter chains of a port. One without filters closes the connections for its name, so that no other chain gets them.
    fn build_chains(&self, sections: &[Section<'_>], set: &mut ResourceSet) -> Vec<Chain> {
        let budget = MemoryBudget::for_proxy(&self.proxy.inputs.metadata);
        if sections[0].listener.protocol == GatewayProtocol::Http {
            let mut hosts = Vec::from_iter(sections.iter().flat_map(Section::build_hosts));
            for (token, response) in &self.gateway.status.acme_challenges {
                hosts.iter_mut().for_each(|host| host.routes.insert(0, build_challenge_route(token, response)));
            }
            return vec![build_http_chain(sections, hostname::ANY, budget, hosts)];
        }
        let mut by_name = BTreeMap::new();
        for section @ Section { listener, hosts, .. } in sections {
            if listener.is_http() {
                let others = build_misdirected_host(listener, sections.iter().map(|it| it.listener));
                let chain = build_http_chain(
                    std::slice::from_ref(section),
                    listener.hostname(),
                    budget,
                    section.build_hosts().chain(others).collect(),
                );
                by_name.insert(listener.hostname(), (*listener, chain));
            } else {
                by_name.extend(hosts.iter().map(|(name, items)| (*name, (*listener, section.build_tcp_chain(items)))));
            }
        }
        let names = Vec::from_iter(by_name.keys().copied());
        let mut chains = Vec::new();
        for (name, (listener, chain)) in by_name {
            match listener.terminated_tls().map(|tls| self.read_secrets(listener, tls)) {
                None => chains.push(match_server_name(chain, name)),
                Some(None) => chains.push(match_server_name(Chain::default(), name)),
                Some(Some(tls)) => chains.extend(self.terminate_tls(chain, name, &names, &tls, set)),
            }
        }
        chains
    }

    /// `None` if the listener has no valid certificate, or cannot verify its clients.
    fn read_secrets(&self, listener: &'a GatewayListener, tls: &'a GatewayTls) -> Option<ServerTls<'a>> {
        let clients = match &tls.client_validation {
            Some(it) => {
                let cas = self.gateway.client_cas.get(it.ca.name())?.as_deref().ok()?;
                Some((cas, it.mode.as_ref().unwrap_or(&ClientValidationMode::Required)))
            }
            None => None,
        };
        let certificates =
            Vec::from_iter(tls.certificates.iter().filter_map(|secret| self.gateway.certificate(secret)));
        (!certificates.is_empty()).then_some(ServerTls { listener, certificates, clients })
    }

    /// The chain for `name`, and a copy for each name in its certificates that it would serve. `all` are those of the port.
    fn terminate_tls(
        &self,
        mut chain: Chain,
        name: &str,
        all: &[&str],
        tls: &ServerTls<'_>,
        set: &mut ResourceSet,
    ) -> Vec<Chain> {
        let is_own = |other: &&str| {
            let covering = all.iter().filter(|it| hostname::covers(it, other));
            *other != name && covering.max_by_key(|it| hostname::rank(it)) == Some(&name)
        };
        let others = BTreeSet::from_iter(
            tls.certificates.iter().flat_map(|it| &it.hostnames).map(String::as_str).filter(is_own),
        );
        let mut secure = |mut chain: Chain, name: &str| {
            chain.chain.transport_socket = Some(tls.build_socket(name, set));
            match_server_name(chain, name)
        };
        if others.is_empty() {
            return vec![secure(chain, name)];
        }
        let first = secure(chain.clone(), name);
        if let Some(hcm) = chain.hcm_mut().filter(|_| self.proxy.inputs.form == ListenerForm::Split) {
            take_routes(hcm, &name_routes(tls.listener, name));
        }
        [first].into_iter().chain(others.into_iter().map(|other| secure(chain.clone(), other))).collect()
    }
}

fn name_routes(listener: &GatewayListener, server_name: &str) -> String {
    part_of(&names::gateway(listener.port), server_name)
}

/// The chain that these listeners share.
fn build_http_chain(
    sections: &[Section<'_>],
    server_name: &str,
    budget: MemoryBudget,
    hosts: Vec<VirtualHost>,
) -> Chain {
    // The listeners of a port cannot have their own limits of connections.
    let first = sections.iter().find(|it| !it.rules.network_filters.is_empty()).unwrap_or(&sections[0]);
    let mut hcm = build_connection_manager(&name_routes(first.listener, server_name), first.listener, budget, hosts);
    let is_common = |logger: &&AccessLog| sections.iter().all(|it| it.rules.loggers.contains(logger));
    hcm.access_log.extend(first.rules.loggers.iter().filter(is_common).cloned());
    for Section { listener, rules, .. } in sections {
        let own = rules.loggers.iter().filter(|it| !is_common(it) && it.filter.is_none());
        hcm.access_log
            .extend(own.map(|it| AccessLog { filter: Some(select_hosts(&name_host(listener, ""))), ..it.clone() }));
    }
    hcm.tracing.clone_from(&first.rules.tracing);
    first.build_chain(NetworkFilter::Hcm(Box::new(hcm)))
}

impl Section<'_> {
    /// A request that matches no route of its hostname goes on to those of less specific ones, whose settings apply too.
    fn build_hosts(&self) -> impl Iterator<Item = VirtualHost> {
        let mut wildcards = Vec::from_iter(self.hosts.iter().filter(|(name, _)| name.starts_with('*')));
        wildcards.sort_by_key(|(name, _)| Reverse(hostname::rank(name)));
        self.hosts.iter().map(move |(name, own)| {
            let covering = wildcards.iter().filter(|(other, _)| *other != name && hostname::covers(other, name));
            let levels = Vec::from_iter([own].into_iter().chain(covering.map(|(_, items)| *items)));
            let mut filters = self.rules.filters.clone();
            levels.iter().copied().flatten().for_each(|item| filters.inherit(&item.host_filters));
            let rules = Vec::from_iter(levels.iter().flat_map(|items| sort_matches(items)));
            build_host(self.listener, name, &rules, &filters, self.rules.filter_configs.clone())
        })
    }

    fn build_tcp_chain(&self, items: &[&RouteItem]) -> Chain {
        let route = items.first().filter(|_| !self.rules.is_closed);
        let Some(mut proxy) = route.and_then(|item| item.tcp.clone()) else { return Chain::default() };
        call_log::add_user_loggers(&mut proxy, self.rules.loggers.clone());
        self.build_chain(NetworkFilter::TcpProxy(proxy))
    }

    fn build_chain(&self, last: NetworkFilter) -> Chain {
        let filters =
            admit_trusted_proxies(self.listener).into_iter().chain(self.rules.network_filters.iter().cloned());
        let mut chain = Chain::from_filters(filters.chain([last]).collect());
        if let Some(limits) = self.listener.resources {
            limit_connections(&mut chain, &names::gateway(self.listener.port), limits.connection_limit.into());
        }
        chain
    }
}

/// The most specific match comes first, and of equal ones that of the first item.
fn sort_matches<'a>(items: &[&'a RouteItem]) -> Vec<&'a HostRule> {
    let mut matches = Vec::from_iter(items.iter().flat_map(|item| &item.http));
    matches.sort_by(|a, b| compare_with_catch_all_last(&a.matched, &b.matched));
    matches
}
