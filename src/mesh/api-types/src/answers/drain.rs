//! `_drain-assessment` and `_drain-progress` of a mesh: whether calls can leave a zone, and the calls that still reach it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Excerpt;

/// The predicted effect of moving calls away from a zone, a service in it, or the instances with some labels.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct DrainAssessment {
    /// The drained instances, in words.
    pub subject: String,
    /// The number of services with such instances.
    pub services: usize,
    /// Why the instances cannot be lost without failed calls. Empty if they can.
    pub obstacles: Vec<DrainObstacle>,
    /// The services whose calls would move, with the load on the remaining instances. The largest increase comes first.
    pub loads: Vec<SurvivorLoad>,
    /// The zones and callers that the assessment does not cover.
    pub notes: Vec<String>,
}

/// One reason why instances cannot be lost.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DrainObstacle {
    /// The cause, for programs.
    pub reason: DrainObstacleReason,
    /// The service or gateway, as `name[.namespace][@zone|@any]`; for an unreachable or silent zone, its name.
    pub subject: String,
    /// The workloads whose calls are affected, as `name[.namespace]@zone`.
    pub callers: Excerpt<String>,
    /// The cause and the remedy, for people.
    pub message: String,
}

/// The kinds of obstacles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum DrainObstacleReason {
    /// Calls would move to a zone whose ingress is unreachable.
    StandbyUnreachable,
    /// Calls would move to instances that refuse their caller.
    StandbyDenies,
    /// A zone that would make or get the calls did not answer.
    NotChecked,
    /// A service has no other ready instances.
    OnlyThere,
    /// Callers name the service of this zone, instead of a MeshMultiZoneService.
    NamedByCallers,
    /// A policy or a route keeps callers from the other zones of a service.
    NoFailover,
    /// A gateway has no instances elsewhere.
    Gateway,
}

impl DrainObstacleReason {
    /// Whether the drain itself may fail calls. With the other obstacles, calls stay where they are.
    pub fn prevents_drain(self) -> bool {
        matches!(self, Self::StandbyUnreachable | Self::StandbyDenies | Self::NotChecked)
    }
}

/// The load on the remaining instances of a service in one zone. Requests and new TCP connections count as calls.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SurvivorLoad {
    /// The MeshService, as `name[.namespace]`.
    pub service: String,
    /// The zone of the remaining instances.
    pub zone: String,
    /// The number of remaining instances that are ready; null if the zone was not asked.
    pub instances: Option<u32>,
    /// The calls per second that these instances get now.
    pub calls_before: f64,
    /// The calls per second that they would get.
    pub calls_after: f64,
}

/// The calls that drained instances still get.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RemainingCalls {
    /// The services with such calls.
    pub items: Vec<RemainingService>,
    /// The zones and replicas that did not answer.
    pub notes: Vec<String>,
}

/// The calls that the drained instances of one service have got in the last seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemainingService {
    /// The service, as `name[.namespace]@zone`.
    pub service: String,
    /// Requests and new TCP connections per second.
    pub calls_per_second: f64,
    /// Open TCP connections, streams and long requests. A drain does not close them.
    pub open: u64,
}
