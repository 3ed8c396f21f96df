//! Which routes serve each hostname of a gateway's listener, by the rules of the Gateway API.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, GatewayProtocol, hostname};

use crate::policy::{Policy, RuleOrigin};

/// The items of routes by hostname, each list with the highest precedence first. `routes` select the gateway, and have the lowest
/// precedence first. The hostname of the listener is always a key, and those of more specific listeners never are.
pub fn attach_routes<'a>(
    gateway: &GatewayConf,
    listener: &'a GatewayListener,
    routes: &'a [Arc<Policy>],
) -> BTreeMap<&'a str, Vec<RuleOrigin>> {
    let (section, mut attached) = (listener.section_name(), Vec::new());
    for policy in routes.iter().rev().filter(|it| it.spec.is_gateway_route && it.kri.kind == listener.route_kind()) {
        if policy.spec.target_ref.section().is_some_and(|wanted| wanted != section) {
            continue;
        }
        for (rule_index, item) in policy.spec.to.iter().enumerate() {
            let written =
                item.hostnames.iter().map(String::as_str).chain(item.hostnames.is_empty().then_some(hostname::ANY));
            attached.extend(written.map(|name| (name, policy, rule_index)));
        }
    }
    attached.retain(|(name, ..)| listener.protocol != GatewayProtocol::Tcp || *name == hostname::ANY);
    attached.sort_by_key(|(name, ..)| Reverse(hostname::rank(name)));
    let mut by_hostname = BTreeMap::from([(listener.hostname(), Vec::new())]);
    for (written, policy, rule_index) in attached {
        let served = hostname::intersect(written, listener.hostname());
        if let Some(name) = served.filter(|name| gateway.find_listener(listener.port, name) == Some(listener)) {
            by_hostname.entry(name).or_default().push(RuleOrigin { policy: Arc::clone(policy), rule_index });
        }
    }
    by_hostname
}
