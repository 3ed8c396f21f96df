//! A proxy follows the receivers of its telemetry, which are not in its scope.

use serde_json::{Value, json};

use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, service};

fn name_service(name: &str, workload: &str, hostname: &str) -> Value {
    let mut document = service(name, workload, "241.0.0.1");
    document["status"]["addresses"] = json!([{"hostname": hostname}]);
    document
}

fn locate_collector(address: &str, port: u16) -> Value {
    json!({"type": "MeshOpenTelemetryBackend", "name": "main", "spec": {"endpoint": {"address": address, "port": port}}})
}

#[test]
fn a_proxy_follows_changes_of_the_policy_the_backend_and_the_service() {
    let scope = json!({"type": "MeshScope", "name": "none", "spec": {"default": {"mode": "Matched", "refs": []}}});
    let trace = |backend| json!({"type": "MeshTrace", "name": "all", "spec": {"default": {"backends": [backend]}}});
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": "main"}});
    let mut world = World::new(&[dataplane("web", "10.0.0.1"), scope, locate_collector("Otel.example.", 80)]);
    for (document, is_in_mesh) in [
        (trace(json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}})), false),
        (name_service("otel", "otel", "otel.example"), true),
        (dataplane("otel", "10.0.0.2"), true),
        (locate_collector("otel.example", 81), false),
        (trace(json!({"type": "Zipkin", "zipkin": {"url": "http://otel.example/api/v2/spans"}})), true),
        (name_service("otel", "otel", "other.example"), false),
    ] {
        assert!(world.put(&document).contains("web"), "{document}");
        assert_eq!(world.view.difference(&world.view.rebuilt()), None, "{document}");
        let config = world.config("web").unwrap();
        assert!(config == world.config_anew("web").unwrap(), "{document}");
        let cluster = crate::names::part_of("kri_msvc_m_east__otel_http", "telemetry");
        assert_eq!(config.get(ResourceType::Endpoint, &cluster).is_some(), is_in_mesh, "{document}");
    }
}
