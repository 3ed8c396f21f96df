//! Changes of Dataplanes and gateways that would detach a protecting policy.

use std::sync::Arc;

use model::{Key, Meta, Resource, Timestamp, registry};
use policy::selection::protection::check_change;

const TOKENS: &str = "rules: [{default: {jwtRules: []}}]";
const AUTHORIZER: &str = "rules: [{default: {protocol: GRPC, localPort: 1}}]";
const DENY: &str = "rules: [{default: {deny: [{method: PUT}]}}]";
const ALLOW: &str = "rules: [{default: {allow: [{method: PUT}]}}]";
const AUTHORIZED: &str = "to: [{targetRef: {kind: Mesh}, hostnames: [a.test], rules: [{matches: [{}],
    default: {externalAuth: {protocol: GRPC, localPort: 1}}}]}]";

fn read(kind: &str, name: &str, labels: &str, spec: &str) -> Arc<Resource> {
    let kind = registry::by_name(kind).expect("a kind");
    let labels = serde_json::from_value(model::yaml::read(labels).expect("YAML")).expect("labels");
    let spec = (kind.codec.decode)(model::yaml::read(spec).expect("YAML")).expect("a spec");
    let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
    Arc::new(Resource { key: Key::new(kind, "m", name), meta, spec, status: None })
}

fn is_refused(versions: [&Resource; 2], kind: &str, target: &str, rest: &str) -> bool {
    let policy = read(kind, "p", "{}", &format!("{{targetRef: {{{target}}}, {rest}}}"));
    let instance = read("Dataplane", "edge-1", "{gateways.kuma.io/name: edge, tier: edge}", "{networking: {}}");
    let others = [policy, instance];
    !check_change(versions, |kind| others.iter().filter(move |it| it.key.kind == kind)).is_empty()
}

#[test]
fn a_port_keeps_its_protection() {
    let dataplane = |app: &str, inbound: &str| {
        let spec = format!("{{networking: {{address: 10.0.0.1, inbound: [{{port: 1}}, {{{inbound}}}]}}}}");
        read("Dataplane", "web", &format!("{{app: {app}}}"), &spec)
    };
    let before = dataplane("web", "name: api, port: 80, protocol: http");
    let whole = "kind: Dataplane, labels: {app: web}";
    let named = "kind: Dataplane, labels: {app: web}, sectionName: api";
    let policies = [
        ("MeshRequestAuthentication", named, TOKENS),
        ("MeshExternalAuthorization", whole, AUTHORIZER),
        ("MeshTrafficPermission", named, DENY),
        ("MeshTrafficPermission", named, ALLOW),
    ];
    for (app, inbound, expected) in [
        ("web", "name: api, port: 81, protocol: grpc", [false, false, false, false]),
        ("web", "name: public, port: 80, protocol: http", [true, false, true, false]),
        ("web", "name: public, port: 81, protocol: http", [true, false, true, false]),
        ("web", "name: api, port: 80, protocol: tcp", [true, true, false, false]),
        ("shop", "name: api, port: 80, protocol: http", [true, true, true, false]),
    ] {
        let after = dataplane(app, inbound);
        let refused = policies.map(|(kind, target, rest)| is_refused([&before, &after], kind, target, rest));
        assert_eq!(refused, expected, "{app} {inbound}");
    }
}

#[test]
fn a_listener_keeps_its_protection() {
    let gateway = |listener: &str| {
        let spec = format!("{{conf: {{listeners: [{{port: 1, protocol: HTTP}}, {{{listener}}}]}}}}");
        read("MeshGateway", "edge", "{}", &spec)
    };
    let before = gateway("name: api, port: 80, protocol: HTTP");
    let whole = "kind: MeshGateway, labels: {kuma.io/display-name: edge}";
    let named = format!("{whole}, sectionName: api");
    let policies = [
        ("MeshRequestAuthentication", &*named, TOKENS),
        ("MeshRequestAuthentication", "kind: Dataplane, labels: {tier: edge}, sectionName: api", TOKENS),
        ("MeshExternalAuthorization", whole, AUTHORIZER),
        ("MeshHTTPRoute", &named, AUTHORIZED),
        ("MeshRequestAuthentication", "kind: Mesh", TOKENS),
    ];
    for (listener, expected) in [
        ("name: api, port: 81, protocol: HTTP", [false, false, false, false, false]),
        ("name: api, port: 80, protocol: HTTP, hostname: a.test", [false, false, false, false, false]),
        ("name: public, port: 80, protocol: HTTP", [true, true, false, true, false]),
        ("name: public, port: 81, protocol: HTTP", [true, true, false, true, false]),
        (
            "name: api, port: 80, protocol: HTTP}, {name: a, port: 80, protocol: HTTP, hostname: a.test",
            [true, true, false, true, false],
        ),
        (
            "name: api, port: 80, protocol: HTTP}, {name: a, port: 81, protocol: HTTP",
            [false, false, false, false, false],
        ),
        ("name: api, port: 80, protocol: TCP", [true, true, true, true, false]),
    ] {
        let after = gateway(listener);
        let refused = policies.map(|(kind, target, rest)| is_refused([&before, &after], kind, target, rest));
        assert_eq!(refused, expected, "{listener}");
    }
}
