//! Finds the fields of a policy that no proxy can use. `field_needs` says what each of them needs.

use std::sync::Arc;

use model::kinds::dataplane::Dataplane;
use model::kinds::protocol::Protocol;
use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::GATEWAY;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_HTTP_ROUTE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Fault, FaultReason, Resource, VIOLATIONS_MAX};
use serde_json::Value;

use super::field_needs::{Need, Ports, list_needs};
use super::selects;
use crate::destinations::PolicyTargets;
use crate::outbound::targets::targets_of;
use crate::policy::Policy;
use crate::selection::{ProxySubject, select};

/// The protocol of a port, its number, and the name of its service or proxy.
type Port<'a> = (Protocol, u32, &'a Arc<str>);

/// The `default` of a policy, or an item of its `to` or `rules`.
struct Item<'a> {
    path: String,
    conf: &'a Value,
    /// The destinations of an item of `to`.
    target: Option<&'a TargetRef>,
}

/// A value in a conf, with its path and the object that has it.
struct Field<'a> {
    path: String,
    value: &'a Value,
    parent: &'a Value,
}

/// A warning for each field without an effect. A field for some protocols counts if none of the selected ports has one of them.
/// `destinations` must have all that the policy names. Without `has_all`, the ports of an item for the whole mesh are unknown.
pub fn find_unused_fields<'a, I>(
    policy: &Policy,
    (destinations, has_all): (&PolicyTargets, bool),
    dataplanes: impl Fn() -> I,
) -> Vec<Fault>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let key = &policy.resource.key;
    let mut found = Vec::new();
    for item in list_items(policy).filter(|_| !policy.is_default) {
        let is_mesh_wide = item.target.unwrap_or(&policy.spec.target_ref).kind == RefKind::Mesh;
        let explain_ports = |ports: Ports| match item.target {
            // A gateway sends requests to TCP ports too.
            _ if policy.spec.is_gateway_route || policy.spec.target_ref.label(GATEWAY).is_some() => None,
            // A policy for the whole mesh has a section for each protocol that a service may ever have.
            _ if is_mesh_wide && (!has_all || ports != Ports::WithRequests) => None,
            Some(target) => {
                let named = targets_of(policy, target, destinations);
                let kinds = [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE];
                let all = kinds.into_iter().filter(|_| named.is_none()).flat_map(|kind| destinations.list_kind(kind));
                let selected = named.iter().flatten().chain(all).flat_map(|service| {
                    let only = target.section().and_then(|section| service.port_of_policy(section));
                    let own = service.ports.iter().filter(move |port| only.is_none_or(|only| only == *port));
                    own.map(move |port| (service.find_protocol(port.number), port.number, &service.resource.key.name))
                });
                explain_if_none_fits(ports, selected)
            }
            None => {
                let selected = dataplanes().filter(|dataplane| selects(policy, dataplane));
                explain_if_none_fits(ports, selected.flat_map(|dataplane| list_inbounds(policy, dataplane)))
            }
        };
        for (pattern, need) in list_needs(key.kind) {
            for field in list_fields(&item, pattern).into_iter().filter(|field| field.value["disabled"] != true) {
                let why = match need {
                    Need::Ports(ports) if !ports.is_waived(item.conf) => explain_ports(*ports),
                    _ => explain(policy, &item, &field, need).map(|why| (FaultReason::UnusedField, why)),
                };
                let describe = |(reason, why)| Fault::new(key, reason, format!("{} has no effect {why}", field.path));
                found.extend(why.map(describe));
            }
        }
    }
    found.truncate(VIOLATIONS_MAX);
    found
}

/// Why a need that does not depend on ports is not met.
fn explain(policy: &Policy, item: &Item<'_>, field: &Field<'_>, need: &Need) -> Option<String> {
    let is_for_route = item.target.is_some_and(|target| target.kind == RefKind::MeshHttpRoute);
    match need {
        Need::Ports(_) => None,
        Need::Incoming => item.target.map(|_| {
            "in spec.to: select the destination's proxies with a targetRef of kind Dataplane, and use spec.rules".into()
        }),
        Need::Service => is_for_route.then(|| "on a MeshHTTPRoute: set it for the service".to_owned()),
        Need::Type => {
            let name = field.path.rsplit('.').next()?;
            let chosen = field.parent["type"].as_str().filter(|chosen| !chosen.eq_ignore_ascii_case(name))?;
            Some(format!("with the type {chosen:.40}: change the type, or remove the field"))
        }
        Need::Beside(name, value) => (field.parent[name] != *value).then(|| format!("unless {name} is {value}")),
        Need::Without(name) => field.parent.get(name).map(|_| format!("beside {name}: remove one of them")),
        Need::Setting { pointer, is_met, name } => {
            let is_set = list_items(policy).any(|item| item.conf.pointer(pointer).is_some_and(is_met));
            (!is_set && !is_for_route).then(|| format!("without {name}: set that in this policy too"))
        }
    }
}

