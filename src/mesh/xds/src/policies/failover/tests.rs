//! Which destinations get which defaults, and what overrides them.

use model::kinds::mesh_zone_address::MeshZoneAddress;
use serde_json::{Value, json};

use crate::inspect::to_json;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, default_policies, identity, resource, service, trust};

const REMOTE: &str = "kri_msvc_m_west__api_http";
const OPTIONS: &str = "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

fn remote(protocol: &str) -> Value {
    let mut copy = service("api-west", "api", "241.0.0.1");
    copy["labels"] = json!({"kuma.io/display-name": "api", "kuma.io/zone": "west", "kuma.io/origin": "global"});
    copy["spec"]["ports"][0]["appProtocol"] = json!(protocol);
    copy
}

fn world(documents: &[Value]) -> World {
    World::new(&[&[dataplane("web", "10.0.0.1"), identity(), trust("ca")], documents].concat())
}

fn get(world: &mut World, ty: ResourceType, name: &str) -> Value {
    let found = to_json(&world.config("web").unwrap()).unwrap()[ty.type_url()][name].clone();
    assert!(found.is_object(), "no {name}");
    found
}

fn policy(kind: &str, name: &str, conf: &Value) -> Value {
    let mesh = json!({"kind": "Mesh"});
    json!({"type": kind, "name": name, "spec": {"targetRef": mesh, "to": [{"targetRef": mesh, "default": conf}]}})
}

fn cluster_with(policy: Value) -> Value {
    get(&mut world(&[remote("http"), policy]), ResourceType::Cluster, REMOTE)
}

#[test]
fn only_proxies_get_pings_and_only_http2_gets_a_user_timeout() {
    let mut generated = remote("grpc");
    generated["labels"]["kuma.io/managed-by"] = json!("k8s-controller");
    let mut world = world(&[]);
    for (service, expected) in [
        (remote("http"), [true, true, true]),
        (generated, [true, true, true]),
        (remote("grpc"), [false, true, true]),
        (remote("tcp"), [false, true, false]),
    ] {
        world.put(&service);
        let cluster = get(&mut world, ResourceType::Cluster, REMOTE).to_string();
        let found = ["connectionKeepalive", "tcpKeepalive", "TCP_USER_TIMEOUT"].map(|field| cluster.contains(field));
        assert_eq!(found, expected, "{service}");
    }
}

#[test]
fn policies_override_the_defaults() {
    let age = &*format!("{OPTIONS}/commonHttpProtocolOptions/maxConnectionDuration");
    let timeout = "MeshTimeout";
    let breaker = "MeshCircuitBreaker";
    let check = "MeshHealthCheck";
    let retries = "/circuitBreakers/thresholds/0/maxRetries";
    let ejected = "/outlierDetection/maxEjectionPercent";
    let own_detection = json!({"outlierDetection": {"detectors": {"totalFailures": {"consecutive": 9}}}});
    let defaults = get(&mut world(&[remote("http")]), ResourceType::Cluster, REMOTE);
    for (kind, conf, field, default, expected) in [
        (timeout, json!({"connectionTimeout": "5s"}), "/connectTimeout", json!("3s"), Some(json!("5s"))),
        (timeout, json!({"http": {"maxConnectionDuration": "0s"}}), age, json!("15s"), Some(json!("0s"))),
        (breaker, json!({"connectionLimits": {"maxConnections": 2}}), age, json!("15s"), None),
        (
            breaker,
            json!({"connectionLimits": {"maxConnections": 2000, "maxRequests": 9000}}),
            age,
            json!("15s"),
            Some(json!("15s")),
        ),
        (breaker, json!({"connectionLimits": {"maxRetries": 3}}), retries, json!(1024), Some(json!(3))),
        (breaker, json!({"outlierDetection": {"disabled": true}}), ejected, json!(100), None),
        (breaker, own_detection, ejected, json!(100), None),
        (check, json!({"http": {}}), ejected, json!(100), Some(json!(100))),
        (check, json!({"http": {}, "failTrafficOnPanic": true}), ejected, json!(100), None),
    ] {
        assert_eq!(defaults.pointer(field), Some(&default), "{field}");
        assert_eq!(cluster_with(policy(kind, "own", &conf)).pointer(field), expected.as_ref(), "{conf}");
    }
}

#[test]
fn a_patch_replaces_the_outlier_detection() {
    let patch = json!({"cluster": {"operation": "Patch", "value": "outlierDetection: {consecutive5xx: 9}"}});
    let spec = json!({"default": {"appendModifications": [patch]}});
    let cluster = cluster_with(json!({"type": "MeshProxyPatch", "name": "own", "spec": spec}));
    assert_eq!(cluster["outlierDetection"], json!({"consecutive5xx": 9}));
}

