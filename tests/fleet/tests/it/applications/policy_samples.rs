//! Policies that change the proxies between a client and `orders`, and forbid none of its connections.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

/// A MeshHTTPRoute that rewrites the path `/mirror/old`.
pub(super) fn rewrite_to(path: &str) -> Value {
    let rewrite =
        json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplaceFullPath", "replaceFullPath": path}}});
    let rule =
        |prefix, default| json!({"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "default": default});
    let rules = [rule("/mirror/old", json!({"filters": [rewrite]})), rule("/", json!({}))];
    json!({"to": [{"targetRef": port_of_orders("web"), "rules": rules}]})
}

/// A MeshTrafficPermission that has the SPIFFE IDs with this prefix in its list `allow` or `deny`.
pub(super) fn permission(list: &str, prefix: &str) -> Value {
    inbound(json!({list: [{"spiffeID": {"type": "Prefix", "value": prefix}}]}))
}

fn optional_token(audience: &str) -> Value {
    let jwks = json!({"keys": [{"kty": "RSA", "n": "AQAB", "e": "AQAB"}]}).to_string();
    for_http_ports(json!({"allowMissing": true, "jwtRules": [{"issuer": "a", "audiences": [audience], "jwks": jwks}]}))
}

fn for_http_ports(conf: Value) -> Value {
    let mut spec = inbound(conf);
    spec["skipTcpPorts"] = json!(true);
    spec
}

/// The specs of a kind in version 1 or 2. The client also calls port 7001 of `outside`, which is no service.
pub(super) fn specs(kind: &str, version: usize, outside: Ipv4Addr) -> Vec<Value> {
    let many = 5000 + version;
    let long = format!("{version}h");
    let either = |first, second| if version == 1 { first } else { second };
    let both = |conf: Value| vec![inbound(conf.clone()), outbound(conf)];
    let orders = |port: u16| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}, "port": port});
    match kind {
        "MeshAccessLog" => {
            both(json!({"backends": [{"type": "File", "file": {"path": either("/dev/null", "/dev/zero")}}]}))
        }
        "MeshCircuitBreaker" => both(json!({"connectionLimits": {"maxConnections": many}})),
        "MeshExternalAuthorization" => {
            vec![for_http_ports(json!({"protocol": "GRPC", "localPort": many, "failOpen": true}))]
        }
        "MeshFaultInjection" => vec![inbound(json!({"http": [{"delay": {"value": "1ms", "percentage": version}}]}))],
        "MeshHealthCheck" => vec![outbound(json!({"interval": long, "healthyThreshold": 1, "tcp": {}}))],
        "MeshHTTPRoute" => vec![rewrite_to(either("/first", "/second"))],
        "MeshLoadBalancingStrategy" => vec![outbound(json!({"loadBalancer": {"type": either("Random", "RingHash")}}))],
        "MeshMetric" => whole_proxy(
            json!({"backends": [{"type": "Prometheus", "prometheus": {"port": 5670, "path": either("/a", "/b")}}]}),
        ),
        "MeshPassthrough" => {
            let matches = [outside.to_string(), format!("192.0.2.{version}")]
                .map(|ip| json!({"type": "IP", "value": ip, "port": 7001, "protocol": "tcp"}));
            whole_proxy(json!({"passthroughMode": "Matched", "appendMatch": matches}))
        }
        "MeshProxyPatch" => {
            let patch = |name: &str, path: &str, value: Value| {
                let name = format!("envoy.filters.network.{name}");
                let patches = json!([{"op": "add", "path": path, "value": value}]);
                json!({"networkFilter": {"operation": "Patch", "match": {"name": name}, "jsonPatches": patches}})
            };
            let http = patch("http_connection_manager", "/via", json!(either("a", "b")));
            let tcp = patch("tcp_proxy", "/idleTimeout", json!(format!("{many}s")));
            whole_proxy(json!({"appendModifications": [http, tcp]}))
        }
        "MeshRateLimit" => {
            let rate = json!({"num": many, "interval": "1s"});
            let mut spec = inbound(json!({"local": {"http": {"requestRate": rate}, "tcp": {"connectionRate": rate}}}));
            spec["targetRef"] = json!({"kind": "Dataplane"});
            vec![spec]
        }
        "MeshRequestAuthentication" => vec![optional_token(&long)],
        "MeshRetry" => {
            let retries = json!({"numRetries": version});
            vec![outbound(json!({"http": retries, "grpc": retries, "tcp": {"maxConnectAttempt": version}}))]
        }
        "MeshScope" => {
            whole_proxy(json!({"mode": "Matched", "refs": &[8001, 8002, 8003, 8004].map(orders)[..2 + version]}))
        }
        "MeshTCPRoute" => {
            let mut backends = [8001, 8004].map(orders);
            backends[0]["weight"] = json!(many);
            vec![
                json!({"to": [{"targetRef": port_of_orders("db"), "rules": [{"default": {"backendRefs": backends}}]}]}),
            ]
        }
        "MeshTimeout" => {
            both(json!({"idleTimeout": long, "http": {"requestTimeout": long, "streamIdleTimeout": long}}))
        }
        // Another mode closes the connections of its port, but not those of other ports.
        "MeshTLS" => {
            let mut spec = inbound(json!({"mode": "Permissive"}));
            spec["targetRef"] = json!({"kind": "Dataplane", "sectionName": either("spare", "unused")});
            vec![spec]
        }
        "MeshTrace" => whole_proxy(
            json!({"backends": [{"type": "Zipkin", "zipkin": {"url": format!("http://{outside}:{many}/api")}}]}),
        ),
        "MeshTrafficPermission" => vec![permission("allow", &format!("spiffe://default.west.mesh.local/v{version}/"))],
        other => panic!("write a sample of {other}"),
    }
}

fn port_of_orders(name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}, "sectionName": name})
}

fn inbound(conf: Value) -> Value {
    json!({"rules": [{"default": conf}]})
}

fn outbound(conf: Value) -> Value {
    json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]})
}

fn whole_proxy(conf: Value) -> Vec<Value> {
    vec![json!({"default": conf})]
}