fn list_items(policy: &Policy) -> impl Iterator<Item = Item<'_>> {
    let spec = &policy.spec;
    let section = if policy.resource.key.kind == MESH_HTTP_ROUTE { "" } else { ".default" };
    let of_to = spec.to.iter().enumerate().map(move |(index, item)| Item {
        path: format!("spec.to[{index}]{section}"),
        conf: &item.conf,
        target: Some(&item.target_ref),
    });
    let of_rules =
        spec.rules.iter().enumerate().map(|(index, rule)| (format!("spec.rules[{index}].default"), rule.conf.value()));
    let of_proxy = spec.default.iter().map(|conf| ("spec.default".to_owned(), conf));
    of_to.chain(of_rules.chain(of_proxy).map(|(path, conf)| Item { path, conf, target: None }))
}

/// The fields at a pattern such as `hashPolicies.*.header|cookie`.
fn list_fields<'a>(item: &Item<'a>, pattern: &str) -> Vec<Field<'a>> {
    let mut fields = vec![Field { path: item.path.clone(), value: item.conf, parent: &Value::Null }];
    for step in pattern.split('.') {
        let children = fields.iter().flat_map(|Field { path, value: parent, .. }| {
            let listed = parent.as_array().into_iter().flatten().enumerate().filter(|_| step == "*");
            let listed = listed.map(move |(index, value)| (format!("{path}[{index}]"), value));
            let named = step.split('|').filter_map(move |name| Some((format!("{path}.{name}"), parent.get(name)?)));
            listed.chain(named).map(|(path, value)| Field { path, value, parent })
        });
        fields = children.collect();
    }
    fields
}

/// The ports of a proxy that a policy selects. Gateways and zone proxies have none, but can handle requests.
fn list_inbounds<'a>(policy: &Policy, dataplane: &'a Resource) -> Vec<Port<'a>> {
    let (Some(spec), Ok(subject)) = (dataplane.spec::<Dataplane>(), ProxySubject::read(dataplane)) else {
        return Vec::new();
    };
    let name = &dataplane.key.name;
    let selection = select(policy, &subject);
    if spec.is_zone_proxy() || dataplane.label(GATEWAY).is_some() {
        return vec![(Protocol::Http, 0, name)];
    }
    let selected = spec.inbounds().iter().filter(|inbound| selection.covers(&inbound.section_name()));
    selected.map(|inbound| (inbound.parsed_protocol(), inbound.port, name)).collect()
}

/// `None` without any port.
fn explain_if_none_fits<'a>(wanted: Ports, ports: impl Iterator<Item = Port<'a>>) -> Option<(FaultReason, String)> {
    const REMEDY: &str =
        "set the protocol of the port (appProtocol of a Service, or --protocol of kuma-dp join), or remove the setting";
    let mut ports = ports.peekable();
    let (_, number, name) = *ports.peek()?;
    let mut are_all_tcp = true;
    for (protocol, ..) in ports {
        if wanted.includes(protocol) {
            return None;
        }
        are_all_tcp &= !protocol.is_http();
    }
    let (reason, reached) = if are_all_tcp {
        (FaultReason::NotHttp, "only TCP ports".to_owned())
    } else {
        (FaultReason::UnusedField, format!("only ports that are not {}", wanted.name()))
    };
    let remedy = wanted.find_remedy().unwrap_or(if are_all_tcp {
        REMEDY
    } else {
        "use the section for the protocol of the port"
    });
    Some((reason, format!("on sidecars, because it reaches {reached}, such as {number} of {name:?}: {remedy}")))
}

#[cfg(test)]
mod tests {
    use model::registry::{
        DATAPLANE, MESH_CIRCUIT_BREAKER, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY,
        MESH_RATE_LIMIT, MESH_RETRY, MESH_TIMEOUT,
    };
    use model::{Key, Kind, Meta, Timestamp};
    use serde_json::json;

    use super::*;

    fn build(kind: Kind, name: &str, spec: Value) -> Arc<Resource> {
        let key = Key::new(kind, "default", name);
        let meta = Meta::new(Timestamp::UNIX_EPOCH);
        Arc::new(Resource { key, meta, spec: kind.codec.admit(spec).unwrap(), status: None })
    }

