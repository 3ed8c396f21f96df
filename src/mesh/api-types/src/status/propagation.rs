//! `/propagation`: which proxies run a revision.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Impact, NamedResource, UnreachablePeer, ZoneRefusal};

/// The body of `POST /propagation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PropagationRequest {
    /// The resources whose last changes are asked about; at least one.
    pub resources: Vec<NamedResource>,
}

/// Which proxies run a revision, over all replicas and zones.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PropagationTotal {
    /// The requested revision, or the newest.
    pub revision: u64,
    /// The newest revision that this replica has.
    pub current: u64,
    /// Whether everybody answered, and every connected proxy that the revision affects runs it. Clients that ask about
    /// one write also get `false` unless [`Impact::is_applied`].
    pub complete: bool,
    /// Sums over all replicas that answered.
    #[serde(flatten)]
    pub propagation: PropagationStatus,
    #[serde(flatten)]
    pub impact: Impact,
    /// Number of replicas that answered.
    pub replicas: usize,
    /// Number of zones that answered; absent if this is not a global control plane.
    pub zones: Option<usize>,
    /// What zones did not take of the revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_by_zones: Vec<RefusalOfZone>,
    /// Replicas and zones that did not answer. Nothing is known about their proxies.
    pub unknown: Vec<UnreachablePeer>,
}

impl PropagationTotal {
    /// The report for the revision `revision` if there is no proxy.
    pub fn empty(revision: u64, current: u64) -> Self {
        Self {
            revision,
            current,
            complete: true,
            propagation: PropagationStatus { folded: true, ..PropagationStatus::default() },
            impact: Impact::default(),
            replicas: 0,
            zones: None,
            refused_by_zones: Vec::new(),
            unknown: Vec::new(),
        }
    }

    /// Whether a proxy or a zone has rejected something.
    pub fn is_rejected(&self) -> bool {
        !self.propagation.rejected.is_empty() || !self.refused_by_zones.is_empty()
    }
}

/// A resource that a zone did not take.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusalOfZone {
    pub zone: String,
    #[serde(flatten)]
    pub refusal: ZoneRefusal,
}

/// Which proxies run a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PropagationStatus {
    /// Whether every mesh has processed the revision. Until then the counts are not final.
    pub folded: bool,
    /// Number of connected proxies that it affects.
    pub concerned: usize,
    /// Number of those that run it.
    pub acknowledged: usize,
    /// Their names, with `proxies=true`. A replica or zone that no longer knows the revision only counts its proxies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acknowledged_by: Vec<AcknowledgedNames>,
    /// Those that have not answered yet.
    pub pending: Vec<PendingProxyStatus>,
    /// Those that rejected part of their configuration.
    pub rejected: Vec<RejectingProxyStatus>,
}

/// The proxies of one mesh and replica that run a revision, by the names of their Dataplanes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AcknowledgedNames {
    /// Only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Those whose configuration it altered.
    pub altered: Vec<String>,
    /// Those for which that is unknown: they connected later, or the revision is too old.
    pub undetermined: Vec<String>,
}

/// A proxy that has not answered yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingProxyStatus {
    /// Its zone; only a global control plane tells it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Name of its Dataplane.
    pub name: String,
    /// How long it has been pending, in milliseconds.
    pub for_ms: u64,
}

/// A proxy that rejected part of its configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RejectingProxyStatus {
    /// Its zone; only a global control plane tells it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Name of its Dataplane.
    pub name: String,
    /// Envoy's error message.
    pub message: String,
    /// The policies and other resources that caused it, as far as known.
    pub origins: Vec<NamedResource>,
    /// Whether the causes are known, and the revision wrote none of them. It reached the proxy together with them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other_cause: bool,
}
