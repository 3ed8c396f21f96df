//! MeshAccessLog: which calls are logged, where and how.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::conditions::ConditionsStatus;
use super::otel_backend_ref::OtelBackendRef;
use super::policy_parts::{Rule, To};
use super::registered::with_status;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;

mod rules;

/// Operators in texts that the control plane replaces by what it knows.
pub const KUMA_OPERATORS: [&str; 8] = [
    "%KUMA_SOURCE_ADDRESS%",
    "%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%",
    "%KUMA_SOURCE_SERVICE%",
    "%KUMA_DESTINATION_SERVICE%",
    "%KUMA_MESH%",
    "%KUMA_TRAFFIC_DIRECTION%",
    "%KUMA_ZONE%",
    "%KUMA_WORKLOAD%",
];

/// Logs requests and connections to a file, a TCP server or an OpenTelemetry collector.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshAccessLog {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = super::policy_parts::require_default)]
    pub to: Vec<To<AccessLogConf>>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = super::policy_parts::require_default)]
    pub rules: Vec<Rule<AccessLogConf>>,
}

/// Where calls are logged.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessLogConf {
    /// Where logs are sent. An empty list disables logging.
    pub backends: Option<Vec<AccessLogBackend>>,
}

text_enum! {
    /// Types of backends.
    pub enum AccessLogBackendType {
        /// A TCP server.
        Tcp = "Tcp",
        /// A file.
        File = "File",
        /// An OpenTelemetry collector.
        OpenTelemetry = "OpenTelemetry",
    }
}

/// Where calls are logged.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessLogBackend {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: AccessLogBackendType,
    /// Sends each entry to a TCP server.
    pub tcp: Option<TcpBackend>,
    /// Writes to a file on the machine of the proxy.
    pub file: Option<FileBackend>,
    /// Sends entries to an OpenTelemetry collector.
    pub open_telemetry: Option<OtelAccessLogBackend>,
}

impl AccessLogBackend {
    /// The section `openTelemetry`, if the backend has that type.
    pub fn open_telemetry(&self) -> Option<&OtelAccessLogBackend> {
        self.open_telemetry.as_ref().filter(|_| self.kind == AccessLogBackendType::OpenTelemetry)
    }
}

/// A TCP server.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct TcpBackend {
    /// The format of an entry. If absent, a standard line of text.
    pub format: Option<Format>,
    /// The `host:port` of the server.
    #[schemars(length(min = 1))]
    pub address: String,
}

/// A file.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FileBackend {
    /// The format of an entry. If absent, a standard line of text.
    pub format: Option<Format>,
    /// The absolute path of the file, such as `/dev/stdout`.
    #[schemars(length(min = 1))]
    pub path: String,
}

text_enum! {
    /// Types of formats.
    pub enum FormatType {
        /// A line of text.
        Plain = "Plain",
        /// A JSON object.
        Json = "Json",
    }
}

/// What is logged.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Format {
    /// The type of the format. If both `plain` and `json` are set, `plain` is used.
    #[serde(rename = "type")]
    pub kind: FormatType,
    /// A line with Envoy's command operators, such as `%START_TIME% %RESPONSE_CODE%`.
    pub plain: Option<String>,
    /// The fields of a JSON object.
    pub json: Option<Vec<KeyValue>>,
    /// Whether fields without a value are left out.
    #[schemars(extend("default" = false))]
    pub omit_empty_values: Option<bool>,
}

/// A field or an attribute with placeholders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct KeyValue {
    /// The name of the field.
    pub key: String,
    /// The value. It can contain Envoy's command operators, such as `%RESPONSE_CODE%`.
    pub value: String,
}

/// An OpenTelemetry collector.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtelAccessLogBackend {
    /// Attributes of each record.
    #[schemars(transform = attribute_keys)]
    pub attributes: Option<Vec<KeyValue>>,
    /// The body of each record.
    pub body: Option<Value>,
    /// The MeshOpenTelemetryBackend that describes the collector.
    pub backend_ref: Option<OtelBackendRef>,
}

/// Restricts the schema of attributes to the keys that OpenTelemetry allows.
fn attribute_keys(list: &mut schemars::Schema) {
    list.ensure_object()["items"]["properties"]["key"]["pattern"] = "^[a-z]([a-z0-9]|[._][a-z0-9])*$".into();
}

pub(crate) const CODEC: Codec = with_status::<MeshAccessLog, ConditionsStatus>();
