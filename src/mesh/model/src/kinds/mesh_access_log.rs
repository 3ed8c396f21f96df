//! MeshAccessLog: which calls are logged, where and how.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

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

/// Spec of a MeshAccessLog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshAccessLog {
    /// The dataplanes that it is for; absent means all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// Logs of calls that they make.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = super::policy_parts::require_default)]
    pub to: Vec<To<AccessLogConf>>,
    /// Logs of calls that they take.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = super::policy_parts::require_default)]
    pub rules: Vec<Rule<AccessLogConf>>,
}

/// Where calls are logged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessLogConf {
    /// The backends; none switches logging off.
    #[serde(skip_serializing_if = "Option::is_none")]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessLogBackend {
    /// Which branch counts.
    #[serde(rename = "type")]
    pub kind: AccessLogBackendType,
    /// For `Tcp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp: Option<TcpBackend>,
    /// For `File`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileBackend>,
    /// For `OpenTelemetry`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_telemetry: Option<OtelAccessLogBackend>,
}

impl AccessLogBackend {
    /// The section `openTelemetry`, if the backend has that type.
    pub fn open_telemetry(&self) -> Option<&OtelAccessLogBackend> {
        self.open_telemetry.as_ref().filter(|_| self.kind == AccessLogBackendType::OpenTelemetry)
    }
}

/// A TCP server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct TcpBackend {
    /// What is logged; absent means the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// Host and port.
    #[schemars(length(min = 1))]
    pub address: String,
}

/// A file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FileBackend {
    /// What is logged; absent means the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// Its absolute path.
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Format {
    /// Which branch is meant; when both are there, `plain` counts.
    #[serde(rename = "type")]
    pub kind: FormatType,
    /// A line with placeholders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain: Option<String>,
    /// Fields with placeholders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub json: Option<Vec<KeyValue>>,
    /// Whether fields without a value are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = false))]
    pub omit_empty_values: Option<bool>,
}

/// A field or an attribute with placeholders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct KeyValue {
    /// Its key.
    pub key: String,
    /// Its value.
    pub value: String,
}

/// An OpenTelemetry collector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtelAccessLogBackend {
    /// Attributes of each record.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = attribute_keys)]
    pub attributes: Option<Vec<KeyValue>>,
    /// The body of each record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<Value>,
    /// The collector.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_ref: Option<OtelBackendRef>,
}

/// Restricts the schema of attributes to the keys that OpenTelemetry allows.
fn attribute_keys(list: &mut schemars::Schema) {
    list.ensure_object()["items"]["properties"]["key"]["pattern"] = "^[a-z]([a-z0-9]|[._][a-z0-9])*$".into();
}

pub(crate) const CODEC: Codec = with_status::<MeshAccessLog, ConditionsStatus>();
