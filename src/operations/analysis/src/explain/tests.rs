//! Tables of small meshes and their explanations.

mod addresses;
mod denials;
mod matching;

use std::sync::Arc;

use model::{Key, Meta, Resource, Scope, Timestamp, registry};
use serde_json::{Value, json};
use xds::{MeshView, ViewSettings};

use super::{ExplainError, MeshFacts, SampleRequest, arrival, dataplane, find_dataplane, request};
use crate::json::{list, text};

pub(crate) const DOMAIN: &str = "spiffe://m.east.mesh.local";

pub(crate) fn resource(document: &Value) -> Arc<Resource> {
    let kind = registry::by_name(text(&document["type"])).unwrap();
    let labels = serde_json::from_value(document["labels"].clone()).unwrap_or_default();
    Arc::new(Resource {
        key: Key::new(kind, if kind.scope == Scope::Mesh { "m" } else { "" }, text(&document["name"])),
        meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) },
        spec: kind.codec.admit(document["spec"].clone()).unwrap_or_else(|error| panic!("{document}: {error}")),
        status: document.get("status").map(|status| (kind.codec.restore_status)(&status.to_string()).unwrap()),
    })
}

pub(crate) fn named(kind: &str, name: &str, spec: Value) -> Value {
    json!({"type": kind, "name": name, "spec": spec})
}

/// The document with the field at this dotted path.
pub(crate) fn with(mut document: Value, path: &str, value: Value) -> Value {
    *path.split('.').fold(&mut document, |parent, field| &mut parent[field]) = value;
    document
}

pub(crate) fn proxy(workload: &str, number: u8) -> Value {
    let networking = json!({"address": format!("10.0.0.{number}"), "inbound": [{"port": 8080, "protocol": "http"}],
        "transparentProxying": {"redirectPortInbound": 15006, "redirectPortOutbound": 15001}});
    let document = named("Dataplane", &format!("{workload}-{number}"), json!({"networking": networking}));
    with(document, "labels", json!({"kuma.io/workload": workload, "kuma.io/zone": "east"}))
}

pub(crate) fn zone_proxy(kind: &str) -> Value {
    let listener = json!({"type": kind, "address": "10.0.0.9", "port": 10001, "state": "Ready"});
    with(proxy("edge", 9), "spec.networking", json!({"address": "10.0.0.9", "listeners": [listener]}))
}

pub(crate) fn service(name: &str, number: u8, protocol: &str) -> Value {
    json!({"type": "MeshService", "name": name, "labels": {"kuma.io/zone": "east"},
        "spec": {"selector": {"dataplaneLabels": {"matchLabels": {"kuma.io/workload": name}}},
            "ports": [{"port": 80, "targetPort": 8080, "appProtocol": protocol}],
            "identities": [{"type": "SpiffeID", "value": format!("{DOMAIN}/workload/{name}")}]},
        "status": {"vips": [{"ip": format!("241.0.0.{number}")}], "addresses": [{"hostname": format!("{name}.mesh")}]}})
}

pub(crate) fn identity(labels: Value) -> Value {
    let spec =
        json!({"selector": {"dataplane": {"matchLabels": labels}}, "provider": {"type": "Bundled", "bundled": {}}});
    let ready = json!([{"type": "Ready", "status": "True", "reason": "Ready", "message": ""}]);
    with(named("MeshIdentity", "identity", spec), "status.conditions", ready)
}

pub(crate) fn trust(domain: &str) -> Value {
    let bundle = json!({"type": "Pem", "pem": {"value": include_str!("../../../../mesh/xds/examples/ca.pem")}});
    named("MeshTrust", "trust", json!({"trustDomain": domain, "caBundles": [bundle]}))
}

pub(crate) fn inbound(kind: &str, name: &str, conf: Value) -> Value {
    named(kind, name, json!({"rules": [{"default": conf}]}))
}

pub(crate) fn permission(name: &str, list: &str, path: &str) -> Value {
    inbound(
        "MeshTrafficPermission",
        name,
        json!({list: [{"spiffeID": {"type": "Prefix", "value": format!("{DOMAIN}{path}")}}]}),
    )
}

pub(crate) fn select(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "labels": {"kuma.io/display-name": name}})
}

fn timeout(name: &str, to: Value, request: &str) -> Value {
    named("MeshTimeout", name, json!({"to": [{"targetRef": to, "default": {"http": {"requestTimeout": request}}}]}))
}

