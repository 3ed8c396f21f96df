//! Requests to the addresses of Pods, and through the passthrough.

use super::*;

/// Makes the mesh one on Kubernetes. Its port 9090 bypasses the sidecar.
fn pod(number: u8) -> Value {
    let mut pod = with(proxy("db", number), "spec.networking.transparentProxying.excludedInboundPorts", json!([9090]));
    pod["labels"][model::labels::SERVICE_ACCOUNT] = json!("db");
    pod
}

fn in_cluster(more: &[Value]) -> Vec<Value> {
    let identity = with(identity(json!({})), "spec.spiffeID.path", json!("/workload/db"));
    [&[identity, pod(3)], more].concat()
}

pub(super) fn passthrough(mode: &str, matches: &[(&str, &str, u16, &str)]) -> Value {
    let matches = matches
        .iter()
        .map(|(kind, value, port, protocol)| json!({"type": kind, "value": value, "port": port, "protocol": protocol}));
    named(
        "MeshPassthrough",
        "out",
        json!({"default": {"passthroughMode": mode, "appendMatch": Vec::from_iter(matches)}}),
    )
}

#[test]
fn the_passthrough_decides_by_name_address_port_and_protocol() {
    let names = &passthrough("Matched", &[("Domain", "*.a.example", 443, "tls"), ("Domain", "b.example", 80, "http")]);
    let ranges = &passthrough("Matched", &[("CIDR", "192.0.2.0/24", 5432, "tcp"), ("IP", "192.0.2.9", 3306, "mysql")]);
    let scope = &named("MeshScope", "none", json!({"default": {"mode": "Matched"}}));
    for (policy, to, verdict, part) in [
        (scope, "https://a.example", "Allowed", "mesh-passthrough-all-m"),
        (scope, "241.0.0.2:80", "OutOfScope", "MeshScope none"),
        (scope, "192.0.2.1:15001", "Denied", "reserved for the mesh"),
        (&passthrough("All", &[]), "241.0.0.99:80", "Denied", "virtual address"),
        (&passthrough("All", &[]), "192.0.2.1:80", "Allowed", "no sidecar"),
        (
            &passthrough("Matched", &[("CIDR", "128.0.0.0/1", 80, "tcp")]),
            "tcp://241.0.0.99:80",
            "Denied",
            "virtual address",
        ),
        (&passthrough("None", &[]), "192.0.2.1:80", "Denied", "closes the connection"),
        (names, "https://www.a.example/", "Allowed", "tls://www.a.example:443"),
        (names, "https://a.example", "Denied", "closes the connection"),
        (names, "http://www.a.example:443", "Denied", "closes the connection"),
        (names, "http://b.example", "Allowed", "no sidecar"),
        (names, "http://c.example", "Denied", "answers 503"),
        (ranges, "tcp://192.0.2.7:5432", "Allowed", "192.0.2.0/24"),
        (ranges, "tcp://192.0.3.7:5432", "Denied", "no MeshPassthrough"),
        (ranges, "tls://192.0.2.7:5432", "Allowed", "192.0.2.0/24"),
        (ranges, "tls://192.0.2.9:3306", "Allowed", ""),
        (ranges, "https://db.example", "Denied", "no MeshPassthrough"),
        (ranges, "tcp://db.example:5432", "Unknown", "ask with the IP address"),
    ] {
        // Only the listener of a Pod has a matcher.
        let policy = vec![policy.clone()];
        check(to, vec![(in_cluster(&policy), verdict, part), (policy, verdict, part)]);
    }
}

#[test]
fn a_pod_is_called_with_mtls_and_a_machine_in_plaintext() {
    let closed = || in_cluster(&[passthrough("None", &[])]);
    let of_port =
        with(permission("port", "deny", ""), "spec.targetRef", json!({"kind": "Dataplane", "sectionName": "8080"}));
    let of_port = in_cluster(&[of_port]);
    let permissive = || vec![inbound("MeshTLS", "open", json!({"mode": "Permissive"}))];
    let unscoped = in_cluster(&[named("MeshScope", "none", json!({"default": {"mode": "Matched"}}))]);
    check(
        "10.0.0.3:8080",
        vec![
            (closed(), "Allowed", "with mTLS"),
            (of_port.clone(), "Denied", "Permission port"),
            (unscoped, "Denied", "plaintext"),
        ],
    );
    check(
        "10.0.0.3:8081",
        vec![
            (of_port, "Allowed", "Permission all"),
            (in_cluster(&[permission("no", "deny", "")]), "Denied", "Permission no"),
        ],
    );
    check(
        "10.0.0.3:9090",
        vec![(in_cluster(&[]), "Allowed", "no sidecar"), (closed(), "Denied", "no MeshPassthrough")],
    );
    for to in ["10.0.0.2:8080", "10.0.0.2:8081"] {
        check(to, vec![(vec![], "Denied", "plaintext"), (permissive(), "Allowed", "plaintext")]);
    }
}

#[test]
fn the_pods_of_a_headless_service_have_their_dns_names() {
    let headless = |number: u8| {
        let labels = json!({"kuma.io/zone": "east", "k8s.kuma.io/namespace": "shop", "k8s.kuma.io/service-name": "db",
            "k8s.kuma.io/is-headless-service": "true"});
        let service =
            with(with(service("db", number, "tcp"), "labels", labels), "name", json!(format!("db-x{number}")));
        let service = with(service, "spec.selector", json!({"dataplaneRef": {"name": format!("db-{number}")}}));
        [pod(number), with(service, "status", json!({"vips": [{"ip": format!("10.0.0.{number}")}]}))]
    };
    let all = in_cluster(&Vec::from_iter((3..15).flat_map(headless)));
    check("db-4.db.shop.svc.cluster.local:80", vec![(all.clone(), "Allowed", "in scope at 10.0.0.4:80")]);
    check("db-4.db.shop:81", vec![(all.clone(), "Allowed", "the address of an instance")]);
    for (to, part) in [
        ("db.shop:80", "db-7.db.shop, or 2 more"),
        ("ap.mesh:80", "did you mean \"api.mesh\"?); for a host outside the mesh"),
        ("http://ap.shop.svc.cluster.local", "there is no service"),
        ("192.0.2.1", "expected a port"),
        ("http://a.example/b", "expected no path"),
    ] {
        let error = explain(&all, to).unwrap_err().to_string();
        assert!(error.contains(part), "{to}: {error}");
    }
}

#[test]
fn outside_addresses_bypass_a_proxy_that_redirects_only_the_mesh() {
    let caller = with(proxy("web", 1), "spec.networking.transparentProxying.redirectMeshOnly", json!(true));
    for (to, verdict, part) in [
        ("tcp://192.0.2.1:5432", "Allowed", "bypasses the proxy"),
        ("https://a.example", "Allowed", "bypasses the proxy"),
        ("10.0.0.2:8080", "Denied", "plaintext"),
        ("241.0.0.2:80", "Allowed", "in scope"),
        ("241.0.0.99:80", "Denied", "closes the connection"),
    ] {
        check(to, vec![(vec![caller.clone(), passthrough("None", &[])], verdict, part)]);
    }
}

#[test]
fn a_virtual_address_can_be_ipv6() {
    let api = with(service("api", 2, "http"), "status.vips", json!([{"ip": "fd00:1::2"}]));
    for to in ["api.mesh:80", "http://[fd00:1::2]", "[fd00:1:0::2]:80"] {
        check(to, vec![(vec![api.clone()], "Allowed", "in scope at [fd00:1::2]:80")]);
    }
}