    #[test]
    fn every_kind_reports_a_setting_for_requests_that_reaches_only_tcp_ports() {
        let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "web"}});
        let to = |conf: Value| json!({"to": [{"targetRef": target, "default": conf}]});
        let rules = |conf: Value| json!({"rules": [{"default": conf}]});
        let rate = json!({"requestRate": {"num": 1, "interval": "1s"}});
        let route = json!({"matches": [{"method": "GET"}], "default": {}});
        for (kind, spec, field) in [
            (MESH_TIMEOUT, to(json!({"http": {"requestTimeout": "1s"}})), Some("to[0].default.http")),
            (MESH_TIMEOUT, rules(json!({"http": {"requestTimeout": "1s"}})), Some("rules[0].default.http")),
            (MESH_TIMEOUT, to(json!({"idleTimeout": "1s"})), None),
            (MESH_RETRY, to(json!({"http": {"numRetries": 1}})), Some("to[0].default.http")),
            (MESH_RETRY, to(json!({"grpc": {"numRetries": 1}})), Some("to[0].default.grpc")),
            (MESH_RATE_LIMIT, rules(json!({"local": {"http": rate}})), Some("rules[0].default.local.http")),
            (MESH_HEALTH_CHECK, to(json!({"http": {"path": "/"}})), Some("to[0].default.http")),
            (MESH_HEALTH_CHECK, to(json!({"http": {"disabled": true}, "tcp": {}})), None),
            (
                MESH_FAULT_INJECTION,
                rules(json!({"http": [{"abort": {"httpStatus": 500, "percentage": 1}}]})),
                Some("rules[0].default.http"),
            ),
            (
                MESH_CIRCUIT_BREAKER,
                to(json!({"connectionLimits": {"maxRequests": 1}})),
                Some("to[0].default.connectionLimits.maxRequests"),
            ),
            (MESH_HTTP_ROUTE, json!({"to": [{"targetRef": target, "rules": [route]}]}), Some("to[0].rules")),
            (
                MESH_LOAD_BALANCING_STRATEGY,
                to(json!({"hashPolicies": [{"type": "Header", "header": {"name": "user"}}]})),
                Some("to[0].default.hashPolicies[0].header"),
            ),
        ] {
            let policy = Policy::read(&build(kind, "policy", spec)).unwrap();
            for (second, expected) in [("tcp", field), ("http", None)] {
                let ports = json!([{"port": 80, "appProtocol": "tcp"}, {"port": 81, "appProtocol": second}]);
                let service = build(MESH_SERVICE, "web", json!({"selector": {}, "ports": ports}));
                let inbounds = json!([{"port": 80}, {"port": 81, "protocol": second}]);
                let proxy =
                    build(DATAPLANE, "web-1", json!({"networking": {"address": "10.0.0.1", "inbound": inbounds}}));
                let all = find_unused_fields(&policy, (&PolicyTargets::new([&service]), true), || [&proxy].into_iter());
                let warning = all.iter().find(|it| it.reason == FaultReason::NotHttp);
                let found = warning.and_then(|it| it.message.strip_prefix("spec.")?.split(' ').next());
                assert_eq!(found, expected, "{kind}");
            }
        }
    }

    #[test]
    fn a_field_is_reported_with_what_it_needs() {
        let service =
            build(MESH_SERVICE, "web", json!({"selector": {}, "ports": [{"port": 80, "appProtocol": "http"}]}));
        let hash = json!([{"type": "Connection", "connection": {"sourceIP": true}}]);
        let balancing = MESH_LOAD_BALANCING_STRATEGY;
        for (kind, target, conf, expected) in [
            (
                MESH_RETRY,
                "MeshService",
                json!({"grpc": {}}),
                "grpc has no effect on sidecars, because it reaches only ports that are not grpc or http2",
            ),
            (MESH_RETRY, "Mesh", json!({"grpc": {}, "tcp": {}}), ""),
            (MESH_HEALTH_CHECK, "MeshService", json!({"tcp": {}}), "tcp has no effect on sidecars"),
            (MESH_HEALTH_CHECK, "MeshService", json!({"tcp": {}, "http": {"disabled": true}}), ""),
            (
                MESH_TIMEOUT,
                "MeshHTTPRoute",
                json!({"connectionTimeout": "1s"}),
                "connectionTimeout has no effect on a MeshHTTPRoute",
            ),
            (MESH_RATE_LIMIT, "Mesh", json!({"local": {}}), "local has no effect in spec.to"),
            (
                balancing,
                "Mesh",
                json!({"loadBalancer": {"type": "Random", "maglev": {}}}),
                "loadBalancer.maglev has no effect with the type Random",
            ),
            (balancing, "Mesh", json!({"hashPolicies": hash}), "hashPolicies has no effect without a loadBalancer"),
            (balancing, "Mesh", json!({"hashPolicies": hash, "loadBalancer": {"type": "Maglev", "maglev": {}}}), ""),
        ] {
            let labels = if target == "Mesh" { json!({}) } else { json!({"kuma.io/display-name": "web"}) };
            let spec = json!({"to": [{"targetRef": {"kind": target, "labels": labels}, "default": conf}]});
            let policy = Policy::read(&build(kind, "policy", spec)).unwrap();
            let found = find_unused_fields(&policy, (&PolicyTargets::new([&service]), true), std::iter::empty);
            let start = format!("spec.to[0].default.{expected}");
            assert_eq!(found.len(), usize::from(!expected.is_empty()), "{conf}: {found:?}");
            assert!(found.iter().all(|it| it.message.starts_with(&start)), "{conf}: {found:?}");
            assert!(found.iter().all(|it| it.reason == FaultReason::UnusedField), "{conf}: {found:?}");
        }
    }
}
