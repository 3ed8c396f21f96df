//! What a global control plane asks its zones.

use std::collections::BTreeMap;
use std::fmt;

use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::control_plane::{AdminRequest, NamedResource};

/// The zones that are connected to this replica of a global control plane.
pub trait ZoneConnections: Send + Sync + 'static {
    /// Asks a zone.
    fn ask(&self, zone: &str, question: ZoneQuestion) -> BoxFuture<'static, ZoneReply>;

    /// How the connected zones do, by name.
    fn vitals(&self) -> BTreeMap<String, ZoneVitals>;
}

/// A question to a zone. The answers are JSON, except for the pages of an admin API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ZoneQuestion {
    /// A page of the admin API of a proxy.
    Admin {
        mesh: String,
        /// Name of the Dataplane in the zone.
        dataplane: String,
        request: AdminRequest,
    },
    /// The configuration that a proxy should run.
    Config {
        mesh: String,
        /// Name of the Dataplane in the zone.
        dataplane: String,
        /// Whether shadow policies are applied.
        shadow: bool,
        /// Whether the difference that they make is added.
        diff: bool,
    },
    /// What could not be applied to the proxies of the zone, and what their Envoys rejected.
    Faults,
    /// The JSON of a question for [`crate::zone_query::answer`].
    Query(String),
    /// Which proxies of the zone run a revision of the global control plane.
    Propagation {
        revision: u64,
        /// Asks for the newest configuration instead, as soon as the zone has the revision.
        newest: bool,
        /// How long to wait for the proxies, in milliseconds.
        wait_ms: u64,
    },
}

impl ZoneQuestion {
    /// Whether its answer is passed on without being parsed.
    pub(crate) fn is_page(&self) -> bool {
        matches!(self, Self::Admin { .. } | Self::Config { .. })
    }
}

/// What came of a question to a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ZoneReply {
    /// The answer.
    Answer(String),
    /// The revision has nothing for the zone.
    Unconcerned,
    /// The zone is not connected to the replica that was asked.
    NotConnected,
    /// Why the zone does not answer.
    Refused(String),
    /// The zone is connected, but runs Kuma, whose protocol does not have the question.
    Unsupported(String),
}

/// How a connected zone does. Revisions are those of the global control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneVitals {
    /// Version of its control plane.
    pub version: String,
    /// Replicas of its control plane; absent if it does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Proxies that are connected to them; absent if it does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxies: Option<u32>,
    /// The last revision with something for the zone.
    pub sent: u64,
    /// The last of these that the zone has stored.
    pub received: u64,
    /// The last of these that all its proxies run; absent if it does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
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

impl fmt::Debug for dyn ZoneConnections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ZoneConnections")
    }
}
