//! DataplaneInsight: what is known of a running proxy.

mod node_metadata;

pub use node_metadata::NodeMetadata;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

use super::proto_json::{self, ProtoTime, is_default, u64_text};
use super::registered::{SpecType, proto};
use crate::codec::Codec;

/// The key in the `dynamicMetadata` of a proxy whose value says how much memory it has, in bytes.
pub const MEMORY_BYTES: &str = "memoryBytes";
/// The same for the number of worker threads of its Envoy.
pub const WORKERS: &str = "workers";
/// The same for a random id of the `kuma-dp` process. It distinguishes proxies with the same name and token.
pub const AGENT_ID: &str = "agentId";
/// The same for a text that says why Envoy can use the credentials or the cache of `kuma-dp`. Absent if it cannot.
pub const CONFINEMENT_GAP: &str = "confinementGap";
/// Among the `features` in the node metadata of a zone ingress that is served by a replica on its machine.
pub const FEATURE_REPLICA: &str = "feature-replica";

/// The connections, versions and certificate of a proxy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataplaneInsight {
    /// Connections of the proxy, oldest first.
    #[serde(deserialize_with = "read_subscriptions", skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<DiscoverySubscription>,
    /// Its certificate.
    #[serde(rename = "mTLS")]
    pub mtls: Option<DataplaneMtls>,
    /// The metadata that the proxy sent when it connected.
    #[schemars(with = "Option<Map<String, Value>>")]
    pub metadata: Option<NodeMetadata>,
    /// The OpenTelemetry configuration that results from the environment of the proxy.
    #[serde(alias = "open_telemetry")]
    pub open_telemetry: Option<OpenTelemetryInsight>,
}

/// Leaves no spare capacity: a subscription is large, and there are only one or two.
fn read_subscriptions<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<DiscoverySubscription>, D::Error> {
    Box::<[_]>::deserialize(deserializer).map(Vec::from)
}

impl DataplaneInsight {
    /// Whether the proxy has announced this feature in its node metadata.
    pub fn has_feature(&self, flag: &str) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| metadata.has_feature(flag))
    }

    /// Whether some subscription is connected.
    pub fn is_online(&self) -> bool {
        self.subscriptions.iter().any(DiscoverySubscription::is_online)
    }

    /// The newest subscription.
    pub fn last_subscription(&self) -> Option<&DiscoverySubscription> {
        self.subscriptions.last()
    }
}

/// One connection of a proxy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoverySubscription {
    /// Its identifier.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The control plane instance.
    #[serde(alias = "control_plane_instance_id", skip_serializing_if = "String::is_empty")]
    pub control_plane_instance_id: String,
    /// When it was opened.
    #[serde(alias = "connect_time")]
    pub connect_time: Option<ProtoTime>,
    /// When it was closed.
    #[serde(alias = "disconnect_time")]
    pub disconnect_time: Option<ProtoTime>,
    /// Statistics of the configuration updates.
    pub status: Option<DiscoverySubscriptionStatus>,
    /// The versions of `kuma-dp` and Envoy.
    pub version: Option<Version>,
    /// A counter that increases while the connection is open.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub generation: u32,
}

impl DiscoverySubscription {
    /// Whether it is connected.
    pub fn is_online(&self) -> bool {
        self.connect_time.is_some() && self.disconnect_time.is_none()
    }
}

/// What a subscription exchanged.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoverySubscriptionStatus {
    /// The time of the last update.
    #[serde(alias = "last_update_time")]
    pub last_update_time: Option<ProtoTime>,
    /// All types together.
    pub total: Option<DiscoveryServiceStats>,
    /// Clusters.
    pub cds: Option<DiscoveryServiceStats>,
    /// Endpoints.
    pub eds: Option<DiscoveryServiceStats>,
    /// Listeners.
    pub lds: Option<DiscoveryServiceStats>,
    /// Routes.
    pub rds: Option<DiscoveryServiceStats>,
}