pub(crate) fn route(prefix: &str, default: Value) -> Value {
    let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "default": default});
    named("MeshHTTPRoute", "r", json!({"to": [{"targetRef": select("MeshService", "api"), "rules": [rule]}]}))
}

pub(crate) fn split(weights: &[(&str, u32)]) -> Value {
    let backend = |(name, weight): &(&str, u32)| {
        with(with(select("MeshService", name), "port", json!(80)), "weight", json!(weight))
    };
    route("/", json!({"backendRefs": weights.iter().map(backend).collect::<Vec<_>>()}))
}

/// Asks about a mesh with default policies in which `web-1` may call `api`. The documents add and replace resources.
pub(crate) fn ask<T>(documents: &[Value], question: impl FnOnce(MeshFacts<'_>) -> T) -> T {
    let defaults = model::defaults::mesh_policies("m", &[]).into_iter();
    let defaults =
        defaults.map(|(kind, name, spec)| named(kind.name, &name, serde_json::from_str(spec.json()).unwrap()));
    let security = [identity(json!({})), trust("m.east.mesh.local"), permission("all", "allow", "")];
    let base = [named("Mesh", "m", json!({})), proxy("web", 1), proxy("api", 2), service("api", 2, "http")];
    let all = defaults.chain(security).chain(base).chain(documents.to_vec()).map(|it| resource(&it));
    let all: std::collections::BTreeMap<_, _> = all.map(|it| (it.key.clone(), it)).collect();
    let kubernetes = all.values().any(|it| it.label(model::labels::SERVICE_ACCOUNT).is_some());
    let view = MeshView::build(
        "m",
        all.values(),
        &Arc::new(ViewSettings { zone: "east".into(), kubernetes, ..Default::default() }),
    );
    question(MeshFacts { view: &view, metadata: &|_| Default::default(), caveats: &|_| Vec::new() })
}

fn explain(documents: &[Value], to: &str) -> Result<Value, ExplainError> {
    let sample = SampleRequest::new("GET", "/a", [])?;
    let side = ask(documents, |facts| request(facts, "web-1", to, &sample, Timestamp::UNIX_EPOCH))?;
    Ok(json!(side.complete(std::iter::repeat(Err("offline".to_owned())))))
}

fn check(to: &str, cases: Vec<(Vec<Value>, &str, &str)>) {
    for (documents, verdict, part) in cases {
        let answer = explain(&documents, to).unwrap();
        assert!(answer["verdict"] == verdict && answer.to_string().contains(part), "{verdict}, {part}: {answer}");
    }
}

#[test]
fn the_server_decides_by_tls_mode_trust_and_permissions() {
    let only = |workload| identity(json!({"kuma.io/workload": workload}));
    let permissive = inbound("MeshTLS", "open", json!({"mode": "Permissive"}));
    let deny = permission("no", "deny", "/workload/web");
    let abort = json!({"http": [{"abort": {"httpStatus": 500, "percentage": 100}}]});
    let cases = vec![
        (vec![], "Allowed", "MeshTrafficPermission all (spec.rules[0].default.allow[0])"),
        (vec![], "Allowed", r#""caveats":[]"#),
        (vec![permission("all", "allowWithShadowDeny", "")], "Allowed", "allowWithShadowDeny[0]"),
        (vec![permission("all", "allow", "/other")], "Denied", "NoPermission"),
        (vec![permission("all", "allow", "/workload/wbe")], "Denied", r#"(did you mean \"/workload/web\"?)"#),
        (vec![permission("all", "allow", "/workload/api")], "Denied", r#""caveats":[]"#),
        (vec![deny.clone()], "Denied", "denied by MeshTrafficPermission no"),
        (vec![deny.clone(), permissive.clone()], "Denied", "deny[0]"),
        (vec![deny.clone(), permissive, only("api")], "Allowed", "in plaintext by MeshTLS open"),
        (vec![only("api")], "Denied", "MtlsRequired"),
        (vec![deny.clone(), only("nobody")], "Allowed", "NotEnforced"),
        (vec![only("web")], "Failed", "no MeshIdentity gives"),
        (vec![trust("other")], "Failed", "no MeshTrust for m.east.mesh.local"),
        (vec![with(service("api", 2, "http"), "spec.identities", json!([]))], "Failed", "does not list the identity"),
        (vec![proxy("api", 3), with(deny, "spec.targetRef", select("Dataplane", "api-3"))], "Mixed", "api-3"),
        ((3..14).map(|number| proxy("api", number)).collect(), "Allowed", r#""total":12"#),
        (vec![inbound("MeshFaultInjection", "f", abort)], "Allowed", "delays or aborts"),
    ];
    check("api", cases);
}

#[test]
fn the_caller_decides_by_scope_routes_and_endpoints() {
    let scope = |mode| named("MeshScope", "s", json!({"default": {"mode": mode}}));
    let web = |value| with(proxy("web", 1), "spec.networking.transparentProxying", value);
    let listing = with(proxy("web", 1), "spec.networking.transparentProxying.reachableBackends", json!({"refs": []}));
    let redirect = json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]});
    let cases = vec![
        (vec![scope("Matched")], "OutOfScope", "MeshScope s with mode Matched"),
        (vec![scope("Permitted")], "Allowed", "in scope at 241.0.0.2:80, by MeshScope s"),
        (vec![scope("Permitted"), permission("no", "deny", "")], "OutOfScope", "in a MeshTrafficPermission"),
        (vec![listing], "OutOfScope", "reachableBackends"),
        (vec![web(Value::Null)], "OutOfScope", "not transparent"),
        (vec![route("/a", json!({}))], "Allowed", "MeshHTTPRoute r (spec.to[0].rules[0])"),
        (vec![route("/b", json!({}))], "Failed", "answers 404"),
        (vec![route("/", redirect)], "Redirected", "answers 302"),
        (vec![split(&[("api", 3), ("web", 1)]), service("web", 1, "http")], "Allowed", r#""percent":25.0"#),
        (vec![split(&[("api", 9), ("typo", 1)])], "Mixed", r#""percent":90.0"#),
        (vec![split(&[("db", 1)]), service("db", 4, "http")], "Failed", "no ready instance"),
        (vec![service("api", 2, "tcp")], "Allowed", "tcp.maxConnectAttempt"),
    ];
    check("api", cases);
}

#[test]
fn external_services_are_permitted_by_the_zone_egress() {
    let spec = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [{"address": "bank.example", "port": 443}]});
    let bank = with(named("MeshExternalService", "bank", spec), "status.vip.ip", json!("242.0.0.1"));
    let sni = model::sni::server_name(&model::Kri::from_resource(&resource(&bank)).with_section("80")).unwrap();
    let deny = inbound("MeshTrafficPermission", "no", json!({"deny": [{"sni": {"type": "Exact", "value": sni}}]}));
    let cases = vec![
        (vec![bank.clone()], "Failed", "needs a zone egress"),
        (vec![bank.clone(), zone_proxy("ZoneEgress")], "Allowed", "connects to bank.example:443"),
        (vec![bank, zone_proxy("ZoneEgress"), deny], "Denied", "MeshTrafficPermission no"),
    ];
    check("bank", cases);
}

#[test]
fn an_answer_is_partial_without_the_zone_of_the_server() {
    let in_west = |document| with(document, "labels", json!({"kuma.io/zone": "west", "kuma.io/origin": "global"}));
    let address = in_west(named("MeshZoneAddress", "w", json!({"address": "10.1.0.1", "port": 10001})));
    let remote = vec![in_west(service("api", 2, "http")), address];
    check(
        "api@west",
        vec![(remote[..1].to_vec(), "Failed", "no zone ingress"), (remote.clone(), "Unknown", r#""partial":true"#)],
    );

    let sample = SampleRequest::new("GET", "/", []).unwrap();
    let side = ask(&remote, |facts| request(facts, "web-1", "api", &sample, Timestamp::UNIX_EPOCH)).unwrap();
    let own = with(service("api", 2, "http"), "labels", json!({"kuma.io/zone": "west"}));
    for (more, verdict) in
        [(trust("m.east.mesh.local"), "Allowed"), (trust("other"), "Failed"), (permission("no", "deny", ""), "Denied")]
    {
        let there = ask(&[own.clone(), zone_proxy("ZoneIngress"), more], |facts| {
            arrival(facts, &side.questions.first().unwrap().1)
        });
        let answer = json!(side.clone().complete([Ok::<_, std::convert::Infallible>(there)]));
        assert!(answer["verdict"] == verdict && answer["partial"] == false, "{answer}");
    }
}

#[test]
fn a_value_names_its_source_and_why_others_lost() {
    let mesh = || json!({"kind": "Mesh"});
    let api = || select("MeshService", "api");
    let first = || timeout("a", mesh(), "1s");
    let second = || timeout("b", mesh(), "2s");
    let labelled = |key: &str, value: &str| with(second(), "labels", json!({key: value}));
    let patch = json!({"virtualHost": {"operation": "Patch", "match": {"origin": "outbound"},
        "jsonPatches": [{"op": "replace", "path": "/routes/1/route/timeout", "value": "9s"}]}});
    for (documents, value, source, reason) in [
        (vec![], "0s", "mesh-timeout-to-all-m", ""),
        (vec![inbound("MeshTimeout", "mesh-timeout-to-all-m", json!({"idleTimeout": "1s"}))], "15s", "BuiltIn", ""),
        (vec![timeout("z", mesh(), "90s")], "1m30s", "z", "unedited default"),
        (vec![first(), second()], "1s", "a", "alphabet"),
        (vec![first(), timeout("b", api(), "2s")], "2s", "b", "more specific"),
        (
            vec![timeout("a", api(), "1s"), timeout("b", with(api(), "sectionName", json!("80")), "2s")],
            "2s",
            "b",
            "one port",
        ),
        (
            vec![timeout("a", api(), "1s"), with(second(), "spec.targetRef.kind", json!("Dataplane"))],
            "2s",
            "b",
            "Dataplanes",
        ),
        (vec![first(), labelled("kuma.io/origin", "zone")], "2s", "b", "of the zone"),
        (vec![labelled("kuma.io/effect", "shadow")], "0s", "mesh-timeout-to-all-m", ""),
        (
            vec![first(), route("/", json!({})), timeout("b", select("MeshHTTPRoute", "r"), "2s")],
            "2s",
            "b",
            "more specific",
        ),
        (vec![route("/", json!({"timeouts": {"request": "4s"}}))], "4s", "r", "rule of the route"),
        (
            vec![named("MeshProxyPatch", "p", json!({"default": {"appendModifications": [patch]}}))],
            "9s",
            "Patch",
            "MeshProxyPatch",
        ),
    ] {
        let of_request = explain(&documents, "api").unwrap();
        let of_proxy = json!(ask(&documents, |facts| dataplane(facts, "web-1", Some("api"))).unwrap());
        for owners in [&of_request["routes"], &of_proxy["sections"]] {
            let mut all = list(owners).iter().flat_map(|it| list(&it["values"]));
            let found = all.rfind(|it| it["field"] == "http.requestTimeout").unwrap();
            let set_by = found["policy"].get("name").unwrap_or(&found["source"]);
            let has_reason = text(&found["overridden"][0]["reason"]).contains(reason);
            assert!(found["value"] == value && set_by == source && has_reason, "{value} of {source}: {found}");
        }
    }
}

#[test]
fn a_request_lists_circuit_breakers_and_health_checks_with_their_policies() {
    let to_api = |kind, name, conf| {
        named(kind, name, json!({"to": [{"targetRef": select("MeshService", "api"), "default": conf}]}))
    };
    let limit = |requests| json!({"connectionLimits": {"maxRequests": requests}});
    let documents = [
        to_api(
            "MeshCircuitBreaker",
            "caller",
            with(limit(2), "outlierDetection.detectors.totalFailures.consecutive", json!(4)),
        ),
        to_api("MeshHealthCheck", "health", json!({"http": {"path": "/up"}})),
        inbound("MeshCircuitBreaker", "server", limit(3)),
    ];
    let backend = &explain(&documents, "api").unwrap()["routes"][0]["backends"][0];
    for (owner, field, value, policy) in [
        (backend, "connectionLimits.maxRequests", json!(2), "caller"),
        (backend, "outlierDetection.detectors.totalFailures.consecutive", json!(4), "caller"),
        (backend, "http.path", json!("/up"), "health"),
        (&backend["endpoints"][0], "connectionLimits.maxRequests", json!(3), "server"),
    ] {
        let found = list(&owner["values"]).iter().find(|it| it["field"] == field).unwrap();
        assert!(found["value"] == value && found["policy"]["name"] == policy, "{found}");
    }
}

#[test]
fn a_proxy_lists_defaults_all_permissions_and_policies_without_effect() {
    let shadow = with(permission("new", "deny", ""), "labels", json!({"kuma.io/effect": "shadow"}));
    for (document, parts) in [
        (permission("more", "allow", "/web"), ["kri_mtp_m___all_", "kri_mtp_m___more_"]),
        (shadow, ["kuma.io/effect: shadow", r#""value":"Strict""#]),
        (identity(json!({"no": "body"})), ["no MeshIdentity gives", r#""spiffeId":null"#]),
        (named("MeshScope", "s", json!({"default": {"mode": "Permitted"}})), ["replaces this default", "Permitted"]),
        (timeout("t", select("MeshService", "api"), "2s"), ["To all services", r#""title":"To api""#]),
    ] {
        let answer = json!(ask(&[document], |facts| dataplane(facts, "web-1", None)).unwrap()).to_string();
        assert!(parts.iter().all(|part| answer.contains(part)), "{parts:?}: {answer}");
    }
}

#[test]
fn names_are_resolved_or_the_nearest_is_suggested() {
    let db = [with(service("db", 4, "tcp"), "spec.ports", json!([{"port": 1}, {"port": 2, "name": "admin"}]))];
    for (to, expected) in [
        ("api.mesh:80", "api:80"),
        ("kri_msvc_m_east__api_80", "api:80"),
        ("db:admin", "db:2"),
        ("aip", r#"(did you mean "api"?)"#),
        ("api:81", "its ports are [80]"),
        ("db", "use one of db:1, db:2"),
    ] {
        let found = explain(&db, to).map_or_else(|error| error.to_string(), |it| text(&it["to"]["name"]).to_owned());
        assert!(found.ends_with(expected), "{to}: {found}");
    }
    let in_west = with(proxy("web", 3), "labels", json!({"kuma.io/workload": "web", "kuma.io/zone": "west"}));
    let all = [proxy("web", 1), proxy("web", 2), in_west].map(|it| resource(&it));
    for (name, expected) in
        [("web-1", "web-1"), ("web@east", "web-2"), ("web", "web@east, web@west"), ("wbe", r#""web"?)"#)]
    {
        let found = find_dataplane(&all.each_ref(), name, |it| &*it.key.name == "web-2");
        let found = found.map_or_else(|error| error.to_string(), |it| it.key.name.to_string());
        assert!(found.ends_with(expected), "{name}: {found}");
    }
}

#[test]
fn a_name_without_a_namespace_means_that_of_the_caller() {
    let in_namespace = |mut document: Value, namespace: &str| {
        document["labels"]["k8s.kuma.io/namespace"] = json!(namespace);
        document["labels"]["kuma.io/display-name"] = document["name"].clone();
        document
    };
    let db = |number, namespace: &str| {
        with(in_namespace(service("db", number, "tcp"), namespace), "name", json!(format!("db.{namespace}")))
    };
    for (caller, to, expected) in
        [("b", "db", "db.b:80"), ("b", "db.a.svc.cluster.local", "db.a:80"), ("c", "db", "db.a@east, db.b@east")]
    {
        let found = explain(&[db(4, "a"), db(5, "b"), in_namespace(proxy("web", 1), caller)], to);
        let found = found.map_or_else(|error| error.to_string(), |it| text(&it["to"]["name"]).to_owned());
        assert!(found.ends_with(expected), "{to}: {found}");
    }
}

#[test]
fn what_cannot_be_evaluated_is_not_guessed() {
    for (method, path, header) in
        [("", "/", "a: b"), ("GET", "a", "a: b"), ("GET", "/a/../b", "a: b"), ("GET", "/", "a")]
    {
        assert!(SampleRequest::new(method, path, [header]).is_err(), "{method} {path} {header}");
    }
    assert!(SampleRequest::new("GET", "/", ["a: 1", "A=2"]).is_err());
    let sample = SampleRequest::new("GET", "/a", []).unwrap();
    for (matched, expected) in
        [(json!({"prefix": "/", "grpc": {}}), None), (json!({"prefix": "/b", "grpc": {}}), Some(0))]
    {
        let filter = matching::build_manager(json!([{"match": matched}]));
        assert_eq!(sample.select(&filter, &Default::default()).map(|routes| routes.len()), expected);
    }
}
