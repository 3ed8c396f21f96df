//! Lists the effective values of a proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{DataplaneExplanation, EffectiveValue, IgnoredPolicy, ValueSection};
use model::registry::{
    MESH, MESH_ACCESS_LOG, MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_HTTP_ROUTE, MESH_LOAD_BALANCING_STRATEGY,
    MESH_PASSTHROUGH, MESH_RETRY, MESH_SCOPE, MESH_TCP_ROUTE, MESH_TIMEOUT, MESH_TLS, MESH_TRAFFIC_PERMISSION,
};
use model::{Kind, Kri};
use policy::selection::{Selection, select};
use policy::{InboundKey, Policy, Rules};
use serde_json::{Value, json};
use xds::Protocol;
use xds::envoy::listener::Listener;
use xds::envoy::route::RouteMatch;
use xds::view::{Destination, Port};

use super::generated::{Configured, MeshFacts, host_port};
use super::names::{ExplainError, describe_port, find_service, service_name};
use super::outbound::Outbound;
use super::request::is_of_route;
use super::verdict::{is_partial, shortened};
use super::{probes, values};
use crate::envoy_config::{TerminalFilter, find_forwarding_action};
use crate::policy_field::{namespaced_name, policy_field};

/// The kinds that can refer to a MeshHTTPRoute.
const ROUTE_KINDS: [Kind; 4] = [MESH_TIMEOUT, MESH_RETRY, MESH_LOAD_BALANCING_STRATEGY, MESH_ACCESS_LOG];

/// The values of a Dataplane, or only those for its calls to the service `to`.
///
/// # Errors
/// If `to` is not exactly one service, or the configuration of the proxy cannot be read.
pub fn dataplane(facts: MeshFacts<'_>, name: &str, to: Option<&str>) -> Result<DataplaneExplanation, ExplainError> {
    let proxy = Configured::new(facts, name)?;
    let mut sections = Vec::new();
    let mut ignored = Vec::new();
    if let Some(to) = to {
        let (service, ports) = find_service(facts.view, proxy.entry, to)?;
        for port in ports {
            sections.extend(explain_port(&proxy, service, port, &mut ignored)?);
        }
    } else {
        let mut rules: Vec<_> = proxy.view().policies().kinds().map(|kind| proxy.rules(kind)).collect();
        ignored.extend(rules.iter().flat_map(|rules| without_effect(&proxy, rules)));
        rules.retain(|rules| why_unused(&proxy, rules.kind).is_none());
        sections.push(explain_proxy(&proxy, &rules));
        for (key, name) in proxy.entry.subject.inbounds() {
            sections.push(explain_inbound(&proxy, &rules, key, name)?);
        }
        sections.extend(explain_destinations(&proxy, &rules));
        sections.retain(|section| !section.values.is_empty());
    }
    let caveats = shortened(facts.caveats_of(proxy.entry).into_iter().collect());
    Ok(DataplaneExplanation { dataplane: proxy.summary(), sections, ignored, partial: is_partial(&caveats), caveats })
}

fn section(title: String, kri: &impl ToString, mut values: Vec<EffectiveValue>) -> ValueSection {
    values.sort_by(|a, b| (&a.kind, &a.field).cmp(&(&b.kind, &b.field)));
    ValueSection { title, kri: kri.to_string(), scope: None, values }
}

fn ignore(policy: &Policy, reason: &str) -> IgnoredPolicy {
    IgnoredPolicy { policy: policy_field(policy, "spec"), reason: reason.to_owned() }
}