#[test]
fn default_policies_of_earlier_versions_apply_as_they_are_stored() {
    for requests in [1024, 2000] {
        let limits = json!({"connectionLimits":
            {"maxConnections": 1024, "maxPendingRequests": 1024, "maxRetries": 3, "maxRequests": requests}});
        let cluster = cluster_with(policy("MeshCircuitBreaker", "mesh-circuit-breaker-all-m", &limits));
        assert_eq!(cluster["circuitBreakers"]["thresholds"][0]["maxRetries"], 3);
    }
    let timeouts = json!({"connectionTimeout": "5s", "idleTimeout": "1h0m0s", "http": {"requestTimeout": "15s"}});
    assert_eq!(cluster_with(policy("MeshTimeout", "mesh-timeout-to-all-m", &timeouts))["connectTimeout"], "5s");
}

#[test]
fn connections_inside_a_zone_are_renewed_too() {
    let mut world = world(&[service("api", "api", "241.0.0.1")]);
    let cluster = get(&mut world, ResourceType::Cluster, "kri_msvc_m_east__api_http");
    assert_eq!(cluster.pointer(OPTIONS).unwrap()["commonHttpProtocolOptions"]["maxConnectionDuration"], "15s");
    assert_eq!(cluster["connectTimeout"], "5s");
}

#[test]
fn all_addresses_of_a_zone_are_endpoints() {
    let address = |name: &str, address: &str| {
        let spec = json!({"address": address, "port": 10001});
        json!({"type": "MeshZoneAddress", "name": name, "labels": {"kuma.io/zone": "west"}, "spec": spec})
    };
    let mut world = world(&[remote("http"), address("a", "10.9.0.1"), address("b", "10.9.0.2")]);
    let mut named = (*resource(&address("c", "west.example"))).clone();
    let found = [[10, 9, 0, 2].into(), [10, 9, 0, 3].into(), [10, 9, 0, 4].into()];
    named.spec = model::Spec::from_typed(named.spec::<MeshZoneAddress>().unwrap().resolved(&found)).unwrap();
    world.apply(named.key.clone(), Some(named.into()));
    let endpoints = get(&mut world, ResourceType::Endpoint, REMOTE);
    assert_eq!(endpoints["endpoints"][0]["lbEndpoints"].as_array().map(Vec::len), Some(4));
}

#[test]
fn callers_retry_marked_failures_under_the_conditions_for_their_own_connections() {
    let marks = |conditions: Value| {
        let mut world = world(&[remote("http"), policy("MeshRetry", "own", &json!({"http": {"retryOn": conditions}}))]);
        let listener = get(&mut world, ResourceType::Listener, REMOTE);
        let routes = listener.pointer("/filterChains/0/filters/0/typedConfig/routeConfig/virtualHosts/0/routes");
        let of_route = |route: &Value| {
            let headers = route["route"]["retryPolicy"]["retriableHeaders"].as_array().into_iter().flatten();
            headers.map(|header| header["stringMatch"]["exact"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
        };
        routes.unwrap().as_array().unwrap().iter().map(of_route).collect::<Vec<_>>()
    };
    assert_eq!(marks(json!(["ConnectFailure", "RefusedStream", "Reset"])), ["unsent", "unsent reset"]);
    assert_eq!(marks(json!(["Reset", "HttpMethodPost"])), ["unsent reset"]);
    assert_eq!(marks(json!(["Retriable4xx"])), ["unsent"], "conditions add to the retries of unsent requests");
    assert_eq!(marks(json!(["ConnectFailure", "GatewayError"])), [""], "every 503 is retried");
}

#[test]
fn default_policies_lift_the_limits_that_an_imported_mesh_keeps() {
    let limits = |documents: &[Value]| {
        let mut world = world(&[&[remote("tcp")], documents].concat());
        [REMOTE, "self_transparentproxy_passthrough_outbound_ipv4", "self_inbound_dp_main"].map(|name| {
            let proxy = &get(&mut world, ResourceType::Listener, name)["filterChains"][0]["filters"];
            let proxy = &proxy.as_array().unwrap().last().unwrap()["typedConfig"];
            let idle = proxy
                .pointer("/routeConfig/virtualHosts/0/routes/0/route/idleTimeout")
                .unwrap_or(&proxy["idleTimeout"]);
            let cluster = get(&mut world, ResourceType::Cluster, name);
            json!([idle, cluster["circuitBreakers"]["thresholds"][0]["maxConnections"]])
        })
    };
    let lifted = json!(["0s", model::defaults::NO_LIMIT]);
    assert_eq!(limits(&default_policies(|_| true)), [lifted.clone(), lifted.clone(), lifted]);
    assert_eq!(limits(&[]), [json!(["3600s", null]), json!([null, null]), json!(["86400s", null])]);
}
