//! `_services` and `_proxies` of a mesh: services and proxies with their health.

use std::collections::{BTreeMap, BTreeSet};

use model::Labels;
use model::kinds::dataplane::InstanceDrain;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{UnappliedStatus, UnreachablePeer};

/// A page of services or proxies.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PageOf{T}")]
pub struct StatusPage<T> {
    /// The number of items that match all filters.
    pub total: usize,
    pub items: Vec<T>,
    /// The URL of the next page.
    pub next: Option<String>,
    /// The number of items with each status, without the filter `status`.
    pub counts: BTreeMap<String, usize>,
    /// The zones of the items, without the filters `status` and `zone`.
    pub zones: BTreeSet<String>,
    /// Replicas and zones that did not answer.
    pub unknown: Vec<UnreachablePeer>,
}

/// The health of a service, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum ServiceHealth {
    /// None of its instances is ready.
    Unavailable,
    /// The calls to the service have an error in `/check`.
    Failing,
    /// Some instances are offline or not ready, the service has a fault, or its calls have a warning.
    Degraded,
    /// Its zone cannot be asked.
    Unknown,
    /// It has no instances.
    Empty,
    /// All instances are connected and ready.
    Available,
    /// It is outside the mesh, and the control plane does not check it.
    External,
}

/// A service and its health.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceSummary {
    pub r#type: String,
    /// The name under which this control plane stores it.
    pub name: String,
    /// The name that its author gave it.
    pub display_name: String,
    pub namespace: String,
    pub zone: String,
    pub kri: String,
    pub status: ServiceHealth,
    /// The reason for the status, in words.
    pub message: String,
    pub ports: Vec<ServicePortSummary>,
    /// Its hostnames and virtual addresses. A global control plane knows only those in the zone of a MeshService.
    pub addresses: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServicePortSummary {
    pub port: u16,
    pub protocol: String,
}

/// The status of a proxy, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum ProxyHealth {
    /// Envoy has rejected a part of its configuration.
    Rejecting,
    /// The control plane refuses its token.
    LockedOut,
    /// A part of its configuration or its certificate is missing.
    Faulty,
    /// The calls to it have an error in `/check`.
    Failing,
    /// It is not connected.
    Offline,
    /// Its replica or zone did not report on it.
    Unknown,
    /// An inbound is not ready.
    NotReady,
    /// It is out of service for maintenance, and may also be offline.
    Drained,
    /// It has not acknowledged the newest configuration yet.
    Pending,
    /// It is connected and ready, and runs the newest configuration.
    Online,
}

/// A proxy and its health. Texts are empty if they are unknown.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxySummary {
    /// The name under which this control plane stores its Dataplane.
    pub name: String,
    /// `name[.namespace]` in its zone.
    pub display_name: String,
    pub namespace: String,
    pub zone: String,
    pub workload: String,
    /// `Sidecar`, `Zone proxy` or `Gateway`.
    #[serde(default)]
    pub role: String,
    pub address: String,
    /// False for a proxy that is known only by its fault, such as one that is locked out.
    pub has_dataplane: bool,
    pub status: ProxyHealth,
    /// The reason for the status, in words.
    pub message: String,
    pub kuma_dp_version: String,
    pub envoy_version: String,
    /// The replica of its last connection.
    pub replica: String,
    /// When that connection was opened, in RFC 3339.
    pub connect_time: Option<String>,
    /// When it was closed.
    pub disconnect_time: Option<String>,
    /// When its certificate expires.
    pub certificate_expiration_time: Option<String>,
    /// The identifier of the MeshIdentity that issued it.
    pub certificate_issuer: String,
}

/// One proxy.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProxyDetails {
    #[serde(flatten)]
    pub summary: ProxySummary,
    pub labels: Labels,
    pub ports: Vec<ProxyPort>,
    /// Set while it is out of service for maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<InstanceDrain>,
    /// The MeshServices that select it: their stored names, each with `name[.namespace]`.
    pub services: BTreeMap<String, String>,
    /// What is not in effect on it.
    pub faults: Vec<UnappliedStatus>,
    pub warnings: Vec<UnappliedStatus>,
}

/// A port in a Dataplane.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProxyPort {
    /// Its purpose, in words.
    pub role: String,
    /// `address:port`.
    pub address: String,
    /// Where it leads, in words.
    pub target: String,
}
