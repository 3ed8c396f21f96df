//! Generates the Envoy bootstrap as canonical protobuf JSON.

use std::collections::BTreeSet;

use model::kinds::dataplane_insight::MEMORY_BYTES;
use serde_json::{Map, Value, json};

use super::feature::Feature;
use super::params::{BootstrapDataplane, BootstrapParams};
use super::request::BootstrapRequest;
use super::socket_path::socket_path;
use super::static_clusters::{clusters, grpc_service, validation_secret};
use super::stats_tags::stats_tags;
use crate::names::{GRANTS, REVOCATION};

/// Generates the bootstrap of a proxy.
pub fn generate(request: &BootstrapRequest, proxy: &BootstrapDataplane<'_>, params: &BootstrapParams) -> Value {
    let admin = Admin::new(request, proxy, params);
    let grpc = grpc_service(request, params);
    let mut bootstrap = json!({
        "node": {
            "id": format!("{}.{}", request.mesh, request.name),
            "cluster": proxy.workload.unwrap_or("unknown"),
            "metadata": node_metadata(request, proxy, &admin),
        },
        "defaultRegexEngine": {
            "name": "envoy.regex_engines.google_re2",
            "typedConfig": {"@type": "type.googleapis.com/envoy.extensions.regex_engines.v3.GoogleRE2"},
        },
        "dynamicResources": {
            "ldsConfig": {"ads": {}, "initialFetchTimeout": "0s", "resourceApiVersion": "V3"},
            "cdsConfig": {"ads": {}, "initialFetchTimeout": "0s", "resourceApiVersion": "V3"},
            "adsConfig": api_config("DELTA_GRPC", &grpc),
        },
        "layeredRuntime": {"layers": [{
            "name": "kuma",
            "staticLayer": {"re2.max_program_size.error_level": 4_294_967_295_u32, "re2.max_program_size.warn_level": 1000},
        }]},
        "statsConfig": {"statsTags": stats_tags(request)},
        "staticResources": {
            "secrets": [validation_secret(params)],
            "clusters": clusters(request, params),
        },
    });
    if let Some(address) = admin.envoy_address() {
        bootstrap["admin"] = json!({
            "accessLog": [{"name": "envoy.access_loggers.file", "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog",
                "path": params.admin_access_log_path,
            }}],
            "address": address,
        });
    }
    // A proxy calls few of its clusters. Their traffic statistics and their state in each worker are made at the first call.
    if !request.version.envoy.is_old() {
        bootstrap["deferredStatOptions"] = json!({"enableDeferredCreationStats": true});
        bootstrap["clusterManager"] = json!({"enableDeferredClusterCreation": true});
        prepare_split_listeners(&mut bootstrap);
    }
    if params.hds_enabled {
        bootstrap["hdsConfig"] = api_config("GRPC", &grpc);
    }
    bootstrap
}

/// See [`crate::split`].
fn prepare_split_listeners(bootstrap: &mut Value) {
    let push = |list: &mut Value, item: Value| list.as_array_mut().map(|list| list.push(item));
    // Envoy asks for nothing else until it has the layer, so the timeout is short.
    let source = json!({"ads": {}, "initialFetchTimeout": "1s", "resourceApiVersion": "V3"});
    let layer = json!({"name": GRANTS, "rtdsLayer": {"name": GRANTS, "rtdsConfig": source}});
    push(&mut bootstrap["layeredRuntime"]["layers"], layer);
    push(&mut bootstrap["node"]["metadata"]["features"], json!(Feature::SplitListeners.flag()));
    // Each subscription would add 40 lines to the metrics. The control plane reports what is rejected.
    bootstrap["statsConfig"]["statsMatcher"] = json!({"exclusionList": {"patterns": [
        {"prefix": "extension_config_discovery."},
        {"contains": ".rds.kri_"},
        {"contains": ".rds.self_"},
        // It counts reads, and would be taken for connections.
        {"exact": format!("{REVOCATION}.rbac.allowed")},
    ]}});
}

/// Envoy's admin interface.
struct Admin<'a> {
    port: u32,
    address: &'a str,
    socket: Option<String>,
}