/// Why no policy of a kind has an effect on the proxy.
fn why_unused(proxy: &Configured<'_>, kind: Kind) -> Option<&'static str> {
    let spec = &proxy.entry.spec;
    let redirection = spec.networking.as_ref().and_then(|it| it.transparent_proxying.as_ref());
    let has_list = !spec.outbounds().is_empty() || redirection.is_some_and(|it| it.reachable_backends.is_some());
    if proxy.entry.gateway.is_some() && [MESH_TRAFFIC_PERMISSION, MESH_SCOPE, MESH_PASSTHROUGH].contains(&kind) {
        Some("it does not apply to the clients and routes of a gateway")
    } else if [MESH_TLS, MESH_TRAFFIC_PERMISSION].contains(&kind) && !proxy.view().gets_certificate(proxy.entry) {
        Some("no MeshIdentity gives the proxy a certificate")
    } else if kind == MESH_PASSTHROUGH && !proxy.is_transparent() || kind == MESH_SCOPE && !proxy.uses_scope() {
        Some("the proxy is not transparent")
    } else if kind == MESH_PASSTHROUGH && spec.redirects_mesh_only() {
        Some("only the addresses of the mesh are redirected to the proxy")
    } else {
        (kind == MESH_SCOPE && has_list).then_some("the Dataplane lists its own outbounds or reachableBackends")
    }
}

fn without_effect(proxy: &Configured<'_>, rules: &Rules) -> Vec<IgnoredPolicy> {
    let all = proxy.view().policies().for_kind(rules.kind).into_iter().flat_map(|set| set.policies());
    let reason = |policy: &Arc<Policy>| {
        let is_replaced = policy.is_default
            && rules.proxy.as_ref().is_some_and(|conf| !conf.origin.iter().any(|it| Arc::ptr_eq(it, policy)));
        why_unused(proxy, rules.kind)
            .or(policy.shadow.then_some("it has the label kuma.io/effect: shadow"))
            .or(is_replaced.then_some("any other policy of its kind replaces this default policy"))
    };
    let selecting = all.filter(|policy| select(policy, &proxy.entry.subject) != Selection::None);
    selecting.filter_map(|policy| Some(ignore(policy, reason(policy)?))).collect()
}

/// Adds a default that no single field of Envoy shows.
fn add_default(proxy: &Configured<'_>, values: &mut Vec<EffectiveValue>, kind: Kind, field: &str, value: Value) {
    if why_unused(proxy, kind).is_none() && !values.iter().any(|it| it.is(kind, field)) {
        values.push(EffectiveValue::built_in(kind, field, value));
    }
}

fn explain_proxy(proxy: &Configured<'_>, rules: &[Rules]) -> ValueSection {
    let mut values: Vec<_> =
        rules.iter().flat_map(|it| &it.proxy).flat_map(|conf| values::collect_for_proxy(conf)).collect();
    for (kind, field) in [(MESH_SCOPE, "mode"), (MESH_PASSTHROUGH, "passthroughMode")] {
        let is_open = !proxy.view().settings().restricts_outbound && proxy.rules(kind).proxy.is_none();
        add_default(proxy, &mut values, kind, field, json!(if is_open { "All" } else { "Matched" }));
    }
    section("Whole proxy".to_owned(), &Kri::from_resource(&proxy.entry.resource), values)
}

fn explain_inbound(
    proxy: &Configured<'_>,
    rules: &[Rules],
    key: &InboundKey,
    name: &str,
) -> Result<ValueSection, ExplainError> {
    let of_kinds =
        rules.iter().filter_map(|it| Some(values::collect_for_inbound(it.kind, &it.inbound.get(key)?.rules)));
    let mut values: Vec<_> = of_kinds.flatten().collect();
    let filter = proxy.resource::<Listener>(&xds::names::inbound(name))?.narrow(TerminalFilter::from_listener);
    // The listener of a zone proxy has a chain for each service instead.
    if filter.actual.is_some() {
        probes::cluster(&mut values, &proxy.resource(&xds::names::inbound(name))?);
        probes::filter(&mut values, &filter, Protocol::Http);
        if let Some(for_all) = filter.routes().last() {
            probes::timeouts(&mut values, &filter.find_route(for_all), &[]);
        }
        add_default(proxy, &mut values, MESH_TLS, "mode", json!("Strict"));
        add_default(proxy, &mut values, MESH_TRAFFIC_PERMISSION, "allow", json!([]));
    }
    let noun = if proxy.entry.gateway.is_some() { "Listener" } else { "Inbound" };
    let title = format!("{noun} {name} at {}", host_port(&key.address, key.port));
    Ok(section(title, &Kri::from_resource(&proxy.entry.resource).with_section(name), values))
}

/// The values for all destinations, and what differs for a route or a service in the scope of the proxy.
fn explain_destinations(proxy: &Configured<'_>, rules: &[Rules]) -> Vec<ValueSection> {
    let view = proxy.view();
    let is_called = |it: &Arc<Destination>| {
        let mut ports = it.ports.iter().map(|port| it.port_kri(port));
        ports.any(|port| proxy.has_listener(&port.to_string()) || proxy.find_gateway_cluster(&port).is_some())
    };
    let mut by_target = BTreeMap::<_, Vec<_>>::new();
    for (kri, rule) in rules.iter().flat_map(|rules| rules.to.iter()) {
        if [MESH, MESH_HTTP_ROUTE].contains(&kri.kind) || view.destination(kri).is_some_and(is_called) {
            by_target.entry(kri.clone()).or_default().extend(values::collect_for_destination(rule));
        }
    }
    let mesh = Kri::mesh(view.mesh());
    let for_all = by_target.remove(&mesh).unwrap_or_default();
    let mut sections = vec![section("To all services".to_owned(), &mesh, for_all.clone())];
    for (kri, mut values) in by_target {
        values.retain(|value| !for_all.contains(value));
        let title = match view.destination(&kri) {
            Some(service) => format!("To {}:{}", service_name(service), kri.section),
            None => format!("On the routes of {} {}", kri.kind.name, namespaced_name(&kri)),
        };
        sections.push(section(title.trim_end_matches(':').to_owned(), &kri, values));
    }
    sections
}

/// The values for a port, and for each rule of its MeshHTTPRoutes those that differ.
fn explain_port(
    proxy: &Configured<'_>,
    service: &Destination,
    port: &Port,
    ignored: &mut Vec<IgnoredPolicy>,
) -> Result<Vec<ValueSection>, ExplainError> {
    let outbound = Outbound::new(proxy, service, port)?;
    let kri = &outbound.kri;
    let routes = outbound.filter.routes();
    let title = format!("To {}", describe_port(service, port).name);
    let of_all = |values| ValueSection { scope: Some(outbound.scope.clone()), ..section(title.clone(), kri, values) };
    if outbound.scope.address.is_none() {
        return Ok(vec![of_all(Vec::new())]);
    }
    let (unused, why) = if proxy.entry.gateway.is_some() {
        (MESH_HTTP_ROUTE, "a gateway uses only its own routes")
    } else if outbound.filter.is_http() {
        (MESH_TCP_ROUTE, "a MeshHTTPRoute takes precedence")
    } else {
        (MESH_HTTP_ROUTE, "the port is not HTTP")
    };
    ignored.extend(
        proxy.rules(unused).to.compute(kri).into_iter().flat_map(|it| &it.origin).map(|it| ignore(&it.policy, why)),
    );
    // Methods that change something have a copy of each route, with fewer retries.
    let is_original = |it: &RouteMatch| it.runtime_fraction.is_none() && it.headers.iter().all(|it| !it.invert_match);
    let originals = routes.iter().filter(|route| route.r#match.as_ref().is_none_or(is_original));
    let default = routes.last().filter(|it| find_forwarding_action(it).is_some() && outbound.source_of(it).is_none());
    let mut values = outbound.values(&ROUTE_KINDS, default, &[]);
    for kind in [MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_TCP_ROUTE].into_iter().filter(|kind| *kind != unused) {
        values.extend(proxy.rules(kind).to.compute(kri).into_iter().flat_map(|it| values::collect_for_destination(it)));
    }
    let cluster = proxy.resource(proxy.find_gateway_cluster(kri).unwrap_or(&kri.to_string()))?;
    probes::cluster(&mut values, &cluster);
    probes::load_balancer(&mut values, &cluster);
    let mut sections = vec![of_all(values)];
    let mut seen = BTreeSet::new();
    for route in originals {
        let Some(rule) = outbound.source_of(route).filter(|rule| seen.insert(rule.origin.clone())) else { continue };
        let mut own = find_forwarding_action(route)
            .map(|_| outbound.values(&ROUTE_KINDS, Some(route), &rule.values))
            .unwrap_or_default();
        own.retain(|value| is_of_route(value) && !sections[0].values.contains(value));
        own.extend(rule.values);
        sections.push(section(format!("{title}, on the route of {}", rule.origin), &rule.origin.kri, own));
    }
    Ok(sections)
}
