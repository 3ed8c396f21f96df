//! Which routes serve each hostname of a gateway's listener, by the rules of the Gateway API.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Resource;
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, GatewayProtocol, MeshGateway, hostname};
use model::kri::display_name;
use model::labels::{GATEWAY, NAMESPACE, ZONE};

use crate::policy::{Policy, PolicyRole, RuleOrigin};

/// One hostname of an item of a route.
#[derive(Clone, Copy)]
struct Attachment<'a> {
    /// The position among all items. The lowest has the highest precedence.
    position: usize,
    hostname: &'a str,
    policy: &'a Arc<Policy>,
    rule_index: usize,
}

/// The items of a gateway's routes by their hostnames, so that a listener for one name does not read all routes.
pub struct GatewayRouteIndex<'a> {
    exact: BTreeMap<&'a str, Vec<Attachment<'a>>>,
    wildcards: Vec<Attachment<'a>>,
}

impl<'a> GatewayRouteIndex<'a> {
    /// `routes` select the gateway, and have the lowest precedence first.
    pub fn new(routes: &'a [Arc<Policy>]) -> Self {
        let mut index = Self { exact: BTreeMap::new(), wildcards: Vec::new() };
        let policies = routes.iter().rev().filter(|policy| policy.spec.is_gateway_route);
        let items = policies.flat_map(|policy| policy.spec.to.iter().enumerate().map(move |item| (policy, item)));
        for (position, (policy, (rule_index, item))) in items.enumerate() {
            let written = item.hostnames.iter().map(String::as_str);
            for hostname in written.chain(item.hostnames.is_empty().then_some(hostname::ANY)) {
                let is_wildcard = hostname.starts_with('*');
                let list = if is_wildcard { &mut index.wildcards } else { index.exact.entry(hostname).or_default() };
                list.push(Attachment { position, hostname, policy, rule_index });
            }
        }
        index
    }

    /// The items by hostname, each list with the highest precedence first. The hostname of the listener is always a key, and those of
    /// more specific listeners never are.
    pub fn attach(&self, gateway: &GatewayConf, listener: &'a GatewayListener) -> BTreeMap<&'a str, Vec<RuleOrigin>> {
        let own = listener.hostname();
        let exact = if own.starts_with('*') { self.exact.range::<str, _>(..) } else { self.exact.range(own..=own) };
        let section = listener.section_name();
        let fits = |it: &&Attachment<'_>| {
            it.policy.kri.kind == listener.route_kind()
                && it.policy.spec.target_ref.section().is_none_or(|wanted| wanted == section)
                && (listener.protocol != GatewayProtocol::Tcp || it.hostname == hostname::ANY)
        };
        let mut attached = Vec::from_iter(exact.flat_map(|(_, items)| items).chain(&self.wildcards).filter(fits));
        attached.sort_by_key(|it| (Reverse(hostname::rank(it.hostname)), it.position));
        // No listener is more specific than one for a single name.
        let competing = if own.starts_with('*') { &gateway.listeners[..] } else { &[] };
        let others = competing.iter().filter(|it| it.port == listener.port);
        let more_specific = others.map(GatewayListener::hostname).filter(|it| hostname::rank(it) > hostname::rank(own));
        let (wildcards, names): (BTreeSet<_>, BTreeSet<_>) = more_specific.partition(|it| it.starts_with('*'));
        let is_taken = |name: &str| names.contains(name) || wildcards.iter().any(|it| hostname::covers(it, name));
        let mut by_hostname = BTreeMap::from([(own, Vec::new())]);
        for Attachment { hostname, policy, rule_index, .. } in attached {
            if let Some(name) = hostname::intersect(hostname, own).filter(|name| !is_taken(name)) {
                by_hostname
                    .entry(name)
                    .or_default()
                    .push(RuleOrigin { policy: Arc::clone(policy), rule_index: *rule_index });
            }
        }
        by_hostname
    }
}

/// [`GatewayRouteIndex::attach`] for a single listener.
pub fn attach_routes<'a>(
    gateway: &GatewayConf,
    listener: &'a GatewayListener,
    routes: &'a [Arc<Policy>],
) -> BTreeMap<&'a str, Vec<RuleOrigin>> {
    GatewayRouteIndex::new(routes).attach(gateway, listener)
}

/// The routes that name a MeshGateway, for a control plane that may not know its instances. One of another zone or namespace does
/// not reach them.
pub fn select_gateway_routes(gateway: &Resource, all: &[Arc<Policy>]) -> Vec<Arc<Policy>> {
    let namespace = gateway.spec::<MeshGateway>().and_then(|spec| spec.instance_namespace.as_deref());
    let is_own = |route: &&Arc<Policy>| {
        route.spec.target_ref.label(GATEWAY) == Some(display_name(gateway))
            && route.resource.label(ZONE).zip(gateway.label(ZONE)).is_none_or(|(a, b)| a == b)
            && (route.role == PolicyRole::System || route.resource.label(NAMESPACE) == namespace)
    };
    all.iter().filter(is_own).cloned().collect()
}
