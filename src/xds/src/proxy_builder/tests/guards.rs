//! What strangers and local users can reach of a proxy.

use prost::{Message, Name};
use serde_json::{Value, json};

use crate::envoy::cluster::Cluster;
use crate::envoy::listener::Listener;
use crate::names::{DYNAMIC_CONFIG, ENVOY_ADMIN, PROBE_READINESS};
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, service};

const PROMETHEUS: &str = "system_meshmetric_prometheus_default-backend";

/// A resource of a proxy that has DNS names and metrics.
fn resource<T: Message + Name + Default>(ty: ResourceType, name: &str) -> Value {
    let backends = json!([{"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}}]);
    let metric = json!({"type": "MeshMetric", "name": "all", "spec": {"default": {"backends": backends}}});
    let mut world = World::new(&[dataplane("web", "10.0.0.2"), service("api", "api", "241.0.0.1"), metric]);
    let config = world.config("web").unwrap();
    let encoded = &config.get(ty, name).unwrap_or_else(|| panic!("{name}: {:?}", world.names("web", ty))).resource;
    crate::json::to_json(&T::decode(&encoded.body[..]).unwrap()).unwrap()
}

#[test]
fn the_socket_for_names_is_private() {
    assert_eq!(resource::<Listener>(ResourceType::Listener, DYNAMIC_CONFIG)["address"]["pipe"]["mode"], 0o600);
}

#[test]
fn requests_for_readiness_and_metrics_keep_few_files_open() {
    for (listener, cluster, connections) in
        [(ENVOY_ADMIN, PROBE_READINESS, json!(32)), (PROMETHEUS, PROMETHEUS, Value::Null)]
    {
        let listener = resource::<Listener>(ResourceType::Listener, listener);
        let hcm = &listener["filterChains"][0]["filters"][0]["typedConfig"];
        assert_eq!([&hcm["requestHeadersTimeout"], &hcm["commonHttpProtocolOptions"]["idleTimeout"]], ["10s", "75s"]);
        let cluster = resource::<Cluster>(ResourceType::Cluster, cluster);
        assert_eq!(cluster["circuitBreakers"]["thresholds"][0]["maxConnections"], connections);
    }
}

#[test]
fn direct_access_is_only_for_outbound_connections() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    let config = World::new(&[web, dataplane("other", "10.0.0.2")]).config("web").unwrap();
    let encoded = &config.get(ResourceType::Listener, "direct_access_10.0.0.2:8080").unwrap().resource;
    let listener = crate::json::to_json(&Listener::decode(&encoded.body[..]).unwrap()).unwrap();
    let [noted, allowed] = [0, 1].map(|place| &listener["filterChains"][0]["filters"][place]["typedConfig"]);
    let key = &noted["onNewConnection"][0]["objectKey"];
    let principals = json!([{"filterState": {"key": key, "stringMatch": {"exact": "15001"}}}]);
    assert_eq!(allowed["rules"]["policies"]["outbound"]["principals"], principals);
}
