//! What Envoy is asked to check.

use std::time::Duration;

use cases::{Tally, family_dir};
use model::kinds::dataplane::Dataplane;
use serde_json::{Value, json};
use xds::bootstrap::ProxyMetadata;
use xds::health::{HealthSettings, specifier};
use xds::json::to_json;

use crate::documents::{compare, yaml};

/// What the cases differ in.
struct Case {
    file: &'static str,
    service_address: &'static str,
    is_redirected: bool,
    admin_socket: &'static str,
    probe: Value,
}

/// As `pkg/hds/tracker/healthcheck_generator_test.go` in Kuma's repository has them.
fn cases() -> Vec<Case> {
    let case = |file, service_address| Case {
        file,
        service_address,
        is_redirected: false,
        admin_socket: "",
        probe: json!({"tcp": {}}),
    };
    vec![
        case("hds.1", "192.168.0.1"),
        Case { is_redirected: true, ..case("hds.2", "192.168.0.1") },
        Case { is_redirected: true, ..case("hds.3", "127.0.0.1") },
        case("hds.4", "192.168.0.1"),
        Case { probe: json!({"tcp": {}, "interval": "10s"}), ..case("hds.5", "192.168.0.1") },
        Case { probe: json!({"tcp": {}, "timeout": "15s"}), ..case("hds.6", "192.168.0.1") },
        Case { admin_socket: "/tmp/kuma-dp-1234/kuma-envoy-admin.sock", ..case("hds.7", "192.168.0.1") },
    ]
}

fn dataplane(case: &Case) -> Dataplane {
    let mut spec = json!({"networking": {"address": "10.20.0.1", "inbound": [
        {"port": 9000, "servicePort": 80, "serviceAddress": case.service_address, "serviceProbe": case.probe}]}});
    if case.is_redirected {
        spec["networking"]["transparentProxying"] =
            json!({"redirectPortInbound": 15006, "redirectPortOutbound": 15001});
    }
    serde_json::from_value(spec).expect("a Dataplane")
}

#[test]
fn proxies_check_what_kumas_check() {
    let Some(dir) = family_dir("hds") else { return };
    let settings = HealthSettings {
        report_interval: Duration::from_secs(8),
        timeout: Duration::from_secs(3),
        interval: Duration::from_secs(1),
        no_traffic_interval: Duration::from_secs(2),
        healthy_threshold: 4,
        unhealthy_threshold: 5,
    };
    let mut tally = Tally::default();
    for case in cases() {
        let golden = dir.join(format!("{}.golden.yaml", case.file));
        // The directory may hold a part of the cases.
        if !golden.is_file() {
            continue;
        }
        let admin_socket_path = case.admin_socket.to_owned();
        let metadata = ProxyMetadata { admin_port: 9901, admin_socket_path, ..ProxyMetadata::default() };
        let made = to_json(&specifier(&dataplane(&case), &metadata, &settings));
        let mut expected = yaml(&golden);
        // Kuma leaves this interval at its default, so that of the probe has no effect.
        if let Some(interval) = case.probe.get("interval") {
            expected["clusterHealthChecks"][1]["healthChecks"][0]["noTrafficInterval"] = interval.clone();
        }
        tally.record(case.file, made.map_err(|e| e.to_string()).and_then(|made| compare(&made, &expected)));
    }
    tally.finish("hds");
}
