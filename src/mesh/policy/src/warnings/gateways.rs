//! Finds mistakes in the routes and policies of gateways.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::FaultReason::{InvalidConfiguration, NoMatch};
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, MeshGateway};
use model::kinds::mesh_http_route::{HttpRouteRuleConf, MeshHttpRoute};
use model::kri::display_name;
use model::labels::{GATEWAY, HTTP_ROUTE_OWNER};
use model::{Fault, Resource, input};

use crate::policy::{Policy, RuleOrigin};
use crate::selection::gateway_routes::attach_routes;

/// Why a policy, or an item of a route, applies to no listener. `None` also for policies that name no gateway.
pub fn explain_unattached<'a>(
    policy: &Arc<Policy>,
    gateways: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    // A route of the Gateway API has a policy for each listener, also where a more specific one takes its hostnames.
    let name = policy.spec.target_ref.label(GATEWAY).filter(|_| policy.resource.label(HTTP_ROUTE_OWNER).is_none())?;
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

/// Warns of a write that takes `externalAuth` from a route, as applying an older file would.
pub(super) fn find_lost_authorization<'a>(
    new: &Resource,
    mut stored: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    let count = |route: &Resource| Some(route.spec::<MeshHttpRoute>()?.list_authorizations().count());
    let is_lost = count(new)? < count(stored.find(|it| it.key == new.key)?)?;
    is_lost.then(|| "this removes externalAuth from the route, so requests may pass without authorization".to_owned())
}

/// The routes that redirect to themselves, or lose requests to another one with the same hostname and match. `routes` select the
/// gateway, and have the lowest precedence first.
pub fn list_route_mistakes(gateway: &GatewayConf, routes: &[Arc<Policy>]) -> Vec<Fault> {
    let mut found = BTreeMap::new();
    for listener in &gateway.listeners {
        for (hostname, items) in attach_routes(gateway, listener, routes) {
            let mut winners = BTreeMap::new();
            for item @ RuleOrigin { policy, rule_index } in &items {
                for (matched, loops) in list_matches(item, listener) {
                    let winner = *winners.entry(matched).or_insert(policy);
                    let (reason, why) = match Arc::ptr_eq(winner, policy) {
                        true if loops => {
                            let (name, remedy) = (listener.section_name(), "name the HTTP listener in sectionName");
                            (
                                InvalidConfiguration,
                                format!("the listener {name} redirects {hostname} to itself: {remedy}"),
                            )
                        }
                        // A route for one listener is meant to override those for all, as with a redirect to HTTPS.
                        false if winner.spec.target_ref == policy.spec.target_ref => (
                            NoMatch,
                            format!(
                                "the route {:?} has the same match for {hostname}, and wins",
                                winner.display_name()
                            ),
                        ),
                        _ => continue,
                    };
                    found.insert((policy.resource.key.clone(), reason), format!("spec.to[{rule_index}]: {why}"));
                }
            }
        }
    }
    found.into_iter().map(|((route, reason), message)| Fault::new(&route, reason, message)).collect()
}

/// Each match, and whether it is redirected in a loop. A MeshTCPRoute has one match, for all connections.
fn list_matches(item: &RuleOrigin, listener: &GatewayListener) -> Vec<(String, bool)> {
    let Some(route) = item.policy.resource.spec::<MeshHttpRoute>() else { return vec![(String::new(), false)] };
    let rules = route.to.get(item.rule_index).into_iter().flat_map(|to| &to.rules);
    let matches = rules.flat_map(|rule| {
        let loops = redirects_to_itself(&rule.default, listener);
        rule.matches.iter().map(move |matched| (format!("{matched:?}"), loops && matched.headers.is_none()))
    });
    matches.collect()
}

fn redirects_to_itself(rule: &HttpRouteRuleConf, listener: &GatewayListener) -> bool {
    let mut redirects = rule.filters.iter().flatten().flat_map(|filter| &filter.request_redirect);
    redirects.any(|it| {
        let is_same_port = it.scheme.as_deref() == Some("https") && it.port.unwrap_or(443) == i32::from(listener.port);
        listener.uses_tls() && is_same_port && it.hostname.is_none() && it.path.is_none()
    })
}
