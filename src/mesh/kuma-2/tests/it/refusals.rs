//! What is refused, and what remains of the mesh then.

use crate::fixtures::{MESH, convert, dataplanes, yaml};

const ALLOW_ALL: &str = "type: TrafficPermission, name: all, sources: ALL, destinations: ALL";

/// Converts resources, separated by `;`, in a mesh that allows all calls. One refusal must contain `reason`.
fn is_withheld(resources: &str, reason: &str) -> bool {
    let text = format!("{resources}; {ALLOW_ALL}; type: Mesh, name: other")
        .replace("ALL", "[{match: {kuma.io/service: '*'}}]")
        .replace("CART", "[{match: {kuma.io/service: cart}}]");
    let mesh = if resources.starts_with("type: Mesh,") { Vec::new() } else { yaml(MESH) };
    let documents = text.split(';').flat_map(|fields| yaml(&format!("{{{fields}}}")));
    let conversion = convert(&documents.chain(mesh).chain(dataplanes()).collect::<Vec<_>>());
    let refusals = &conversion.refusals;
    assert!(refusals.iter().any(|refusal| refusal.to_string().contains(reason)), "{resources}: {refusals:?}");
    let is_withheld = conversion.withheld.contains_key("default");
    assert_eq!(conversion.documents == yaml("{type: Mesh, name: other}"), is_withheld);
    is_withheld
}

#[test]
fn a_refused_restriction_withholds_its_mesh() {
    for (resources, reason) in [
        ("type: Mesh, name: default, mtls: {enabledBackend: a, backends: [{name: a, type: vault}]}", "backends.type"),
        ("type: Mesh, name: default, mtls: {enabledBackend: a}", "mtls.enabledBackend"),
        ("type: Mesh, name: default, mtsl: {}", "mtsl"),
        ("type: Mesh, name: default, constraints: {dataplaneProxy: {requirements: [{tags: {a: b}}]}}", "constraints"),
        ("type: MeshOPA, name: a", "unknown kind"),
        ("type: TrafficPermission, name: a, sources: CART, destination: CART", "destination"),
        ("type: TrafficPermission, name: all, sources: CART, destinations: ALL", "several versions"),
        ("type: MeshPassthrough, name: a, spec: {default: {appendMatch: []}}", "passthroughMode"),
        (
            "type: MeshTrafficPermission, name: a,
          spec: {from: [{targetRef: {kind: MeshSubset, tags: {version: v1}}, default: {action: Deny}}]}",
            "spec.from[0]",
        ),
        (
            "type: MeshTrafficPermission, name: a,
          spec: {rules: [{default: {allow: [{spiffeID: {type: Exact, value: 'spiffe://default/a'}}]}}]}",
            "had no effect",
        ),
        (
            "type: ProxyTemplate, name: a, selectors: CART, conf: {imports: [default-proxy],
          modifications: [{httpFilter: {operation: addFirst, match: {listenerName: 'inbound:192.0.2.1:8000'}}}]}",
            "listenerName",
        ),
        (
            "type: MeshTLS, name: a,
          spec: {targetRef: {kind: MeshSubset, tags: {team: a}}, rules: [{default: {mode: Permissive}}]};
          type: MeshTLS, name: b,
          spec: {targetRef: {kind: MeshService, name: cart}, rules: [{default: {mode: Strict}}]}",
            "precedence over MeshTLS default/a",
        ),
    ] {
        assert!(is_withheld(resources, reason), "{resources}");
    }
}

#[test]
fn other_refusals_leave_the_rest_of_the_mesh() {
    for (resources, reason) in [
        ("type: MeshGateway, name: a, selectors: ALL, conf: {listeners: [{crossMesh: true}]}", "open to all"),
        (
            "type: TrafficPermission, name: a, sources: CART, destinations: [{match: {kuma.io/zone: east}}]",
            "does not show",
        ),
        ("type: VirtualOutbound, name: a", "HostnameGenerator"),
        ("type: Timeout, name: a, sources: ALL, destinations: ALL, conf: {http: {timeout: 1s}}", "conf.http.timeout"),
        ("type: TrafficPermission, name: a, sources: [{match: {version: v1}}], destinations: CART", "sources[0]"),
        ("type: Dataplane, name: a, networking: {inbound: [{tags: {kuma.io/service: a_b}}]}", "DNS label"),
        (
            "type: Dataplane, name: a,
          networking: {inbound: [{tags: {kuma.io/service: a}}, {tags: {kuma.io/service: b}}]}",
            "inbound[1].tags",
        ),
        (
            "type: TrafficRoute, name: a, sources: ALL, destinations: CART,
          conf: {http: [{match: {path: {prefix: /a}}}, {match: {path: {prefix: /a/b}}}]}",
            "conf.http[1]",
        ),
        (
            "type: ExternalService, name: a, tags: {kuma.io/service: a, team: b}, networking: {address: 'a.example:1'};
          type: TrafficPermission, name: b, sources: CART, destinations: [{match: {kuma.io/service: '*', team: b}}]",
            "decides who may call it",
        ),
    ] {
        assert!(!is_withheld(resources, reason), "{resources}");
    }
}
