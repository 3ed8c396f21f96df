//! Gateways, and the routes that attach to them. The conformance suite covers the usual cases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Labels;
use model::kinds::mesh_gateway::MeshGateway;
use serde_json::{Value, json};

use super::super::gateways::*;
use super::{Converted, NOW, RouteFacts, convert_with, route, web};
use crate::controllers::tests::settings;
use crate::objects::read;

/// The Gateway `shop/edge` with a change to its spec, and a ListenerSet in the namespace `zoo`.
fn lay_out(change: Value, of_set: &[Value]) -> GatewayLayout {
    let mut spec = json!({"gatewayClassName": "kuma", "listeners": [http("web", 80)],
        "allowedListeners": {"namespaces": {"from": "All"}}});
    json_patch::merge(&mut spec, &change);
    let gateway = json!({"kind": "Gateway", "metadata": {"name": "edge", "namespace": "shop"}, "spec": spec});
    let set = json!({"kind": "ListenerSet", "metadata": {"name": "more", "namespace": "zoo"},
        "spec": {"parentRef": {"name": "edge", "namespace": "shop"}, "listeners": of_set}});
    let [gateway, set] = [gateway, set].map(|it| Arc::new(read(&it).unwrap()));
    let none = Labels::new();
    GatewayLayout::new(&gateway, vec![&set], &[9901], |_| &none)
}

fn http(name: &str, port: u16) -> Value {
    json!({"name": name, "port": port, "protocol": "HTTP"})
}

fn https(port: u16, namespace: &str) -> Value {
    json!({"name": "tls", "port": port, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "key", "namespace": namespace}]}})
}

fn with(mut object: Value, field: &str, value: Value) -> Value {
    object[field] = value;
    object
}

/// Each object that it may read has this `content`.
fn convert(
    layout: &GatewayLayout,
    content: &SourceContent,
    stored: &BTreeMap<String, String>,
) -> (ConvertedGateway, MeshGateway) {
    let run = |sources: &SourceContents| {
        convert_gateway(
            layout,
            None,
            CertificateFacts { grants: &[], sources, stored },
            &Default::default(),
            &settings(),
        )
    };
    let converted = run(&run(&SourceContents::new()).sources.into_iter().map(|it| (it, content.clone())).collect());
    let spec: MeshGateway = read(&converted.mesh_gateway.spec).unwrap();
    assert!(spec.conf.violations().is_empty(), "{spec:?}");
    (converted, spec)
}

fn report(layout: &GatewayLayout, seen: &GatewayObservations<'_>) -> Value {
    json!(
        convert(layout, &SourceContent::Missing, &BTreeMap::new())
            .0
            .report(layout, seen, NOW)
            .remove(0)
            .status
            .unwrap()
    )
}

#[test]
fn an_invalid_listener_does_not_affect_the_others() {
    for (listener, reason) in [
        (with(http("a", 80), "hostname", json!("a.example.com")), "Accepted"),
        (http("a", 80), "HostnameConflict"),
        (https(80, "shop"), "ProtocolConflict"),
        (http("a", 9901), "PortUnavailable"),
        (with(http("a", 81), "protocol", json!("UDP")), "UnsupportedProtocol"),
        (with(http("a", 81), "hostname", json!("10.0.0.1")), "UnsupportedValue"),
        (with(http("a", 81), "future", json!(1)), "UnsupportedValue"),
        (
            with(https(443, "shop"), "tls", json!({"certificateRefs": [{"name": "a"}], "options": {"a": "b"}})),
            "UnsupportedValue",
        ),
    ] {
        let status = report(&lay_out(json!({"listeners": [http("web", 80), listener]}), &[]), &Default::default());
        assert_eq!([0, 1].map(|n| &status["listeners"][n]["conditions"][0]["reason"]), ["Accepted", reason]);
    }
}

#[test]
fn an_invalid_listener_keeps_its_hostname_from_others() {
    let layout = lay_out(json!({"listeners": [with(https(443, "shop"), "future", json!(1))]}), &[https(443, "zoo")]);
    let listeners = convert(&layout, &SourceContent::Missing, &BTreeMap::new()).1.conf.listeners;
    assert_eq!(
        json!(listeners),
        json!([{"name": "tls", "port": 443, "protocol": "TLS", "tls": {"mode": "PASSTHROUGH"}}])
    );
}

#[test]
fn listener_sets_cannot_make_a_gateway_too_large_to_store() {
    let many = Vec::from_iter((1000..4000).map(|port| with(https(port, "zoo"), "name", port.to_string().into())));
    let (converted, spec) = convert(&lay_out(json!({}), &many), &SourceContent::Missing, &BTreeMap::new());
    assert!(spec.conf.listeners.len() > 500 && converted.mesh_gateway.spec.to_string().len() < 300 << 10);
}