impl<'a> Admin<'a> {
    fn new(request: &BootstrapRequest, proxy: &BootstrapDataplane<'_>, params: &'a BootstrapParams) -> Self {
        let of_dataplane = proxy.dataplane.networking.as_ref().and_then(|networking| networking.admin.as_ref());
        let port = of_dataplane.map_or(params.admin_port, |admin| admin.port);
        let socket = (port != 0 && params.admin_unix_socket && !request.workdir.is_empty())
            .then(|| socket_path(&request.workdir, "kuma-envoy-admin"));
        Self { port, address: &params.admin_address, socket }
    }

    fn envoy_address(&self) -> Option<Value> {
        match &self.socket {
            _ if self.port == 0 => None,
            Some(path) => Some(json!({"pipe": {"path": path, "mode": 0o600}})),
            None => Some(json!({"socketAddress": {"address": self.address, "portValue": self.port}})),
        }
    }
}

fn node_metadata(request: &BootstrapRequest, proxy: &BootstrapDataplane<'_>, admin: &Admin<'_>) -> Value {
    let mut metadata = Map::new();
    let mut text = |key: &str, value: &str| metadata.insert(key.to_owned(), Value::from(value));
    text("dataplane.proxyType", "dataplane");
    if let Some(resource) = proxy.resource {
        text("dataplane.resource", resource);
    }
    if admin.port != 0 {
        text("dataplane.admin.port", &admin.port.to_string());
        text("dataplane.admin.address", admin.address);
    }
    if let Some(path) = &admin.socket {
        text("dataplane.admin.socketPath", path);
    }
    if request.readiness_port != 0 {
        text("dataplane.readinessReporter.port", &request.readiness_port.to_string());
    }
    if request.dns_port != 0 {
        text("dataplane.dns.port", &request.dns_port.to_string());
    }
    if request.app_probe_proxy_enabled {
        text("dataplane.appProbeProxy.enabled", "true");
    }
    text("workdir", &request.workdir);
    text("metricsCertPath", &request.metrics_resources.cert_path);
    text("metricsKeyPath", &request.metrics_resources.key_path);
    text("systemCaPath", &request.system_ca_path);
    text("spireAgent.socketPath", &request.spire_resources.socket_path);
    let mut document = |key: &str, value: Value| metadata.insert(key.to_owned(), value);
    document("ipv6Enabled", json!(request.ipv6_enabled));
    document("features", json!(unique(&request.features)));
    document("version", json!(request.version));
    if let Some(transparent_proxy) = &request.dataplane_config {
        document("transparentProxy", json!(transparent_proxy));
    }
    if let Some(inventory) = &request.otel_env {
        document("otelEnvInventory", json!(inventory));
    }
    let mut dynamic = request.dynamic_metadata.clone();
    // Kuma's kuma-dp names its memory only here.
    if let bytes @ 1.. = request.resources.max_heap_size_bytes {
        dynamic.entry(MEMORY_BYTES.to_owned()).or_insert_with(|| bytes.to_string());
    }
    if !dynamic.is_empty() {
        document("dynamicMetadata", json!(dynamic));
    }
    Value::Object(metadata)
}

/// The feature flags in their original order, without duplicates.
fn unique(features: &[String]) -> Vec<&String> {
    let mut seen = BTreeSet::new();
    features.iter().filter(|feature| seen.insert(feature.as_str())).collect()
}

fn api_config(api_type: &str, grpc_service: &Value) -> Value {
    json!({
        "apiType": api_type,
        "transportApiVersion": "V3",
        "setNodeOnFirstMessageOnly": true,
        "grpcServices": [grpc_service],
    })
}

#[cfg(test)]
mod tests {
    use model::kinds::dataplane::Dataplane;

    use super::*;
    use crate::bootstrap::ProxyMetadata;

    fn params() -> BootstrapParams {
        BootstrapParams {
            admin_address: "127.0.0.1".to_owned(),
            admin_port: 9901,
            admin_unix_socket: true,
            admin_access_log_path: "/dev/null".to_owned(),
            xds_host: "cp.example.com".to_owned(),
            xds_port: 5678,
            xds_connect_timeout_ms: 1000,
            xds_grpc_max_receive_message_bytes: 4_194_304,
            xds_host_is_ipv4_only: true,
            hds_enabled: true,
            reloadable_tokens: false,
            ca_pem: "PEM".to_owned(),
        }
    }

