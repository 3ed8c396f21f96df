//! ZoneInsight: what is known of a zone control plane.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::proto_json::{self, ProtoTime, is_default, u64_text};
use super::registered::{SpecType, proto};
use crate::codec::Codec;
use crate::key::Key;
use crate::registry::ZONE_INSIGHT;

/// The connections and the version of a zone control plane.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ZoneInsight {
    /// Connections of the zone to global control planes, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<KdsSubscription>,
    /// Which global instance holds which admin stream; kept for older readers.
    #[serde(alias = "envoy_admin_streams")]
    pub envoy_admin_streams: Option<EnvoyAdminStreams>,
    /// The last health check.
    #[serde(alias = "health_check")]
    pub health_check: Option<HealthCheck>,
    /// Which global instance holds which stream.
    #[serde(alias = "kds_streams")]
    pub kds_streams: Option<KdsStreams>,
}

impl ZoneInsight {
    /// The key of the insight of a zone.
    pub fn key(zone: &str) -> Key {
        Key::global(ZONE_INSIGHT, zone)
    }

    /// Whether some subscription is connected.
    pub fn is_online(&self) -> bool {
        self.subscriptions.iter().any(KdsSubscription::is_online)
    }

    /// The newest subscription.
    pub fn last_subscription(&self) -> Option<&KdsSubscription> {
        self.subscriptions.last()
    }
}

/// One connection of a zone to a global control plane.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KdsSubscription {
    /// Its identifier.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The global instance.
    #[serde(alias = "global_instance_id", skip_serializing_if = "String::is_empty")]
    pub global_instance_id: String,
    /// When it was opened.
    #[serde(alias = "connect_time")]
    pub connect_time: Option<ProtoTime>,
    /// When it was closed.
    #[serde(alias = "disconnect_time")]
    pub disconnect_time: Option<ProtoTime>,
    /// Statistics of the configuration updates.
    pub status: Option<KdsSubscriptionStatus>,
    /// The version of the zone.
    pub version: Option<ZoneVersion>,
    /// A counter that increases while the connection is open.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub generation: u32,
    /// The configuration of the zone control plane, as JSON text.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub config: String,
    /// Whether the zone sent a token.
    #[serde(alias = "auth_token_provided", skip_serializing_if = "is_default")]
    pub auth_token_provided: bool,
    /// The zone instance.
    #[serde(alias = "zone_instance_id", skip_serializing_if = "String::is_empty")]
    pub zone_instance_id: String,
}

impl KdsSubscription {
    /// Whether it is connected.
    pub fn is_online(&self) -> bool {
        self.connect_time.is_some() && self.disconnect_time.is_none()
    }
}

/// What a subscription exchanged.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KdsSubscriptionStatus {
    /// The time of the last update.
    #[serde(alias = "last_update_time")]
    pub last_update_time: Option<ProtoTime>,
    /// All types together.
    pub total: Option<KdsServiceStats>,
    /// By type.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stat: BTreeMap<String, KdsServiceStats>,
}

/// Counters of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KdsServiceStats {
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

/// What a zone runs.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ZoneVersion {
    /// Its control plane.
    #[serde(alias = "kuma_cp")]
    pub kuma_cp: Option<KumaCpVersion>,
}

/// A version of the control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KumaCpVersion {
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
    /// Whether the version is compatible with the global control plane.
    #[serde(alias = "kuma_cp_global_compatible", skip_serializing_if = "is_default")]
    pub kuma_cp_global_compatible: bool,
}

/// Which global instance holds which admin stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EnvoyAdminStreams {
    /// For configuration dumps.
    #[serde(alias = "config_dump_global_instance_id", skip_serializing_if = "String::is_empty")]
    pub config_dump_global_instance_id: String,
    /// For statistics.
    #[serde(alias = "stats_global_instance_id", skip_serializing_if = "String::is_empty")]
    pub stats_global_instance_id: String,
    /// For clusters.
    #[serde(alias = "clusters_global_instance_id", skip_serializing_if = "String::is_empty")]
    pub clusters_global_instance_id: String,
}

/// The last health check of a zone.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HealthCheck {
    /// When it arrived.
    pub time: Option<ProtoTime>,
}

/// The streams of a zone.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KdsStreams {
    /// For clusters.
    pub clusters: Option<KdsStream>,
    /// For configuration dumps.
    #[serde(alias = "config_dump")]
    pub config_dump: Option<KdsStream>,
    /// For statistics.
    pub stats: Option<KdsStream>,
    /// Resources from global to zone.
    #[serde(alias = "global_to_zone")]
    pub global_to_zone: Option<KdsStream>,
    /// Resources from zone to global.
    #[serde(alias = "zone_to_global")]
    pub zone_to_global: Option<KdsStream>,
}

/// One stream.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KdsStream {
    /// The global instance that holds it.
    #[serde(alias = "global_instance_id", skip_serializing_if = "String::is_empty")]
    pub global_instance_id: String,
    /// When it was opened.
    #[serde(alias = "connect_time")]
    pub connect_time: Option<ProtoTime>,
}

impl SpecType for ZoneInsight {}

pub(crate) const CODEC: Codec = proto::<ZoneInsight>();
