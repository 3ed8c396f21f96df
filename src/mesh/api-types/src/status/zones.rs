//! `GET /zones/_vitals`: the zones of a global control plane, and how current they are. `POST /confirm-global` in a zone.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{NamedResource, UnreachablePeer, Verdict};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ZoneSummaries {
    #[serde(default)]
    #[schemars(!default)]
    pub verdict: Verdict,
    pub total: usize,
    pub items: Vec<ZoneSummary>,
    /// Replicas that did not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<UnreachablePeer>,
}

#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ZoneSummary {
    pub name: String,
    #[serde(default)]
    #[schemars(!default)]
    pub verdict: Verdict,
    /// Whether other zones may use its services.
    pub enabled: bool,
    /// Whether a MeshDrain of the global control plane moves calls away from it, in any mesh.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    pub online: bool,
    /// It was last connected to a replica that does not answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// When it connected, or when it disconnected if it is not online; absent if it never was.
    pub since: Option<String>,
    /// Absent if it is not online.
    #[serde(flatten)]
    pub vitals: Option<ZoneVitals>,
}

/// How a connected zone does. Revisions are those of the global control plane.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneVitals {
    /// Version of its control plane.
    pub version: String,
    /// Replicas of its control plane; absent if it does not tell.
    pub replicas: Option<u32>,
    /// Proxies that are connected to them; absent if it does not tell.
    pub proxies: Option<u32>,
    /// The last revision with something for the zone.
    pub sent: u64,
    /// The last of these that the zone has stored.
    pub received: u64,
    /// The last of these that all its proxies run; absent if it does not tell.
    pub acknowledged: Option<u64>,
    /// How many revisions with something for the zone it has not stored yet.
    pub behind: u64,
    /// Resources of the global control plane that the zone did not take.
    pub refused_by_zone: Vec<ZoneRefusal>,
    /// Resources of the zone that the global control plane did not take.
    pub refused_by_global: Vec<ZoneRefusal>,
}

/// A resource that was not taken. The receiver keeps its former copy, if it has one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneRefusal {
    /// The resource.
    #[serde(flatten)]
    pub resource: NamedResource,
    /// Why it was not taken.
    pub reason: String,
}

/// The body of `POST /confirm-global`, and of its response.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GlobalConfirmation {
    /// The cluster ID of the global control plane, which `GET /` shows there.
    pub cluster_id: String,
}
