//! Tests of HTTPRoutes. The results must pass the validation of MeshHTTPRoutes.

mod conditions;
mod gateways;

use model::registry::MESH_SERVICE;
use model::{Document, Key, Labels, Meta, Resource, Timestamp, labels};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::controllers::DerivedObject;
use crate::objects::read;

const NOW: &str = "2026-01-01T00:00:00Z";

fn objects<T: DeserializeOwned>(value: Value) -> Vec<T> {
    read(&value).unwrap()
}

struct Converted {
    routes: Vec<DerivedObject>,
    /// Empty if the status does not change.
    parents: Vec<Value>,
}

fn outcome(route: &Value) -> Converted {
    convert_with(route, RouteFacts::default())
}

/// `others` has the Gateways and BackendTLSPolicies.
fn convert_with(route: &Value, others: RouteFacts<'_>) -> Converted {
    let mesh_service = |name: &str, namespace: &str, protocol: &str| {
        let ports = json!([{"name": "http", "port": 80, "appProtocol": protocol}, {"port": 81}, {"port": 90, "appProtocol": "http"}]);
        let own = [(labels::DISPLAY_NAME, name), (labels::NAMESPACE, namespace)];
        let labels = own.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let stored = Resource {
            key: Key::new(MESH_SERVICE, "default", &format!("{name}.{namespace}")),
            meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) },
            spec: (MESH_SERVICE.codec.decode)(json!({"ports": ports})).unwrap(),
            status: None,
        };
        RouteDestination::read(&stored).unwrap()
    };
    let service = |name: &str, namespace: &str, ip: &str| {
        json!({"metadata": {"name": name, "namespace": namespace},
            "spec": {"clusterIP": ip, "ports": [{"name": "http", "port": 80}, {"port": 81}]}})
    };
    let facts = RouteFacts {
        services: &objects(json!([
            service("web", "shop", "10.0.0.1"),
            service("next", "shop", "10.0.0.2"),
            service("db", "bank", "10.0.0.3"),
            service("open", "bank", "10.0.0.4"),
            service("rpc", "shop", "10.0.0.5"),
            service("taken", "shop", "10.0.0.6"),
            service("outside", "shop", "10.0.0.7"),
            service("peers", "shop", "None"),
        ])),
        destinations: &[
            mesh_service("ms", "shop", "http"),
            mesh_service("web", "shop", "http"),
            mesh_service("next", "shop", "http"),
            mesh_service("rpc", "shop", "grpc"),
            mesh_service("db", "bank", "http"),
            mesh_service("open", "bank", "http"),
        ],
        grpc_parents: &objects(json!([{"group": "", "kind": "Service", "name": "taken"}])),
        grants: &objects(json!([{"metadata": {"namespace": "bank"}, "spec": {
            "from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}],
            "to": [{"group": "", "kind": "Service", "name": "open"}]}}])),
        meshes: &["default"],
        ..others
    };
    let route = read(route).unwrap();
    let outcome = http_route(&route, &Labels::from([("team".to_owned(), "shop".to_owned())]), "kuma-system", &facts);
    for route in &outcome.routes {
        let codec = route.kind.codec;
        let spec = codec.admit(route.spec.clone()).unwrap_or_else(|error| panic!("{error}: {}", route.spec));
        let document = Document { mesh: "default", name: &route.name, labels: &Labels::new(), spec: &spec };
        let violations = (codec.validate)(&document);
        assert!(violations.is_empty(), "{violations}: {}", route.spec);
    }
    Converted { parents: outcome.report.parents(&route, NOW).unwrap_or_default(), routes: outcome.routes }
}

fn route(parents: Value, rules: Value) -> Value {
    json!({"metadata": {"name": "r", "namespace": "shop", "generation": 3},
        "spec": {"parentRefs": parents, "rules": rules}})
}

fn web() -> Value {
    json!({"group": "", "kind": "Service", "name": "web", "port": 80})
}

