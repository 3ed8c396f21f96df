//! Finds policies that have no effect on the gateway that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, MeshGateway};
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kri::display_name;
use model::labels::GATEWAY;
use model::{Key, Resource, input};

use crate::policy::{Policy, RuleOrigin};
use crate::selection::gateway_routes::attach_routes;

/// Why a policy, or an item of a route, applies to no listener. `None` also for policies that name no gateway.
pub fn explain_unattached<'a>(
    policy: &Arc<Policy>,
    gateways: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    let name = policy.spec.target_ref.label(GATEWAY)?;
    let (named, others): (Vec<_>, Vec<_>) = gateways.partition(|gateway| display_name(gateway) == name);
    if named.is_empty() {
        let hint = input::did_you_mean(input::nearest(name, others.iter().map(|gateway| display_name(gateway))));
        return Some(format!("spec.targetRef: there is no MeshGateway {name:?}{hint}"));
    }
    let confs = named.iter().filter_map(|gateway| Some(&gateway.spec::<MeshGateway>()?.conf));
    let listeners = confs.flat_map(|conf| conf.listeners.iter().map(move |listener| (conf, listener)));
    let describe = |it: &GatewayListener| format!("{} ({} {})", it.section_name(), it.protocol, it.hostname());
    let list = || model::shortened(Vec::from_iter(listeners.clone().map(|(_, it)| describe(it))).join(", "));
    let section = policy.spec.target_ref.section();
    if section.is_some_and(|section| listeners.clone().all(|(_, it)| it.section_name() != section)) {
        return Some(format!(
            "spec.targetRef.sectionName is none of the listeners of MeshGateway {name:?}: {}",
            list()
        ));
    }
    let attached = listeners.clone().flat_map(|(conf, it)| attach_routes(conf, it, std::slice::from_ref(policy)));
    let served: BTreeSet<_> = attached.flat_map(|(_, items)| items).map(|item| item.rule_index).collect();
    let index = (0..policy.spec.to.len()).find(|index| policy.spec.is_gateway_route && !served.contains(index))?;
    Some(format!("spec.to[{index}] fits the protocol and hostname of no listener of MeshGateway {name:?}: {}", list()))
}

/// The routes that lose requests to another one with the same hostname and match, each with a message. `routes` select the
/// gateway, and have the lowest precedence first.
pub fn list_hidden_routes(gateway: &GatewayConf, routes: &[Arc<Policy>]) -> BTreeMap<Key, String> {
    let mut hidden = BTreeMap::new();
    for (hostname, items) in gateway.listeners.iter().flat_map(|listener| attach_routes(gateway, listener, routes)) {
        let mut winners = BTreeMap::new();
        for item in &items {
            let RuleOrigin { policy, rule_index } = item;
            for matched in list_matches(item) {
                let winner = *winners.entry(matched).or_insert(policy);
                // A route for one listener is meant to override those for all, as with a redirect to HTTPS.
                if !Arc::ptr_eq(winner, policy) && winner.spec.target_ref == policy.spec.target_ref {
                    let name = winner.display_name();
                    let message = format!(
                        "spec.to[{rule_index}]: the route {name:?} has the same match for {hostname}, and wins"
                    );
                    hidden.insert(policy.resource.key.clone(), message);
                }
            }
        }
    }
    hidden
}

/// A MeshTCPRoute has one match, for all connections.
fn list_matches(item: &RuleOrigin) -> Vec<String> {
    let Some(route) = item.policy.resource.spec::<MeshHttpRoute>() else { return vec![String::new()] };
    let rules = route.to.get(item.rule_index).into_iter().flat_map(|to| &to.rules);
    rules.flat_map(|rule| &rule.matches).map(|matched| format!("{matched:?}")).collect()
}
