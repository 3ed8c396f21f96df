//! Each field of a route is applied, or a condition says why not.

use serde_json::{Value, json};

use super::{Converted, outcome, route, web};

/// The conditions of the first parent that have a message.
fn conditions(converted: &Converted) -> String {
    let all = converted.parents[0]["conditions"].as_array().unwrap().iter();
    let line = |it: &Value| ["type", "status", "reason", "message"].map(|field| it[field].as_str().unwrap()).join(" ");
    all.filter(|condition| condition["message"] != "").map(line).collect::<Vec<_>>().join("\n")
}

fn conf(converted: &Converted, rule: usize) -> &Value {
    &converted.routes[0].spec["to"][0]["rules"][rule]["default"]
}

fn fails(conf: &Value) -> bool {
    conf["backendRefs"][0]["labels"]["kuma.io/display-name"] == "see-the-status-of-the-route.invalid"
}

fn service(name: &str, port: u16) -> Value {
    json!({"group": "", "kind": "Service", "name": name, "port": port})
}

fn filtered(filter: &Value) -> Value {
    json!({"name": "web", "port": 80, "filters": [filter]})
}

fn set_header(name: &str) -> Value {
    json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": name, "value": "1"}]}})
}

#[test]
fn a_rule_that_cannot_be_applied_fails_its_requests_and_no_others() {
    let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"hostname": "a"}});
    for (field, value, named) in [
        ("sessionPersistence", json!({}), ": is not supported, use a MeshLoadBalancingStrategy"),
        ("future", json!(1), ": is not supported"),
        ("timeouts", json!({"future": "1s"}), ".future"),
        ("retry", json!({"codes": [200]}), ".codes[0]"),
        ("matches", json!([{}, {"future": 1}]), "[1].future"),
        ("matches", json!([{}, {"path": {"type": "RegularExpression", "value": "("}}]), "[1].path.value"),
        ("filters", json!([{"type": "ExtensionRef"}]), "[0].type"),
        ("filters", json!([{"type": "URLRewrite", "urlRewrite": {"future": 1}}]), "[0].urlRewrite.future"),
        ("filters", json!([{"type": "CORS", "cors": {"allowHeaders": ["a\r\nb"]}}]), "[0].cors.allowHeaders[0]"),
        ("backendRefs", json!([{"name": "web", "port": 80, "future": 1}]), "[0].future"),
        ("backendRefs", json!([web(), filtered(&rewrite)]), "[1].filters"),
        ("backendRefs", json!([web(), filtered(&set_header("upgrade"))]), "[1].filters[0].requestHeaderModifier"),
    ] {
        let mut rules = json!([{"backendRefs": [web()]}, {"backendRefs": [web()]}]);
        rules[1][field] = value;
        let converted = outcome(&route(json!([web()]), rules));
        let told = conditions(&converted);
        assert!(told.contains("PartiallyInvalid True UnsupportedValue Dropped Rule"), "{field}: {told}");
        assert!(told.contains(&format!("spec.rules[1].{field}{named}")), "{told}");
        assert!(!fails(conf(&converted, 0)) && fails(conf(&converted, 1)), "{told}");
    }
}

#[test]
fn requests_do_not_bypass_the_filter_of_a_route_that_is_not_accepted() {
    for kind in ["ExtensionRef", "ExternalAuth", "Future"] {
        let converted = outcome(&route(json!([web()]), json!([{"backendRefs": [filtered(&json!({"type": kind}))]}])));
        assert!(conditions(&converted).starts_with("Accepted False UnsupportedValue") && fails(conf(&converted, 0)));
    }
}

#[test]
fn parents_and_backends_that_proxies_cannot_use_are_reported() {
    let of_bank = json!({"group": "", "kind": "Service", "name": "db", "namespace": "bank", "port": 80});
    for (parent, backends, expected) in [
        (service("web", 81), json!([web()]), "Accepted False NoMatchingParent the port"),
        (service("outside", 80), json!([web()]), "Accepted False NoMatchingParent \"shop/outside\" has no MeshService"),
        (service("taken", 80), json!([web()]), "Accepted False Conflicted"),
        (web(), json!([service("web", 81)]), "ResolvedRefs False UnsupportedProtocol"),
        (web(), json!([service("peers", 80)]), "ResolvedRefs False BackendNotFound"),
        (web(), json!([]), "Accepted True Accepted spec.rules[0]: has no backend"),
        (web(), json!([{"name": "web", "port": 80, "weight": 0}]), "Accepted True Accepted spec.rules[0]: has no"),
        (service("rpc", 80), json!([service("web", 81)]), ""),
        (of_bank.clone(), json!([of_bank]), ""),
    ] {
        let told = conditions(&outcome(&route(json!([parent]), json!([{"backendRefs": backends}]))));
        assert!(told.starts_with(expected) && told.is_empty() == expected.is_empty(), "{expected}: {told}");
    }
}

#[test]
fn a_route_needs_a_grant_only_for_the_parents_of_its_own_namespace() {
    let of_bank = json!({"group": "", "kind": "Service", "name": "db", "namespace": "bank", "port": 80});
    for made in outcome(&route(json!([of_bank, web()]), json!([{"backendRefs": [of_bank]}]))).routes {
        assert_eq!(fails(&made.spec["to"][0]["rules"][0]["default"]), made.spec["targetRef"]["kind"] == "Mesh");
    }
}

#[test]
fn fields_of_the_spec_without_an_effect_are_reported() {
    for (field, expected) in [("hostnames", "Accepted True"), ("future", "Accepted False")] {
        let mut route = route(json!([web()]), json!([{"backendRefs": [web()]}]));
        route["spec"][field] = json!(["a"]);
        let told = conditions(&outcome(&route));
        assert!(told.starts_with(expected) && told.contains(&format!("spec.{field}")), "{told}");
    }
}

#[test]
fn the_filters_of_an_only_backend_are_those_of_its_rule() {
    let filter = set_header("a");
    let rules = json!([{"backendRefs": [filtered(&filter)]}, {"backendRefs": [web(), filtered(&filter)]}]);
    let converted = outcome(&route(json!([web()]), rules));
    assert_eq!(conf(&converted, 0)["filters"], json!([filter]));
    assert_eq!(conf(&converted, 1)["backendRefs"][1]["requestHeaderModifier"], filter["requestHeaderModifier"]);
}

#[test]
fn a_redirect_has_the_port_of_its_scheme_or_of_the_parent() {
    for (parent, redirect, expected) in [
        (80, json!({"hostname": "a"}), None),
        (81, json!({"hostname": "a"}), Some(81)),
        (81, json!({"scheme": "https"}), None),
        (81, json!({"scheme": "http"}), Some(80)),
        (80, json!({"scheme": "https", "port": 8443}), Some(8443)),
    ] {
        let rules = json!([{"filters": [{"type": "RequestRedirect", "requestRedirect": redirect}]}]);
        let converted = outcome(&route(json!([service("web", parent)]), rules));
        assert_eq!(conf(&converted, 0)["filters"][0]["requestRedirect"]["port"].as_u64(), expected, "{redirect}");
    }
}
