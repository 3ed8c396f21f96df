//! MeshInsight: counters of a mesh.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::proto_json::{self, is_default};
use super::registered::{SpecType, proto};
use crate::codec::Codec;

/// The numbers of proxies and resources in a mesh.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshInsight {
    /// All dataplanes.
    pub dataplanes: Option<DataplaneStat>,
    /// Dataplanes by version.
    #[serde(alias = "dp_versions")]
    pub dp_versions: Option<DpVersions>,
    /// Dataplanes by certificate authority.
    #[serde(rename = "mTLS")]
    pub mtls: Option<MeshMtlsStat>,
    /// Resources by kind.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub resources: BTreeMap<String, ResourceStat>,
}

/// Numbers of dataplanes by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DataplaneStat {
    /// The total number.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub total: u32,
    /// Connected and ready.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub online: u32,
    /// Not connected, or nothing ready.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub offline: u32,
    /// Connected, and some inbounds are not ready.
    #[serde(alias = "partially_degraded", deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub partially_degraded: u32,
}

/// Dataplanes by version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DpVersions {
    /// By version of kuma-dp.
    #[serde(alias = "kuma_dp", skip_serializing_if = "BTreeMap::is_empty")]
    pub kuma_dp: BTreeMap<String, DataplaneStat>,
    /// By version of Envoy.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub envoy: BTreeMap<String, DataplaneStat>,
}

/// Dataplanes by certificate authority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshMtlsStat {
    /// The numbers of proxies, by the issuer of their certificate.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub issued_backends: BTreeMap<String, DataplaneStat>,
    /// The numbers of proxies, by the issuers that they trust.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub supported_backends: BTreeMap<String, DataplaneStat>,
}

/// Numbers of resources of a kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ResourceStat {
    /// The total number.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub total: u32,
}

impl SpecType for MeshInsight {}

pub(crate) const CODEC: Codec = proto::<MeshInsight>();