/// Counters of one type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryServiceStats {
    /// Responses that were sent.
    #[serde(alias = "responses_sent", with = "u64_text", skip_serializing_if = "is_default")]
    #[schemars(with = "String")]
    pub responses_sent: u64,
    /// Responses that were acknowledged.
    #[serde(alias = "responses_acknowledged", with = "u64_text", skip_serializing_if = "is_default")]
    #[schemars(with = "String")]
    pub responses_acknowledged: u64,
    /// Responses that were rejected.
    #[serde(alias = "responses_rejected", with = "u64_text", skip_serializing_if = "is_default")]
    #[schemars(with = "String")]
    pub responses_rejected: u64,
}

/// What a proxy runs.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Version {
    /// kuma-dp.
    #[serde(alias = "kuma_dp")]
    pub kuma_dp: Option<KumaDpVersion>,
    /// Envoy.
    pub envoy: Option<EnvoyVersion>,
    /// The versions of other components, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub dependencies: BTreeMap<String, String>,
}

/// A version of kuma-dp.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KumaDpVersion {
    /// Version number.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Git tag.
    #[serde(alias = "git_tag", skip_serializing_if = "String::is_empty")]
    pub git_tag: String,
    /// Git commit.
    #[serde(alias = "git_commit", skip_serializing_if = "String::is_empty")]
    pub git_commit: String,
    /// When it was built.
    #[serde(alias = "build_date", skip_serializing_if = "String::is_empty")]
    pub build_date: String,
    /// Whether the version is compatible with the control plane.
    #[serde(alias = "kuma_cp_compatible", skip_serializing_if = "is_default")]
    pub kuma_cp_compatible: bool,
}

/// A version of Envoy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EnvoyVersion {
    /// Version number.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Full build tag.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub build: String,
    /// Whether the version is compatible with kuma-dp.
    #[serde(alias = "kuma_dp_compatible", skip_serializing_if = "is_default")]
    pub kuma_dp_compatible: bool,
}

/// The certificate of a proxy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataplaneMtls {
    /// When the certificate expires.
    #[serde(alias = "certificate_expiration_time")]
    pub certificate_expiration_time: Option<ProtoTime>,
    /// When the certificate was issued.
    #[serde(alias = "last_certificate_regeneration")]
    pub last_certificate_regeneration: Option<ProtoTime>,
    /// The number of certificates that were issued.
    #[serde(
        alias = "certificate_regenerations",
        deserialize_with = "proto_json::u32",
        skip_serializing_if = "is_default"
    )]
    pub certificate_regenerations: u32,
    /// The issuer of the certificate.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub issued_backend: String,
    /// The issuers that the proxy trusts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub supported_backends: Vec<String>,
}

/// What a proxy made of its OpenTelemetry environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OpenTelemetryInsight {
    /// By backend.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backends: Vec<OpenTelemetryBackendInsight>,
}

/// One backend, by signal.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OpenTelemetryBackendInsight {
    /// Its name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Traces.
    pub traces: Option<OpenTelemetrySignal>,
    /// Logs.
    pub logs: Option<OpenTelemetrySignal>,
    /// Metrics.
    pub metrics: Option<OpenTelemetrySignal>,
}

/// One signal of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OpenTelemetrySignal {
    /// Whether it is sent.
    #[serde(skip_serializing_if = "is_default")]
    pub enabled: bool,
    /// Whether the environment may define it.
    #[serde(alias = "env_allowed", skip_serializing_if = "is_default")]
    pub env_allowed: bool,
    /// Whether the environment has variables for the signal.
    #[serde(alias = "env_input_present", skip_serializing_if = "is_default")]
    pub env_input_present: bool,
    /// The resulting state of the signal.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
    /// What the environment overrides.
    #[serde(alias = "override_kinds", skip_serializing_if = "Vec::is_empty")]
    pub override_kinds: Vec<String>,
    /// What is missing.
    #[serde(alias = "missing_fields", skip_serializing_if = "Vec::is_empty")]
    pub missing_fields: Vec<String>,
    /// Why it is not sent.
    #[serde(alias = "blocked_reasons", skip_serializing_if = "Vec::is_empty")]
    pub blocked_reasons: Vec<String>,
}

impl SpecType for DataplaneInsight {}

pub(crate) const CODEC: Codec = proto::<DataplaneInsight>();