#[test]
fn a_rule_is_translated_whole() {
    let rules = json!([{
        "matches": [{"path": {"type": "PathPrefix", "value": "/v2/"}, "method": "GET",
            "headers": [{"name": "X-A", "value": "1"}], "queryParams": [{"name": "q", "value": "1"}]}],
        "filters": [
            {"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "X-B", "value": "2"}]}},
            {"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "next", "port": 81}}},
        ],
        "backendRefs": [{"name": "next", "port": 80, "weight": 9}, {"group": "kuma.io", "kind": "MeshService",
            "name": "ms", "port": 90}],
    }]);
    let outcome = outcome(&route(json!([web()]), rules));
    let to = |name: &str, section: &str| {
        json!({"kind": "MeshService", "sectionName": section,
            "labels": {"kuma.io/display-name": name, "k8s.kuma.io/namespace": "shop"}})
    };
    let weighted = |mut reference: Value, weight: u32| {
        reference["weight"] = weight.into();
        reference
    };
    let to_next = |section: &str, port: u16| {
        let mut reference = to("next", section);
        reference["port"] = port.into();
        reference
    };
    let expected = json!({"targetRef": {"kind": "Mesh"}, "to": [{"targetRef": to("web", "http"), "rules": [{
        "matches": [{"path": {"type": "PathPrefix", "value": "/v2"}, "method": "GET",
            "headers": [{"type": "Exact", "name": "x-a", "value": "1"}],
            "queryParams": [{"type": "Exact", "name": "q", "value": "1"}]}],
        "default": {
            "filters": [
                {"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "x-b", "value": "2"}]}},
                {"type": "RequestMirror", "requestMirror": {"backendRef": to_next("81", 81)}},
            ],
            "backendRefs": [weighted(to_next("http", 80), 9), weighted(to("ms", "90"), 1)],
        },
    }]}]});
    assert_eq!(outcome.routes[0].spec, expected);
    assert_eq!(outcome.routes[0].name, "r-shop-web.shop");
}

#[test]
fn a_route_does_not_read_the_machines_of_clients() {
    for (value, expected) in [
        ("%REQ(x-id)%", "%REQ(x-id)%"),
        ("%ENVIRONMENT(TOKEN)%", "%%ENVIRONMENT(TOKEN)%%"),
        ("%REQ(x-id)%%CEL(xds.node)%", "%%REQ(x-id)%%%%CEL(xds.node)%%"),
        ("100% sure", "100%% sure"),
    ] {
        let set = json!({"set": [{"name": "X-A", "value": value}]});
        let rules = json!([{"filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": set}]}]);
        let outcome = outcome(&route(json!([web()]), rules));
        let filter = outcome.routes[0].spec.pointer("/to/0/rules/0/default/filters/0/responseHeaderModifier/set/0");
        assert_eq!(filter, Some(&json!({"name": "x-a", "value": expected})));
    }
}

#[test]
fn a_route_hides_no_operator_in_escapes() {
    let set = json!({"set": [{"name": "a", "value": r#"%DYNAMIC_METADATA(["a\u0029"])%"#}]});
    let rules = json!([{"filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": set}]}]);
    assert_eq!(outcome(&route(json!([web()]), rules)).routes, []);
}

#[test]
fn a_rule_applies_to_all_requests_only_if_it_has_no_matches() {
    let unknown = json!({"queryParams": [{"type": "Odd", "name": "q", "value": "1"}]});
    let outcome = outcome(&route(json!([web()]), json!([{}, {"matches": [unknown]}])));
    let rules = &outcome.routes[0].spec["to"][0]["rules"];
    let all = json!([{"path": {"type": "PathPrefix", "value": "/"}}]);
    assert_eq!((rules.as_array().map(Vec::len), &rules[0]["matches"]), (Some(1), &all));
}

#[test]
fn backends_of_other_namespaces_need_a_grant() {
    let backend = |name: &str| json!({"name": name, "namespace": "bank", "port": 80});
    let outcome = outcome(&route(json!([web()]), json!([{"backendRefs": [backend("db"), backend("open")]}])));
    let backends = &outcome.routes[0].spec["to"][0]["rules"][0]["default"]["backendRefs"];
    assert_eq!(
        backends[0]["labels"]["kuma.io/display-name"], "see-the-status-of-the-route.invalid",
        "its share of requests fails"
    );
    assert_eq!(backends[1]["labels"]["kuma.io/display-name"], "open");
    let resolved = &outcome.parents[0]["conditions"][1];
    assert_eq!((&resolved["status"], &resolved["reason"]), (&json!("False"), &json!("RefNotPermitted")));
    assert_eq!(
        resolved["message"],
        "spec.rules[0].backendRefs[0]: backend reference to Service \"bank/db\" is not permitted by any ReferenceGrant"
    );
}

#[test]
fn parents_are_told_whether_the_route_applies() {
    let parent = |name: &str, port: u16| json!({"group": "", "kind": "Service", "name": name, "port": port});
    let elsewhere = json!({"group": "", "kind": "Service", "name": "db", "namespace": "bank"});
    let parents = json!([web(), parent("web", 5), parent("gone", 80), parent("peers", 80), elsewhere,
        {"kind": "Gateway", "name": "g"}]);
    let mut object = route(parents, json!([{"backendRefs": [web()]}]));
    let others = json!({"controllerName": "other", "parentRef": {"name": "g"}});
    object["status"] = json!({"parents": [others]});
    let first = outcome(&object);
    let told: Vec<_> = first.parents.iter().map(|entry| entry["conditions"][0]["message"].as_str()).collect();
    let expected = [
        None,
        Some(""),
        Some("Service \"shop/web\" has no port matching the parentRef"),
        Some("Service \"shop/gone\" does not exist"),
        Some("Service \"shop/peers\" has no MeshService to attach to"),
        Some("it applies only to the ports [80]: the others have no HTTP appProtocol"),
    ];
    assert_eq!(told, expected);
    let consumer = first.routes.iter().find(|route| route.name.starts_with("r-shop-db.bank-")).unwrap();
    let namespace = json!({"kind": "Dataplane", "labels": {"k8s.kuma.io/namespace": "shop"}});
    assert_eq!(consumer.spec["targetRef"], namespace);
    object["status"] = json!({"parents": first.parents});
    assert!(outcome(&object).parents.is_empty(), "a status that is told again does not change");
}

#[test]
fn routes_of_other_namespaces_do_not_take_names_of_the_owners_routes() {
    let service = json!([{"metadata": {"name": "s", "namespace": "shop-prod"},
        "spec": {"clusterIP": "10.0.0.1", "ports": [{"port": 80}]}}]);
    let services = objects(service);
    let facts = RouteFacts { services: &services, meshes: &["default"], ..RouteFacts::default() };
    let name = |namespace: &str, name: &str| {
        let parent = json!({"group": "", "kind": "Service", "name": "s", "namespace": "shop-prod"});
        let route = json!({"metadata": {"name": name, "namespace": namespace}, "spec": {"parentRefs": [parent]}});
        let route = serde_json::from_value(route).unwrap();
        http_route(&route, &Labels::new(), "kuma-system", &facts).routes[0].name.clone()
    };
    assert_eq!(name("shop-prod", "r"), "r-shop-prod-s.shop-prod");
    assert_ne!(name("prod", "r-shop"), name("shop-prod", "r"));
}

#[test]
fn the_label_of_an_owner_tells_long_namespaces_apart() {
    for len in 50..=63 {
        let author = |end, name| {
            owner_label(GatewayRouteKind::Http, &format!("{end:n>len$}"), name).1.split_once('_').unwrap().0.to_owned()
        };
        assert_eq!(author("a", "one"), author("a", "other"));
        assert_ne!(author("a", "one"), author("b", "one"));
    }
}

#[test]
fn owners_are_found_by_the_label_of_kuma() {
    assert_eq!(owner_label(GatewayRouteKind::Http, "ns", "name").1, "ns_name-c03d84e1");
    assert_eq!(owner_label(GatewayRouteKind::Http, &"n".repeat(63), "name").1.len(), 63);
}

#[test]
fn no_fault_of_a_reference_leads_into_another_namespace() {
    for backend in [
        json!({"kind": "Other", "name": "db", "namespace": "bank"}),
        json!({"group": "other", "name": "db", "namespace": "bank", "port": 80}),
        json!({"name": "db", "namespace": "bank"}),
        json!({"name": "open", "namespace": "bank"}),
    ] {
        let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": backend}});
        let outcome = outcome(&route(json!([web()]), json!([{"backendRefs": [backend], "filters": [mirror]}])));
        assert!(!outcome.routes[0].spec.to_string().contains("bank"), "{backend}");
    }
}

#[test]
fn an_unsafe_or_invalid_route_is_not_accepted() {
    let set = json!({"set": [{"name": "content-length", "value": "0"}]});
    let framing = json!([{"filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": set}]}]);
    let many = (0..1025).map(|n| json!({"matches": [{"path": {"type": "Exact", "value": format!("/{n}")}}]}));
    let invalid = json!([{"matches": [{"path": {"type": "RegularExpression", "value": "(("}}]}]);
    let growing = json!([{"matches": vec![json!({"path": {"type": "RegularExpression", "value": ".*a.{20}"}}); 10]}]);
    for rules in [growing, many.collect()] {
        assert_eq!(outcome(&route(json!([web()]), rules)).routes.len(), 1);
    }
    for rules in [framing, invalid] {
        let outcome = outcome(&route(json!([web()]), rules));
        assert!(outcome.routes.is_empty());
        assert_eq!(outcome.parents[0]["conditions"][0]["reason"], "UnsupportedValue");
    }
}

#[test]
fn a_route_has_one_size_for_all_its_parents() {
    let set = json!({"set": [{"name": "h", "value": "<".repeat(4000)}]});
    let filters = json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": set}]);
    let rule = |n| json!({"matches": [{"path": {"type": "Exact", "value": format!("/{n}")}}], "filters": filters});
    let rules = (0..16).map(rule).collect();
    let parents = ["web", "next"].map(|name| json!({"group": "", "kind": "Service", "name": name}));
    let outcome = outcome(&route(json!(parents), rules));
    assert!(matches!(&outcome.routes[..], [only] if only.name == "r-shop-web.shop"));
    let reasons: Vec<_> = outcome.parents.iter().map(|parent| &parent["conditions"][0]["reason"]).collect();
    assert_eq!(reasons, ["Accepted", "UnsupportedValue"]);
}

#[test]
fn a_route_depends_on_its_parents_backends_and_mirrors() {
    let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "db", "namespace": "bank"}}});
    let rules = json!([{"filters": [mirror], "backendRefs": [{"name": "next"}]}]);
    let route: HttpRouteView = read(&route(json!([web()]), rules)).unwrap();
    assert_eq!(route.references(), [("bank", "db"), ("shop", "next"), ("shop", "web")].into());
}

