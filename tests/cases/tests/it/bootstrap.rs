//! The Envoy bootstraps that Kuma generates.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cases::{Tally, family_dir};
use model::kinds::dataplane::Dataplane;
use serde_json::{Value, json};
use xds::bootstrap::{BootstrapDataplane, BootstrapParams, BootstrapRequest, generate};

use crate::differences;
use crate::documents::compare;

/// What a case starts from.
struct Case {
    file: &'static str,
    request: Value,
    /// `networking` of the Dataplane.
    networking: Value,
    params: BootstrapParams,
}

impl Case {
    /// A proxy that asks with what Kuma's cases have in common, and `more`.
    fn new(file: &'static str, name: &str, more: &Value) -> Self {
        let mut request = json!({
            "mesh": if name.starts_with("dp") { "default" } else { "mesh" },
            "name": name,
            "workdir": "/tmp",
            "version": {
                "kumaDp": {
                    "version": "0.0.1", "gitTag": "v0.0.1", "gitCommit": "91ce236824a9d875601679aa80c63783fb0e8725",
                    "buildDate": "2019-08-07T11:26:06Z",
                },
                "envoy": {"version": "1.15.0", "build": "hash/1.15.0/RELEASE"},
            },
        });
        for (field, value) in more.as_object().into_iter().flatten() {
            request[field] = value.clone();
        }
        let inbound = json!([{"port": 443, "servicePort": 8443}]);
        let networking = json!({"address": "8.8.8.8", "inbound": inbound, "admin": {}});
        Self { file, request, networking, params: default_params() }
    }

    fn admin_port(mut self, port: u32) -> Self {
        self.networking["admin"] = json!({"port": port});
        self
    }

    fn params(mut self, change: impl FnOnce(&mut BootstrapParams)) -> Self {
        change(&mut self.params);
        self
    }

    fn without_hds(self) -> Self {
        self.params(|params| params.hds_enabled = false)
    }
}

/// Kuma's defaults.
fn default_params() -> BootstrapParams {
    BootstrapParams {
        admin_address: "127.0.0.1".to_owned(),
        admin_port: 9901,
        admin_unix_socket: false,
        admin_access_log_path: "/dev/null".to_owned(),
        xds_host: "localhost".to_owned(),
        xds_port: 5678,
        xds_connect_timeout_ms: 1000,
        xds_grpc_max_receive_message_bytes: 4_194_304,
        xds_host_is_ipv4_only: false,
        hds_enabled: true,
        reloadable_tokens: false,
        ca_pem: String::new(),
    }
}

/// The control plane of the cases with a configuration of their own.
fn custom(params: &mut BootstrapParams) {
    params.admin_address = "192.168.0.1".to_owned();
    params.xds_port = 15678;
    params.xds_connect_timeout_ms = 2000;
}

/// As `pkg/xds/bootstrap/{generator,server}_test.go` in Kuma's repository has them.
fn cases() -> Vec<Case> {
    const NAME: &str = "name.namespace";
    let token = json!({"dataplaneToken": "token"});
    let with = |more: Value| {
        let mut request = token.clone();
        request.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
        request
    };
    let files = json!({"certPath": "/path/cert/pem", "keyPath": "/path/key/pem"});
    let by_path = with(json!({"dnsPort": 53001, "dataplaneTokenPath": "/path/to/file", "metricsResources": files}));
    // The field is named so; it says that the proxy is on.
    let probes = with(json!({"readinessPort": 15000, "appProbeProxyDisabled": true}));
    vec![
        Case::new("generator.default-config-minimal-request.golden.yaml", NAME, &Value::Null),
        Case::new("generator.default-config.golden.yaml", NAME, &with(json!({"dnsPort": 53001}))).admin_port(1234),
        Case::new("generator.custom-config-minimal-request.golden.yaml", NAME, &Value::Null).admin_port(9902).params(
            |params| {
                custom(params);
                params.admin_access_log_path = "/var/log".to_owned();
                params.xds_grpc_max_receive_message_bytes = 16_777_216;
            },
        ),
        Case::new("generator.custom-config.golden.yaml", NAME, &with(json!({"dynamicMetadata": {"test": "value"}})))
            .admin_port(1234)
            .params(custom),
        Case::new("generator.default-config.kubernetes.golden.yaml", NAME, &token).admin_port(1234).without_hds(),
        Case::new("generator.default-config.kubernetes.ipv6.golden.yaml", NAME, &token)
            .admin_port(1234)
            .without_hds()
            .params(|params| params.xds_host = "fd00:a123::1".to_owned()),
        Case::new(
            "generator.system-cert-config.kubernetes.golden.yaml",
            NAME,
            &with(json!({"systemCaPath": "/etc/certs/cert.pem"})),
        )
        .admin_port(1234)
        .without_hds(),
        Case::new("generator.default-config-token-path.golden.yaml", NAME, &by_path)
            .admin_port(1234)
            .params(|params| params.reloadable_tokens = true),
        Case::new("generator.probes.kubernetes.golden.yaml", NAME, &probes).admin_port(1234).without_hds(),
        Case::new("bootstrap.universal.golden.yaml", "dp-1", &token),
        Case::new("bootstrap.k8s.golden.yaml", "dp-1.default", &token),
        Case::new("bootstrap.overridden.golden.yaml", "dp-1.default", &token).admin_port(1234),
    ]
}

fn run(dir: &Path, case: &Case) -> Result<(), String> {
    let text = std::fs::read_to_string(dir.join(case.file)).map_err(|e| e.to_string())?;
    let expected: Value = serde_saphyr::from_str(&text).map_err(|e| e.to_string())?;
    let ca = expected["staticResources"]["secrets"][0]["validationContext"]["trustedCa"]["inlineBytes"].clone();
    let ca = STANDARD.decode(ca.as_str().unwrap_or_default()).map_err(|e| e.to_string())?;
    let ca_pem = String::from_utf8(ca).map_err(|e| e.to_string())?;
    let params = BootstrapParams { ca_pem, ..case.params.clone() };
    let request: BootstrapRequest = serde_json::from_value(case.request.clone()).map_err(|e| e.to_string())?;
    let dataplane = json!({"networking": case.networking});
    let dataplane: Dataplane = serde_json::from_value(dataplane).map_err(|e| e.to_string())?;
    // What a proxy brings along is handed on as it is.
    let resource = expected["node"]["metadata"]["dataplane.resource"].as_str();
    let proxy = BootstrapDataplane { dataplane: &dataplane, workload: Some("backend"), resource };
    compare(&generate(&request, &proxy, &params), &differences::bootstrap(expected))
}

#[test]
fn bootstraps_are_those_of_kuma() {
    let Some(dir) = family_dir("bootstrap") else { return };
    let mut tally = Tally::default();
    // The directory may hold a part of the cases.
    for case in cases().iter().filter(|case| dir.join(case.file).is_file()) {
        tally.record(case.file, run(&dir, case));
    }
    tally.finish("bootstrap");
}
