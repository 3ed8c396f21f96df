//! The part of `GET /propagation` beyond acknowledgements: offline proxies, outages and faults.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UnappliedStatus;

/// The impact of a write on one replica, or the sum of several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Impact {
    /// Number of affected proxies that are connected.
    pub online: usize,
    /// Affected proxies that are not.
    pub offline: BTreeSet<ProxyName>,
    /// Those of them whose Pods are ready. They are known to run, with endpoints that are no longer updated.
    #[serde(default, rename = "disconnectedPods", skip_serializing_if = "BTreeSet::is_empty")]
    pub disconnected_pods: BTreeSet<ProxyName>,
    /// The proxies that have run, are not connected, and were not seen to stop. Some have no Dataplane any more. Only the report on the
    /// newest configuration has them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lost: BTreeSet<ProxyName>,
    #[serde(flatten)]
    pub outages: Outages,
    /// Errors that keep the write from taking effect, or that it caused.
    pub unapplied: BTreeSet<UnappliedStatus>,
    /// The same for warnings.
    pub warnings: BTreeSet<UnappliedStatus>,
    /// Whether calls that were allowed before the write are now denied. Running streams of these callers end later than
    /// their requests.
    #[serde(default, rename = "deniesCalls", skip_serializing_if = "std::ops::Not::not")]
    pub denies_calls: bool,
    /// Whether it covers all resources, because those of the write are unknown or too many.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfiltered: bool,
}

impl Impact {
    /// Whether the write is in effect, apart from proxies that have not acknowledged it.
    pub fn is_applied(&self) -> bool {
        self.unapplied.is_empty()
            && (self.online > 0 || self.offline.is_empty() && self.outages.offline_meshes.is_empty())
    }
}

/// The name of a proxy's Dataplane.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ProxyName {
    /// Only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    pub name: String,
}

impl ProxyName {
    /// A proxy of the zone that responds.
    pub fn new(mesh: &str, name: &str) -> Self {
        Self { zone: String::new(), mesh: mesh.to_owned(), name: name.to_owned() }
    }
}

/// The outages that one replica sees, or the sum of several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Outages {
    /// Meshes whose services have or had Dataplanes, and that have no connected proxy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub offline_meshes: BTreeSet<Outage>,
    /// Services without a ready instance. Not reported for a single write.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unavailable_services: BTreeSet<Outage>,
}

/// A mesh or a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    /// Only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// The name of the service in its zone.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Whether the service has instances. Then it is not scaled to zero.
    #[serde(default, rename = "hasInstances", skip_serializing_if = "std::ops::Not::not")]
    pub has_instances: bool,
}