#[test]
fn a_route_of_a_mesh_that_does_not_exist_is_not_accepted() {
    let outcome = outcome(&json!({"metadata": {"name": "r", "namespace": "shop", "labels": {"kuma.io/mesh": "other"}},
        "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}]}}));
    assert!(outcome.routes.is_empty());
    assert!(outcome.parents[0].to_string().contains(r#"mesh \"other\" does not exist"#), "{}", outcome.parents[0]);
}

#[test]
fn only_tcp_ports_count_against_the_limit_of_a_service() {
    for (protocol, expected) in [("UDP", Some(1)), ("TCP", None)] {
        let ports = (1..=300).map(|port| json!({"port": port, "protocol": if port == 80 { "TCP" } else { protocol }}));
        let service = read(&json!({"metadata": {}, "spec": {"ports": ports.collect::<Vec<_>>()}})).unwrap();
        assert_eq!(read_by_routes(&service).map(|service| service.spec.ports.len()), expected);
    }
}

#[test]
fn a_producer_route_is_in_its_namespace_unless_it_needs_a_grant() {
    let granted = json!({"group": "", "kind": "Service", "name": "open", "namespace": "bank", "port": 80});
    for (parent, backend, expected) in
        [(web(), web(), "shop"), (web(), granted.clone(), "kuma-system"), (granted, web(), "kuma-system")]
    {
        let mut route = route(json!([parent]), json!([{"backendRefs": [backend]}]));
        route["metadata"]["creationTimestamp"] = "1970-01-01T00:00:02Z".into();
        let made = outcome(&route).routes.remove(0);
        assert_eq!((&*made.namespace, &*made.labels[model::labels::ROUTE_CREATION_TIME]), (expected, "2000000000"));
    }
}

fn grpc_outcome(rule: Value) -> Converted {
    let mut route = route(json!([web()]), json!([rule]));
    route["kind"] = "GRPCRoute".into();
    outcome(&route)
}

#[test]
fn grpc_methods_are_matched_by_path() {
    for (method, kind, path) in [
        (json!({"service": "a.Cart", "method": "Add"}), "Exact", "/a.Cart/Add"),
        (json!({"service": "a.Cart"}), "PathPrefix", "/a.Cart"),
        (json!({"method": "Add"}), "RegularExpression", "^/[^/]+/Add$"),
        (json!({"type": "RegularExpression", "method": "^A|B$"}), "RegularExpression", "^/(?:[^/]+)/(?:A|B)$"),
        (Value::Null, "RegularExpression", "/.*"),
    ] {
        let outcome = grpc_outcome(json!({"matches": [{"method": method, "headers": [{"name": "V", "value": "2"}]}]}));
        let headers = json!([{"type": "Exact", "name": "v", "value": "2"}]);
        let expected = json!([{"path": {"type": kind, "value": path}, "headers": headers}]);
        assert_eq!(outcome.routes[0].spec["to"][0]["rules"][0]["matches"], expected);
    }
}

#[test]
fn a_grant_for_http_routes_does_not_cover_grpc_routes() {
    let outcome = grpc_outcome(json!({"backendRefs": [{"name": "open", "namespace": "bank", "port": 80}]}));
    assert_eq!(outcome.parents[0]["conditions"][1]["reason"], "RefNotPermitted");
}

#[test]
fn a_mirror_copies_its_share_of_requests() {
    for (field, share, expected) in
        [("percent", json!(5), json!(5)), ("fraction", json!({"numerator": 1, "denominator": 8}), json!("12.5000"))]
    {
        let mirror = json!({"type": "RequestMirror", "requestMirror": {"backendRef": web(), field: share}});
        let spec = grpc_outcome(json!({"filters": [mirror]})).routes.remove(0).spec;
        assert_eq!(spec.pointer("/to/0/rules/0/default/filters/0/requestMirror/percentage"), Some(&expected));
    }
}
