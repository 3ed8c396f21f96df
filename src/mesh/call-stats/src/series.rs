//! What the table counts separately.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::report::FailureSample;
use crate::timeline::UnixSeconds;

/// Stands for the service in calls to addresses that are no service.
pub const PASSTHROUGH: &str = "passthrough";
/// Stands for the routes of a port that have no series of their own.
pub const OTHER_ROUTES: &str = "other";

/// A port of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReportedPort {
    /// The identifier of the service, or [`PASSTHROUGH`].
    pub service: String,
    /// The name or number of the port. For the passthrough it is the name or IP address of a host, or empty for all further hosts.
    pub section: Arc<str>,
    pub mesh: Arc<str>,
}

/// The proxies that count as one caller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CallingWorkload {
    /// `workload[.namespace]`.
    pub name: String,
    /// The identifiers of its own MeshServices.
    pub services: Vec<String>,
}

/// Which of the calls to a port a series counts. Dataplanes have their names in their zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SeriesSubject {
    /// All calls, as the callers saw them.
    Sent,
    /// All calls, as the instances or zone egresses saw them.
    Received,
    /// The calls of one workload. The second field is the port that the workload called, if a route has sent the calls here. For
    /// calls to the address of an instance, it is the passthrough entry for that address.
    Caller(Arc<CallingWorkload>, Option<Arc<ReportedPort>>),
    /// The calls of one Dataplane of a workload. The series starts when most of them fail, and ends when they succeed again.
    FailingCaller(Arc<CallingWorkload>, Arc<str>),
    /// The part of [`Self::Caller`] whose proxies run the policies of a rollout.
    StagedCaller(Arc<CallingWorkload>, Option<Arc<ReportedPort>>),
    /// The calls that callers or zone egresses sent to one address.
    Endpoint(SocketAddr),
    /// The calls that one Dataplane received.
    Instance(Arc<str>),
    /// The requests with one method and path pattern, as their servers saw them; or [`OTHER_ROUTES`].
    Route(Arc<str>),
}

impl SeriesSubject {
    pub fn is_total(&self) -> bool {
        matches!(self, Self::Sent | Self::Received)
    }

    /// The method and path pattern, if it is the series of a route.
    pub fn route(&self) -> Option<&Arc<str>> {
        if let Self::Route(route) = self { Some(route) } else { None }
    }

    /// Whether it is the series of a workload's calls to the addresses of instances, which no route or drain moves.
    pub fn is_direct(&self) -> bool {
        matches!(self, Self::Caller(_, Some(called)) if called.service == PASSTHROUGH)
    }

    /// The caller, if the series has one.
    pub fn workload(&self) -> Option<&CallingWorkload> {
        if let Self::Caller(workload, _) | Self::FailingCaller(workload, _) = self { Some(workload) } else { None }
    }
}

/// A sample, with who reported it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedFailure {
    pub time: UnixSeconds,
    /// The Dataplane that reported it.
    pub proxy: Arc<str>,
    /// Its workload, if it made the call; `None` if it received it.
    pub caller: Option<String>,
    pub sample: FailureSample,
}