#[test]
fn a_gateway_is_programmed_only_with_an_address_and_a_ready_pod() {
    for (ingress, ready, reason) in [
        (json!([]), 1, "AddressNotAssigned"),
        (json!([{"hostname": "lb"}]), 0, "Pending"),
        (json!([{"ip": "192.0.2.1"}]), 1, "Programmed"),
    ] {
        let service = json!({"spec": {"type": "LoadBalancer", "clusterIP": "10.0.0.1"}, "status": {"loadBalancer": {"ingress": ingress}}});
        let service = read(&service).unwrap();
        let deployment = read(&json!({"status": {"readyReplicas": ready}})).unwrap();
        let seen = GatewayObservations { service: Some(&service), deployment: Some(&deployment), ..Default::default() };
        assert_eq!(report(&lay_out(json!({}), &[]), &seen)["conditions"][1]["reason"], reason);
    }
}

#[test]
fn the_author_of_a_gateway_chooses_no_identity_and_no_environment() {
    for (field, key, is_allowed) in [
        ("annotations", "eks.amazonaws.com/role-arn", true),
        ("annotations", "kuma.io/sidecar-env-vars", false),
        ("labels", "gateways.kuma.io/name", false),
        ("labels", "k8s.kuma.io/zone-proxy-type", false),
    ] {
        let layout = lay_out(json!({"infrastructure": {field: {key: "a"}}}), &[]);
        let objects = convert(&layout, &SourceContent::Missing, &BTreeMap::new()).0.infrastructure;
        let with_key = Vec::from_iter(objects.iter().map(|(_, it)| it["metadata"][field][key] == "a"));
        assert_eq!(with_key, if is_allowed { vec![false, true, true] } else { Vec::new() }, "{key}");
    }
}

#[test]
fn parameters_are_merged_into_the_objects_of_a_gateway_or_refused_as_a_whole() {
    let reference = json!({"group": "", "kind": "ConfigMap", "name": "edge"});
    let layout = lay_out(json!({"infrastructure": {"parametersRef": reference}}), &[]);
    let convert_with = |data: Value| convert(&layout, &SourceContent::Valid(data.to_string()), &BTreeMap::new()).0;
    let objects = convert_with(json!({
        "deployment": "spec: {replicas: 3, template: {spec: {containers: [{name: kuma-sidecar, workingDir: /tmp}]}}}",
        "service": "spec: {loadBalancerClass: internal}",
    }))
    .infrastructure;
    let find_spec = |kind| &objects.iter().find(|(own, _)| *own == kind).unwrap().1["spec"];
    let deployment = find_spec(InfrastructureKind::Deployment);
    let proxy = &deployment["template"]["spec"]["containers"][0];
    assert!(deployment["replicas"] == 3 && proxy["workingDir"] == "/tmp" && proxy["image"].is_string(), "{deployment}");
    assert_eq!(find_spec(InfrastructureKind::Service)["loadBalancerClass"], "internal");
    for (data, expected) in [
        (json!({"deploymnet": "spec: {}"}), "unknown key \"deploymnet\""),
        (json!({"service": "spec: ["}), "invalid YAML in service"),
        (json!({"service": "spec: {externalIPs: [10.0.0.1]}"}), "spec.externalIPs"),
        (json!({"deployment": "spec: {template: {spec: {serviceAccountName: admin}}}"}), "serviceAccountName"),
        (json!({"deployment": "spec: {selector: null}"}), "spec.selector"),
    ] {
        let converted = convert_with(data);
        assert!(converted.infrastructure.is_empty(), "{expected}");
        let status =
            json!(converted.report(&layout, &GatewayObservations::default(), NOW).remove(0).status).to_string();
        assert!(status.contains("InvalidParameters") && status.contains(&expected.replace('"', "\\\"")), "{status}");
    }
}

#[test]
fn a_copy_outlasts_a_broken_update_and_serves_only_those_who_may_read_it() {
    let layout = lay_out(json!({"listeners": [https(443, "shop")]}), &[https(444, "shop")]);
    let (first, spec) = convert(&layout, &SourceContent::Valid("old".to_owned()), &BTreeMap::new());
    let has_key = spec.conf.list_certificates().map(|it| first.secrets.contains_key(it.name()));
    assert_eq!(Vec::from_iter(has_key), [true, false]);
    for (content, expected) in [
        (SourceContent::Valid("new".to_owned()), "new"),
        (SourceContent::Unusable(SourceError::Forbidden), "old"),
        (SourceContent::Missing, "old"),
    ] {
        assert_eq!(String::from_iter(convert(&layout, &content, &first.secrets).0.secrets.into_values()), expected);
    }
}

#[test]
fn generated_names_are_valid_and_distinct() {
    let long = "a".repeat(63);
    let gateways = [("c", "a.b"), ("c", "a-b"), ("b-c", "a"), ("c", "1"), ("c", &long), ("d", &long), (&long, "a")];
    let names = BTreeSet::from(gateways.map(|(namespace, name)| name_mesh_gateway(namespace, name)));
    assert!(names.len() == gateways.len() && names.iter().all(|it| model::labels::value_violations(it).is_empty()));
    for name in gateways.map(|(_, name)| name_infrastructure(name)) {
        assert!(name.len() <= 63 && !name.contains('.') && name.starts_with(char::is_alphabetic), "{name}");
    }
}

