//! MeshTrace: where traces of calls go.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::conditions::ConditionsStatus;
use super::int_or_string::IntOrString;
use super::otel_backend_ref::OtelBackendRef;
use super::registered::with_status;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;

mod collector_url;
mod rules;

pub use collector_url::{CollectorUrl, CollectorUrlError};

/// Sends traces of HTTP requests to Zipkin, Datadog or an OpenTelemetry collector.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTrace {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration to apply.
    pub default: TraceConf,
}

/// Where traces go.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TraceConf {
    /// One backend, or none to switch tracing off.
    #[schemars(length(max = 1))]
    pub backends: Option<Vec<TraceBackend>>,
    /// Which calls are traced.
    pub sampling: Option<Sampling>,
    /// Custom tags for each span.
    pub tags: Option<Vec<Tag>>,
}

text_enum! {
    /// Types of backends.
    pub enum TraceBackendType {
        /// Zipkin.
        Zipkin = "Zipkin",
        /// Datadog.
        Datadog = "Datadog",
        /// An OpenTelemetry collector.
        OpenTelemetry = "OpenTelemetry",
    }
}

/// Where traces go.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceBackend {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: TraceBackendType,
    /// Sends spans with the Zipkin protocol.
    pub zipkin: Option<Zipkin>,
    /// Sends spans to a Datadog agent.
    pub datadog: Option<Datadog>,
    /// Sends spans to an OpenTelemetry collector.
    pub open_telemetry: Option<OtelTraceBackend>,
}

impl TraceBackend {
    /// The section `openTelemetry`, if the backend has that type.
    pub fn open_telemetry(&self) -> Option<&OtelTraceBackend> {
        self.open_telemetry.as_ref().filter(|_| self.kind == TraceBackendType::OpenTelemetry)
    }
}

/// Zipkin.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct Zipkin {
    /// The URL of the collector, such as `http://zipkin:9411/api/v2/spans`.
    pub url: String,
    /// Whether trace ids have 128 bits.
    #[serde(rename = "traceId128bit")]
    #[schemars(extend("default" = false))]
    pub trace_id_128_bit: Option<bool>,
    /// The encoding of spans.
    #[schemars(extend("default" = "httpJson", "enum" = ["httpJson", "httpProto"]))]
    pub api_version: Option<String>,
    /// Whether both sides of a call share a span.
    #[schemars(extend("default" = true))]
    pub shared_span_context: Option<bool>,
}

/// Datadog.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct Datadog {
    /// Where spans are sent: `http://host:port`.
    pub url: String,
    /// Whether inbound and outbound calls are services of their own.
    #[schemars(extend("default" = false))]
    pub split_service: Option<bool>,
}

/// An OpenTelemetry collector.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtelTraceBackend {
    /// The MeshOpenTelemetryBackend that describes the collector.
    pub backend_ref: Option<OtelBackendRef>,
}

/// Which calls are traced, in percent.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Sampling {
    /// The maximum percentage of requests that are traced, after all other sampling.
    pub overall: Option<IntOrString>,
    /// The percentage of requests with the header `x-client-trace-id` that are traced.
    pub client: Option<IntOrString>,
    /// The percentage of other requests that are traced. Quote decimals: `"0.5"`.
    pub random: Option<IntOrString>,
}

/// A tag of spans.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Tag {
    /// The name of the tag.
    pub name: String,
    /// A fixed value. Set either this or `header`.
    pub literal: Option<String>,
    /// Takes the value from a request header.
    pub header: Option<HeaderTag>,
}

/// A header with the value of a tag.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct HeaderTag {
    /// The name of the header.
    pub name: String,
    /// The value if the request has no such header.
    pub default: Option<String>,
}

pub(crate) const CODEC: Codec = with_status::<MeshTrace, ConditionsStatus>();
