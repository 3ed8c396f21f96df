//! Finds mistakes in the routes and policies of gateways.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::FaultReason::{InvalidConfiguration, NoMatch, RouteOverlaps};
use model::kinds::mesh_gateway::{ADDRESS_HEADERS, GatewayConf, GatewayListener, MeshGateway, hostname};
use model::kinds::mesh_http_route::{GatewaySettings, HttpRouteRuleConf, MeshHttpRoute};
use model::kinds::target_ref::RefKind;
use model::kri::display_name;
use model::labels::{GATEWAY, HTTP_ROUTE_OWNER};
use model::registry::MESH_TRAFFIC_PERMISSION;
use model::{Fault, Resource, input};

use super::route_overlaps::list_overlaps;
use crate::policy::{Policy, RuleOrigin};
use crate::policy_spec::ToItem;
use crate::selection::gateway_routes::GatewayRouteIndex;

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
    let routes = GatewayRouteIndex::new(std::slice::from_ref(policy));
    let mut unserved = BTreeSet::from_iter((0..policy.spec.to.len()).filter(|_| policy.spec.is_gateway_route));
    // A gateway can have a listener for each of a thousand routes, so most are ruled out by their hostname.
    let may_serve = |item: &ToItem, listener: &GatewayListener| {
        item.hostnames.is_empty()
            || item.hostnames.iter().any(|it| hostname::intersect(it, listener.hostname()).is_some())
    };
    for (conf, listener) in listeners.clone() {
        unserved.first()?;
        if unserved.iter().any(|index| may_serve(&policy.spec.to[*index], listener)) {
            for item in routes.attach(conf, listener).into_values().flatten() {
                unserved.remove(&item.rule_index);
            }
        }
    }
    let index = unserved.first()?;
    Some(format!("spec.to[{index}] fits the protocol and hostname of no listener of MeshGateway {name:?}: {}", list()))
}

/// Warns of a write that takes a check from a route, as applying an older file would.
pub(super) fn find_lost_check(new: &Resource, stored: &Resource) -> Option<String> {
    let after = new.spec::<MeshHttpRoute>()?;
    let before = stored.spec::<MeshHttpRoute>()?;
    let count = |route: &MeshHttpRoute, field: &str| route.list_access_fields().filter(|it| *it == field).count();
    let lost = before.list_access_fields().find(|field| count(after, field) < count(before, field))?;
    Some(format!("this removes {lost} from the route, so requests may pass without authorization"))
}

/// Warns that the hostnames of a deleted route lose its checks, although other routes may go on serving them.
pub(super) fn find_deleted_check(deleted: &Resource) -> Option<String> {
    let settings = deleted.spec::<MeshHttpRoute>()?.to.iter().flat_map(|to| &to.default);
    let field = settings.flat_map(GatewaySettings::list_access_fields).next()?;
    Some(format!("the other routes for its hostnames are no longer protected by its {field}"))
}

/// Why a permission that selects only gateways has no effect. `selected` are its Dataplanes.
pub fn explain_permission_at_gateway<'a>(
    policy: &Policy,
    selected: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    let is_narrow = policy.resource.key.kind == MESH_TRAFFIC_PERMISSION && policy.spec.target_ref.kind != RefKind::Mesh;
    let mut selected = is_narrow.then_some(selected)?.peekable();
    let is_for_gateways = selected.peek().is_some() && selected.all(|dataplane| dataplane.label(GATEWAY).is_some());
    let message = "spec.targetRef selects only gateways, which apply no permissions to their clients: use allowedAddresses or \
                   directResponse in a MeshHTTPRoute, or select the services behind them";
    is_for_gateways.then(|| message.to_owned())
}

/// The routes that redirect to themselves, take requests from another one, or lose them to one with the same match. `routes` select the
/// gateway, and have the lowest precedence first.
pub fn list_route_mistakes(gateway: &GatewayConf, routes: &[Arc<Policy>]) -> Vec<Fault> {
    let mut found = BTreeMap::new();
    let index = GatewayRouteIndex::new(routes);
    for listener in &gateway.listeners {
        for (hostname, items) in index.attach(gateway, listener) {
            let overlaps = list_overlaps(hostname, &items).into_iter().map(|it| (RouteOverlaps, it));
            let unverified = items.iter().filter_map(|item| Some((item, explain_unverified_address(item, listener)?)));
            for (reason, (item, why)) in overlaps.chain(unverified.map(|it| (InvalidConfiguration, it))) {
                found
                    .insert((item.policy.resource.key.clone(), reason), format!("spec.to[{}]: {why}", item.rule_index));
            }
            let mut winners = BTreeMap::new();
            for item @ RuleOrigin { policy, rule_index } in &items {
                for (matched, loops) in list_matches(item, listener) {
                    let winner = *winners.entry(matched).or_insert(policy);
                    let (reason, why) = match Arc::ptr_eq(winner, policy) {
                        true if loops => {
                            let name = listener.section_name();
                            let remedy = "name the HTTP listener in sectionName";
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

/// Behind `trustedProxies`, Envoy does not tell its routes the address of the client.
fn explain_unverified_address(item: &RuleOrigin, listener: &GatewayListener) -> Option<String> {
    listener.forwarding_proxies().first()?;
    let rules = &item.policy.resource.spec::<MeshHttpRoute>()?.to.get(item.rule_index)?.rules;
    let mut headers = rules.iter().flat_map(|rule| &rule.matches).flat_map(|matched| matched.headers.iter().flatten());
    let name = &headers.find(|header| ADDRESS_HEADERS.iter().any(|it| header.name.eq_ignore_ascii_case(it)))?.name;
    Some(format!(
        "{name} never matches at the listener {}, which has trustedProxies: use allowedAddresses",
        listener.section_name()
    ))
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