fn attach(route: &Value, listeners: Value, tls_policies: &[BackendTlsPolicy]) -> Converted {
    let gateways = [lay_out(json!({"listeners": listeners}), &[]).parents.remove(0).1];
    convert_with(route, RouteFacts { gateways: &gateways, tls_policies, ..RouteFacts::default() })
}

#[test]
fn a_route_gets_a_policy_for_each_listener_that_allows_it() {
    let select = |name, port, operator| {
        let selector = json!({"matchExpressions": [{"key": "team", "operator": operator, "values": ["shop"]}]});
        with(http(name, port), "allowedRoutes", json!({"namespaces": {"from": "Selector", "selector": selector}}))
    };
    let listeners = json!([
        http("web", 80),
        select("in", 81, "In"),
        select("out", 82, "NotIn"),
        with(http("db", 83), "protocol", json!("TCP"))
    ]);
    for (kind, namespace, expected) in [
        ("HTTPRoute", "shop", "in web"),
        ("GRPCRoute", "zoo", "in"),
        ("TCPRoute", "shop", "db"),
        ("TLSRoute", "shop", ""),
    ] {
        let mut route = route(json!([{"name": "edge", "namespace": "shop"}]), json!([{"backendRefs": [web()]}]));
        (route["kind"], route["metadata"]["namespace"]) = (kind.into(), namespace.into());
        let policies = attach(&route, listeners.clone(), &[]).routes;
        let sections = Vec::from_iter(policies.iter().filter_map(|it| it.spec["targetRef"]["sectionName"].as_str()));
        assert_eq!(sections.join(" "), expected);
        assert!(policies.iter().all(|it| it.spec["targetRef"]["labels"][model::labels::NAMESPACE] == "shop"));
    }
}

#[test]
fn a_mistake_in_a_guarded_rule_does_not_pass_its_requests_to_another_rule() {
    let auth = json!({"type": "ExternalAuth", "externalAuth": {"protocol": "GRPC", "backendRef": web()}});
    let large = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "a", "value": "a".repeat(4000)}]}});
    let listeners = Value::from_iter((1..300).map(|port| http(&format!("port-{port}"), port)));
    for (path, filters) in [("/admin(", json!([auth])), ("/admin", json!([auth, large]))] {
        let matches = json!([{"path": {"type": "RegularExpression", "value": path}}]);
        let rules = json!([{"backendRefs": [web()]}, {"matches": matches, "filters": filters, "backendRefs": [web()]}]);
        let spec = attach(&route(json!([{"name": "edge"}]), rules), listeners.clone(), &[]).routes.remove(0).spec;
        assert_eq!(spec.to_string().matches(".invalid").count(), 2, "{spec}");
    }
}

#[test]
fn requests_fail_rather_than_skip_a_check() {
    let policies = [
        ("next", json!({"wellKnownCACertificates": "System"})),
        ("rpc", json!({"caCertificateRefs": [{"name": "gone"}]})),
    ]
    .map(|(name, cas)| {
        let spec = json!({"targetRefs": [{"name": name}], "validation": with(cas, "hostname", json!("a.example.com"))});
        BackendTlsPolicy::new(
            &Arc::new(read(&json!({"metadata": {"namespace": "shop"}, "spec": spec})).unwrap()),
            &SourceContents::new(),
        )
    });
    let auth = |name: &str, path: &str| {
        json!({"type": "ExternalAuth", "externalAuth": {"protocol": "HTTP", "http": {"path": path},
            "backendRef": {"name": name, "port": 80}, "forwardBody": {"maxSize": 0}}})
    };
    let mut unknown = auth("web", "/");
    unknown["externalAuth"]["http"]["future"] = json!(true);
    let read_token = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "a", "value": "%ENVIRONMENT(A)%"}]}});
    let fails = "see-the-status-of-the-route.invalid";
    for (backend, filters, field, expected) in [
        ("web", json!([auth("web", "/")]), "externalAuth", "\"web\""),
        ("web", json!([auth("gone", "/check")]), "externalAuth", fails),
        ("web", json!([auth("next", "/check")]), "externalAuth", fails),
        ("web", json!([auth("web", "/v1/data/allow")]), "backendRefs", fails),
        ("web", json!([auth("web", "/a"), auth("web", "/b")]), "backendRefs", fails),
        ("web", json!([{"type": "ExternalAuth", "externalAuth": {"protocol": 1}}]), "backendRefs", fails),
        ("web", json!([unknown]), "backendRefs", fails),
        ("web", json!([read_token]), "filters", "%%ENVIRONMENT(A)%%"),
        ("next", json!([]), "backendRefs", "a.example.com"),
        ("rpc", json!([]), "backendRefs", fails),
    ] {
        let route = route(
            json!([{"name": "edge"}]),
            json!([{"filters": filters, "backendRefs": [{"name": backend, "port": 80}]}]),
        );
        let spec = attach(&route, json!([http("web", 80)]), &policies).routes.remove(0).spec;
        assert!(spec["to"][0]["rules"][0]["default"][field].to_string().contains(expected), "{route}: {spec}");
    }
}
