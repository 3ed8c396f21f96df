//! What is refused, and what remains of the mesh then.

use convert_kuma_2::{Conversion, WithheldPart};

use crate::fixtures::{ALLOW_ALL, build_input, convert, yaml};

/// Converts resources in a mesh that allows all calls. One refusal must contain `reason`.
fn convert_refused(resources: &str, reason: &str) -> Conversion {
    let conversion = convert(&build_input(&format!("{resources}; {ALLOW_ALL}; type: Mesh, name: other")));
    let refusals = &conversion.refusals;
    assert!(refusals.iter().any(|refusal| refusal.to_string().contains(reason)), "{resources}: {refusals:?}");
    conversion
}

fn list_names<'a>(conversion: &'a Conversion, kind: &str) -> Vec<&'a str> {
    conversion.documents.iter().filter(|it| it["type"] == kind).filter_map(|it| it["name"].as_str()).collect()
}

#[test]
fn a_refused_restriction_withholds_its_mesh() {
    for (resources, reason) in [
        ("type: Mesh, name: default, mtls: {enabledBackend: a, backends: [{name: a, type: vault}]}", "backends.type"),
        ("type: Mesh, name: default, mtls: {enabledBackend: a}", "mtls.enabledBackend"),
        ("type: Mesh, name: default, mtsl: {}", "mtsl"),
        ("type: Mesh, name: default, constraints: {dataplaneProxy: {requirements: [{tags: {a: b}}]}}", "constraints"),
        ("type: MeshFirewall, name: a", "unknown kind"),
        ("type: Mesh, name: default; type: MeshOPA, name: a", "OPA"),
        ("type: MeshPassthrough, name: a, spec: {default: {appendMatch: []}}", "passthroughMode"),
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
        let conversion = convert_refused(resources, reason);
        assert!(conversion.withheld.contains_key(&WithheldPart::Mesh("default".into())), "{resources}");
        assert_eq!(conversion.documents, yaml("{type: Mesh, name: other, mode: Plaintext}"));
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
        let conversion = convert_refused(resources, reason);
        assert!(conversion.withheld.is_empty(), "{resources}");
        assert_eq!(list_names(&conversion, "Mesh"), ["default", "other"]);
    }
}

#[test]
fn a_refused_restriction_of_inbounds_withholds_only_allows() {
    for (resources, reason) in [
        ("type: MeshOPA, name: a", "MeshExternalAuthorization"),
        ("type: TrafficPermission, name: a, sources: CART, destination: CART", "destination"),
        ("type: TrafficPermission, name: all, sources: CART, destinations: ALL", "several versions"),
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
    ] {
        let conversion = convert_refused(resources, reason);
        assert!(list_names(&conversion, "MeshTrafficPermission").is_empty(), "{resources}");
        assert_eq!(list_names(&conversion, "MeshIdentity"), ["main"]);
    }
}

#[test]
fn an_allow_for_another_service_stays_unless_it_needs_a_withheld_deny() {
    let input = "type: OPAPolicy, name: a, selectors: CART;
        type: MeshTrafficPermission, name: z,
        spec: {targetRef: {kind: MeshService, name: ledger}, from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}";
    assert_eq!(list_names(&convert(&build_input(input)), "MeshTrafficPermission"), ["z"]);
    assert_eq!(list_names(&convert_refused(input, "OPA"), "MeshTrafficPermission"), ["z"]);
    let with_deny = "type: OPAPolicy, name: a, selectors: CART;
        type: MeshTrafficPermission, name: z, spec: {targetRef: {kind: Dataplane, labels: {kuma.io/workload: bank}},
          rules: [{default: {allow: [{spiffeID: {type: Prefix, value: 'spiffe://default/'}}]}}]};
        type: MeshTrafficPermission, name: wide, spec: {rules: [{default: {
          allow: [{spiffeID: {type: Exact, value: 'spiffe://default/a'}}],
          deny: [{spiffeID: {type: Exact, value: 'spiffe://default/b'}}]}}]}";
    let withheld = Vec::from_iter(convert(&build_input(with_deny)).withheld.keys().map(WithheldPart::to_string));
    assert_eq!(withheld, ["MeshTrafficPermission default/wide", "MeshTrafficPermission default/z"]);
}

#[test]
fn a_refused_fault_withholds_a_mesh_without_mtls_only_if_it_aborts_calls() {
    for (fault, timeouts) in
        [("delay: {value: 3s, percentage: 10}", 1), ("abort: {httpStatus: 403, percentage: 100}", 0)]
    {
        let input = "type: Mesh, name: default;
            type: Timeout, name: a, sources: ALL, destinations: CART, conf: {connectTimeout: 2s};
            type: MeshFaultInjection, name: a,
            spec: {from: [{targetRef: {kind: MeshSubset, tags: {track: beta}}, default: {http: [{FAULT}]}}]}";
        let conversion = convert_refused(&input.replace("FAULT", fault), "the tag track");
        assert_eq!(list_names(&conversion, "MeshTimeout").len(), timeouts, "{fault}");
    }
}
