//! Finds settings for requests that reach only TCP ports, where they do nothing.

use std::sync::Arc;

use model::kinds::dataplane::Dataplane;
use model::labels::GATEWAY;
use model::registry::{
    MESH_CIRCUIT_BREAKER, MESH_EXTERNAL_SERVICE, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK, MESH_HTTP_ROUTE,
    MESH_LOAD_BALANCING_STRATEGY, MESH_MULTI_ZONE_SERVICE, MESH_RATE_LIMIT, MESH_RETRY, MESH_SERVICE, MESH_TIMEOUT,
};
use model::{Kind, Resource};
use serde_json::Value;

use super::selects;
use crate::destinations::PolicyTargets;
use crate::outbound::targets::targets_of;
use crate::policy::Policy;
use crate::selection::{ProxySubject, select};

/// The fields that concern requests, as JSON pointers into the `default` of an item.
const HTTP_FIELDS: [(Kind, &[&str]); 8] = [
    (MESH_CIRCUIT_BREAKER, &["/connectionLimits/maxRequests", "/outlierDetection/detectors/gatewayFailures"]),
    (MESH_FAULT_INJECTION, &["/http"]),
    (MESH_HEALTH_CHECK, &["/http", "/grpc"]),
    (MESH_HTTP_ROUTE, &["/rules"]),
    (
        MESH_LOAD_BALANCING_STRATEGY,
        &["/hashPolicies/0/header", "/hashPolicies/0/cookie", "/hashPolicies/0/queryParameter"],
    ),
    (MESH_RATE_LIMIT, &["/local/http"]),
    (MESH_RETRY, &["/http", "/grpc"]),
    (MESH_TIMEOUT, &["/http"]),
];

const REMEDY: &str =
    "set the protocol of the port (appProtocol of a Service, or --protocol of kuma-dp join), or remove the setting";

/// A warning about the first item of a policy that has a setting for requests, and selects ports that are all TCP.
pub fn find_unused_http_setting<'a, I>(
    policy: &Policy,
    destinations: &PolicyTargets,
    dataplanes: impl Fn() -> I,
) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    // A gateway sends requests to TCP ports too.
    if policy.is_default || policy.spec.is_gateway_route || policy.spec.target_ref.label(GATEWAY).is_some() {
        return None;
    }
    let kind = policy.resource.key.kind;
    let of_outbounds = policy.spec.to.iter().enumerate().find_map(|(index, item)| {
        let field = find_http_field(kind, &item.conf)?;
        let section = item.target_ref.section();
        let targets = targets_of(policy, &item.target_ref, destinations);
        let all =
            [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE].into_iter().filter(|_| targets.is_none());
        let ports =
            targets.iter().flatten().chain(all.flat_map(|kind| destinations.list_kind(kind))).flat_map(|target| {
                let named = section.and_then(|section| target.port_of_policy(section));
                let selected = target.ports.iter().filter(move |port| named.is_none_or(|named| named == *port));
                selected
                    .map(move |port| (target.http_ports.contains(&port.number), port.number, &target.resource.key.name))
            });
        let prefix = if kind == MESH_HTTP_ROUTE { "" } else { ".default" };
        Some((format!("spec.to[{index}]{prefix}{field}"), describe_if_all_tcp(ports)?))
    });
    let of_inbounds = || {
        let mut rules = policy.spec.rules.iter().enumerate();
        let field = rules.find_map(|(index, rule)| {
            Some(format!("spec.rules[{index}].default{}", find_http_field(kind, rule.conf.value())?))
        })?;
        let ports = dataplanes()
            .filter(|dataplane| selects(policy, dataplane))
            .flat_map(|dataplane| list_inbounds(policy, dataplane));
        Some((field, describe_if_all_tcp(ports)?))
    };
    let (field, port) = of_outbounds.or_else(of_inbounds)?;
    Some(format!("{field} has no effect on sidecars, because it reaches only TCP ports, such as {port}: {REMEDY}"))
}

/// The path of the first field for requests, such as `.local.http`. A field that is disabled does not count.
fn find_http_field(kind: Kind, conf: &Value) -> Option<String> {
    let (_, pointers) = HTTP_FIELDS.iter().find(|(own, _)| *own == kind)?;
    let pointer = pointers.iter().find(|it| conf.pointer(it).is_some_and(|value| value["disabled"] != true))?;
    Some(pointer.replace("/0/", "[0].").replace('/', "."))
}

/// Whether a port is HTTP, its number, and the name of its service or proxy.
type Port<'a> = (bool, u32, &'a Arc<str>);

/// The ports of a proxy that a policy selects. Gateways and zone proxies have none, but can handle requests.
fn list_inbounds<'a>(policy: &Policy, dataplane: &'a Resource) -> Vec<Port<'a>> {
    let (Some(spec), Ok(subject)) = (dataplane.spec::<Dataplane>(), ProxySubject::read(dataplane)) else {
        return Vec::new();
    };
    let name = &dataplane.key.name;
    let selection = select(policy, &subject);
    if spec.is_zone_proxy() || dataplane.label(GATEWAY).is_some() {
        return vec![(true, 0, name)];
    }
    let selected = spec.inbounds().iter().filter(|inbound| selection.covers(&inbound.section_name()));
    selected.map(|inbound| (inbound.parsed_protocol().is_http(), inbound.port, name)).collect()
}

fn describe_if_all_tcp<'a>(mut ports: impl Iterator<Item = Port<'a>>) -> Option<String> {
    let (is_http, number, name) = ports.next()?;
    (!is_http && ports.all(|(is_http, ..)| !is_http)).then(|| format!("{number} of {name:?}"))
}

#[cfg(test)]
mod tests {
    use model::registry::DATAPLANE;
    use model::{Key, Meta, Timestamp};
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
                let warning =
                    find_unused_http_setting(&policy, &PolicyTargets::new([&service]), || [&proxy].into_iter());
                let found = warning.as_deref().and_then(|text| text.strip_prefix("spec.")?.split(' ').next());
                assert_eq!(found, expected, "{kind}");
            }
        }
    }
}
