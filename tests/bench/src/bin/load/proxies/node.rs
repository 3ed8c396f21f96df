//! The node metadata with which a proxy introduces itself.

use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::google::protobuf::{self, ListValue, Struct, value::Kind};
use serde_json::{Value, json};

use super::messages::Role;
use crate::mesh::{MESH, Mesh, Profile, pod_name, workload};

/// The memory that proxies report. Earlier versions of the control plane delay or cut the configuration of smaller proxies,
/// which would distort comparisons. The current one uses it only for a warning.
pub(crate) const MEMORY_BYTES: u64 = 64 << 30;

const SPLIT_LISTENERS: &str = "feature-split-listeners";
const CALL_REPORTS: &str = "feature-call-reports-2";
/// With this flag, the previous release generates the same listeners as this one, which comparisons need.
const HANDSHAKE_REPORTS: &str = "feature-handshake-reports";

pub(super) fn node(mesh: Mesh, pod: usize, role: Role) -> Node {
    let mut metadata = if mesh.profile == Profile::Bare || role == Role::Probe { bare() } else { injected(pod) };
    metadata["dataplane.proxyType"] = json!("dataplane");
    metadata["dataplane.admin.port"] = json!("9901");
    metadata["dataplane.readinessReporter.port"] = json!("9902");
    metadata["dynamicMetadata"]["memoryBytes"] = json!(MEMORY_BYTES.to_string());
    metadata["version"] = json!({"kumaDp": {"version": "3.0.0"}, "envoy": {"version": sandbox::envoy::VERSION}});
    if role == Role::Registering {
        metadata["dataplane.resource"] = json!(mesh.dataplane(pod).to_string());
    }
    Node {
        id: format!("{MESH}.{}", name_proxy(mesh, pod)),
        cluster: workload(mesh.service(pod)),
        metadata: Some(to_struct(&metadata)),
        ..Node::default()
    }
}

fn name_proxy(mesh: Mesh, pod: usize) -> String {
    format!("{}.{}", pod_name(pod), mesh.namespace(pod)).trim_end_matches('.').to_owned()
}

fn name_agent(pod: usize) -> String {
    format!("{:016x}{pod:016x}", std::process::id())
}

/// The request for the bootstrap of a proxy that registers its Dataplane.
pub(super) fn build_bootstrap_request(mesh: Mesh, pod: usize, token: &str) -> Value {
    json!({
        "mesh": MESH,
        "name": name_proxy(mesh, pod),
        "proxyType": "dataplane",
        "dataplaneToken": token,
        "dataplaneResource": mesh.dataplane(pod).to_string(),
        "version": {"kumaDp": {"version": "3.0.0"}, "envoy": {"version": sandbox::envoy::VERSION}},
        "features": [SPLIT_LISTENERS, CALL_REPORTS, HANDSHAKE_REPORTS],
        "workdir": "/tmp",
        "readinessPort": 9902,
    })
}

/// The query with which a proxy asks about itself.
pub(super) fn build_proxy_query(mesh: Mesh, pod: usize) -> String {
    let agent = if mesh.profile == Profile::Bare { String::new() } else { name_agent(pod) };
    format!("node={MESH}.{}&agent={agent}", name_proxy(mesh, pod))
}

fn bare() -> Value {
    let features = [
        "feature-tcp-accesslog-via-named-pipe",
        "feature-strict-inbound-ports",
        "feature-reuse-port",
        SPLIT_LISTENERS,
        CALL_REPORTS,
        HANDSHAKE_REPORTS,
    ];
    json!({"workdir": "/tmp", "features": features})
}

/// What the bootstrap of an injected sidecar contains. Each `kuma-dp` has its own temporary directory.
fn injected(pod: usize) -> Value {
    let work_dir = format!("/tmp/kuma-dp-{pod:06}");
    let agent_id = name_agent(pod);
    let redirect = |port: u16| json!({"enabled": true, "port": port});
    json!({
        "workdir": work_dir,
        "dataplane.admin.address": "127.0.0.1",
        "dataplane.admin.socketPath": format!("{work_dir}/kuma-envoy-admin.sock"),
        "dataplane.dns.port": "15053",
        "dataplane.appProbeProxy.enabled": "true",
        "systemCaPath": "/etc/ssl/certs/ca-certificates.crt",
        "ipv6Enabled": true,
        "features": [
            "feature-tcp-accesslog-via-named-pipe", "feature-otel-via-kuma-dp",
            "feature-transparent-proxy-in-dataplane-metadata", "feature-strict-inbound-ports", "feature-reuse-port",
            "feature-connection-limit", "feature-drop-empty-tags", SPLIT_LISTENERS, CALL_REPORTS, HANDSHAKE_REPORTS,
        ],
        "transparentProxy": {
            "ipFamilyMode": "dualstack",
            "redirect": {"inbound": redirect(15006), "outbound": redirect(15001), "dns": redirect(15053)},
        },
        "otelEnvInventory": {"pipeEnabled": true},
        "dynamicMetadata": {"workers": "2", "agentId": agent_id, "HOST_IP": format!("192.168.0.{}", pod % 250)},
    })
}

fn to_struct(object: &Value) -> Struct {
    let fields = object.as_object().into_iter().flatten();
    Struct { fields: fields.map(|(key, value)| (key.clone(), to_value(value))).collect() }
}

fn to_value(value: &Value) -> protobuf::Value {
    let kind = match value {
        Value::Null => Kind::NullValue(0),
        Value::Bool(flag) => Kind::BoolValue(*flag),
        Value::Number(number) => Kind::NumberValue(number.as_f64().unwrap_or_default()),
        Value::String(text) => Kind::StringValue(text.clone()),
        Value::Array(items) => Kind::ListValue(ListValue { values: items.iter().map(to_value).collect() }),
        Value::Object(_) => Kind::StructValue(to_struct(value)),
    };
    protobuf::Value { kind: Some(kind) }
}
