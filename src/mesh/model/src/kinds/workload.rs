//! Workload: what a group of dataplanes runs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, with_status};
use crate::codec::Codec;
use crate::schema::derive_schema;

/// A group of Dataplanes that run the same application. The control plane generates it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Workload {}

/// Status of a Workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadStatus {
    /// The numbers of its proxies, by state.
    pub dataplane_proxies: WorkloadProxies,
}

/// Numbers of dataplanes of a workload; all are always shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WorkloadProxies {
    /// The number of proxies that are connected to the control plane.
    pub connected: u32,
    /// The number of proxies with a ready inbound.
    pub healthy: u32,
    /// The total number.
    pub total: u32,
}

impl SpecType for Workload {
    derive_schema!(Workload);
}

pub(crate) const CODEC: Codec = with_status::<Workload, WorkloadStatus>();