    fn request() -> BootstrapRequest {
        serde_json::from_value(json!({
            "mesh": "default", "name": "web-1", "dataplaneToken": "t0ken", "dataplaneTokenPath": "/token",
            "workdir": "/run/dp", "readinessPort": 9902, "dnsPort": 15053, "features": ["feature-reuse-port"],
            "dynamicMetadata": null, "resources": {"maxHeapSizeBytes": 512 << 20}, "unknown": {},
        }))
        .unwrap()
    }

    fn generated(params: &BootstrapParams) -> Value {
        let dataplane = Dataplane::default();
        generate(&request(), &BootstrapDataplane { dataplane: &dataplane, workload: None, resource: None }, params)
    }

    #[test]
    fn the_node_introduces_itself_with_what_the_control_plane_reads() {
        let bootstrap = generated(&params());
        assert_eq!(bootstrap["node"]["id"], "default.web-1");
        assert_eq!(bootstrap["node"]["cluster"], "unknown");
        let metadata = ProxyMetadata::parse(&bootstrap["node"]["metadata"]).unwrap();
        assert_eq!((metadata.admin_port, metadata.readiness_port, metadata.dns_port), (9901, 9902, 15053));
        assert_eq!(metadata.admin_socket_path, "/run/dp/kuma-envoy-admin.sock");
        assert_eq!(bootstrap["admin"]["address"]["pipe"]["mode"], 384);
    }

    #[test]
    fn the_memory_that_kumas_kuma_dp_names_counts() {
        let metadata = ProxyMetadata::parse(&generated(&params())["node"]["metadata"]).unwrap();
        assert_eq!(metadata.memory_bytes(), Some(512 << 20));
    }

    #[test]
    fn an_admin_without_work_directory_listens_on_tcp_and_one_without_port_not_at_all() {
        let mut request = request();
        request.workdir.clear();
        let dataplane = Dataplane::default();
        let proxy = BootstrapDataplane { dataplane: &dataplane, workload: Some("web"), resource: None };
        let bootstrap = generate(&request, &proxy, &params());
        assert_eq!(bootstrap["admin"]["address"]["socketAddress"]["portValue"], 9901);
        let none = generate(&request, &proxy, &BootstrapParams { admin_port: 0, ..params() });
        assert!(none.get("admin").is_none());
        assert!(none["node"]["metadata"].get("dataplane.admin.port").is_none());
    }

    #[test]
    fn a_reloadable_token_replaces_the_cluster_by_a_client_of_its_own() {
        let by_value = generated(&params());
        assert_eq!(
            by_value["dynamicResources"]["adsConfig"]["grpcServices"][0]["initialMetadata"][0]["value"],
            "t0ken"
        );
        assert_eq!(by_value["staticResources"]["clusters"].as_array().unwrap().len(), 2);
        let by_file = generated(&BootstrapParams { reloadable_tokens: true, hds_enabled: false, ..params() });
        let service = &by_file["dynamicResources"]["adsConfig"]["grpcServices"][0];
        assert_eq!(service["googleGrpc"]["targetUri"], "cp.example.com:5678");
        assert!(service.get("initialMetadata").is_none());
        assert_eq!(by_file["staticResources"]["clusters"].as_array().unwrap().len(), 1);
        assert!(by_file.get("hdsConfig").is_none());
        let ipv6 = generated(&BootstrapParams { reloadable_tokens: true, xds_host: "fd00::1".to_owned(), ..params() });
        let client = &ipv6["dynamicResources"]["adsConfig"]["grpcServices"][0]["googleGrpc"];
        assert_eq!(client["targetUri"], "[fd00::1]:5678");
        assert_eq!(client["channelArgs"]["args"]["grpc.min_reconnect_backoff_ms"]["intValue"], "5000");
    }

    #[test]
    fn addresses_are_not_looked_up() {
        let bootstrap = generated(&BootstrapParams { xds_host: "10.0.0.1".to_owned(), ..params() });
        let ads = &bootstrap["staticResources"]["clusters"][1];
        assert_eq!(ads["type"], "STATIC");
        assert!(ads.get("dnsLookupFamily").is_none());
        assert_eq!(generated(&params())["staticResources"]["clusters"][1]["dnsLookupFamily"], "V4_ONLY");
    }
}
