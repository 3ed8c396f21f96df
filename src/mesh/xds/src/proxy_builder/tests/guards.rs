//! What anonymous clients and local users can reach of a proxy.

use prost::{Message, Name};
use serde_json::{Value, json};

use crate::bootstrap::ProxyMetadata;
use crate::envoy::cluster::Cluster;
use crate::envoy::core::transport_socket::ConfigType;
use crate::envoy::listener::Listener;
use crate::envoy::tls::UpstreamTlsContext;
use crate::envoy::unpack;
use crate::names::{DYNAMIC_CONFIG, ENVOY_ADMIN, PROBE_READINESS};
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, service, trust};
use crate::{ProxyCache, ProxyInputs, generate};

const PROMETHEUS: &str = "system_meshmetric_prometheus_default-backend";

/// A resource of a proxy that has DNS names and metrics.
fn resource<T: Message + Name + Default>(ty: ResourceType, name: &str) -> Value {
    let backends = json!([{"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}}]);
    let metric = json!({"type": "MeshMetric", "name": "all", "spec": {"default": {"backends": backends}}});
    let mut world = World::new(&[dataplane("web", "10.0.0.2"), service("api", "api", "241.0.0.1"), metric]);
    let config = world.config("web").unwrap();
    let encoded = &config.get(ty, name).unwrap_or_else(|| panic!("{name}: {:?}", world.names("web", ty))).resource;
    crate::json::to_json(&T::decode(&encoded.body.bytes()[..]).unwrap()).unwrap()
}

#[test]
fn the_socket_for_names_is_private() {
    assert_eq!(resource::<Listener>(ResourceType::Listener, DYNAMIC_CONFIG)["address"]["pipe"]["mode"], 0o600);
}

#[test]
fn requests_for_readiness_and_metrics_keep_few_files_open() {
    for (listener, cluster, connections) in
        [(ENVOY_ADMIN, PROBE_READINESS, json!(32)), (PROMETHEUS, PROMETHEUS, json!(256))]
    {
        let listener = resource::<Listener>(ResourceType::Listener, listener);
        let [limit, hcm] = [0, 1].map(|index| &listener["filterChains"][0]["filters"][index]["typedConfig"]);
        assert_eq!([&limit["maxConnections"], &hcm["maxRequestHeadersKb"]], [&json!("1024"), &json!(16)]);
        assert_eq!([&hcm["requestHeadersTimeout"], &hcm["commonHttpProtocolOptions"]["idleTimeout"]], ["10s", "75s"]);
        let cluster = resource::<Cluster>(ResourceType::Cluster, cluster);
        assert_eq!(cluster["circuitBreakers"]["thresholds"][0]["maxConnections"], connections);
    }
}

#[test]
fn listeners_for_others_accept_few_connections_at_once() {
    for name in [ENVOY_ADMIN, PROMETHEUS, "self_transparentproxy_passthrough_inbound_ipv4", "self_inbound_dp_main"] {
        assert_eq!(
            resource::<Listener>(ResourceType::Listener, name)["maxConnectionsToAcceptPerSocketEvent"],
            16,
            "{name}"
        );
    }
}

#[test]
fn direct_access_is_only_for_outbound_connections() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    let config = World::new(&[web, dataplane("other", "10.0.0.2")]).config("web").unwrap();
    let encoded = &config.get(ResourceType::Listener, "direct_access_10.0.0.2:8080").unwrap().resource;
    let listener = crate::json::to_json(&Listener::decode(&encoded.body.bytes()[..]).unwrap()).unwrap();
    let matcher = &listener["filterChainMatcher"]["matcherList"]["matchers"][0];
    let predicate = &matcher["predicate"]["singlePredicate"];
    assert_eq!(predicate["valueMatch"], json!({"exact": "15001"}));
    assert_eq!(
        predicate["input"]["typedConfig"]["key"],
        listener["listenerFilters"][0]["typedConfig"]["onAccept"][0]["objectKey"]
    );
    assert_eq!(matcher["onMatch"]["action"]["typedConfig"]["value"], listener["filterChains"][0]["name"]);
}

#[test]
fn direct_access_leads_to_no_link_local_address() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    for address in ["10.0.0.2", "fd00::2", "169.254.169.254", "fe80::1", "fd00:ec2::254", "100.100.100.200"] {
        let is_reached = address.ends_with(".2") || address.ends_with(":2");
        let config = World::new(&[web.clone(), dataplane("other", address)]).config("web").unwrap();
        let listener = config.get(ResourceType::Listener, &format!("direct_access_{address}:8080"));
        assert_eq!(listener.is_some(), is_reached, "{address}");
    }
}

#[test]
fn an_older_envoy_removes_the_usual_spellings_of_a_forged_identity() {
    let mut world = World::new(&[dataplane("web", "10.0.0.1"), identity(), trust("ca")]);
    world.config("web");
    let metadata = ProxyMetadata::parse(&json!({"version": {"envoy": {"version": "1.39.0"}}})).unwrap().into();
    let inputs = ProxyInputs { metadata, ..world.inputs("web").clone() };
    let config = generate(&world.view, &inputs, &mut ProxyCache::default()).unwrap();
    let listeners = config.resources(ResourceType::Listener).iter();
    let text: String = listeners.map(|listener| String::from_utf8_lossy(&listener.bytes()).into_owned()).collect();
    assert!(text.contains("x_forwarded_client_cert") && text.contains("x-forwarded.client-cert"), "{text}");
    assert!(!text.contains("[^a-z0-9]"), "{text}");
}

#[test]
fn a_machine_without_ipv6_gets_no_such_endpoints() {
    let api = dataplane("api", "fd00::1");
    let service = service("api", "api", "241.0.0.1");
    let mut world = World::new(&[dataplane("web", "10.0.0.1"), api, service, identity()]);
    world.config("web");
    for has_ipv6 in [true, false] {
        let metadata = ProxyMetadata { ipv6_enabled: has_ipv6, ..(*world.inputs("web").metadata).clone() }.into();
        let inputs = ProxyInputs { metadata, ..world.inputs("web").clone() };
        let config = generate(&world.view, &inputs, &mut ProxyCache::default()).unwrap();
        let mut sets = config.resources(ResourceType::Endpoint).iter();
        assert_eq!(sets.any(|set| String::from_utf8_lossy(&set.bytes()).contains("fd00::1")), has_ipv6);
    }
}

#[test]
fn no_cluster_keeps_the_session_tickets_of_its_servers() {
    let listener = json!({"type": "ZoneEgress", "address": "10.0.0.3", "port": 10002});
    let mut egress = dataplane("egress", "10.0.0.3");
    egress["spec"]["networking"]["listeners"] = json!([listener]);
    let external = json!({"type": "MeshExternalService", "name": "bank", "status": {"vip": {"ip": "242.0.0.1"}}, "spec": {
        "match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [{"address": "bank.example", "port": 443}], "tls": {"enabled": true}}});
    let mut world = World::new(&[egress, service("api", "api", "241.0.0.1"), external, identity()]);
    let config = world.config("egress").unwrap();
    let clusters = config.resources(ResourceType::Cluster).iter();
    let clusters = clusters.map(|cluster| Cluster::decode(&*cluster.bytes()).unwrap());
    let sockets = clusters.flat_map(|cluster| {
        let matched = cluster.transport_socket_matches.into_iter().filter_map(|matched| matched.transport_socket);
        matched.chain(cluster.transport_socket)
    });
    let contexts = sockets.filter_map(|socket| {
        let ConfigType::TypedConfig(config) = socket.config_type?;
        unpack::<UpstreamTlsContext>(&config)
    });
    let kept: Vec<_> = contexts.map(|context| context.max_session_keys.map(|keys| keys.value)).collect();
    assert_eq!(kept, [Some(0); 2]);
}
