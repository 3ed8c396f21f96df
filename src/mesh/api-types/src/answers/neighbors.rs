//! `_neighbors` of a service: who may call it, and which services it may call.

use std::collections::BTreeSet;

use model::Labels;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{AccessDecision, AccessReason, UnreachablePeer};

/// Who may call a service, and which services it may call, as the permissions are configured.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceNeighbors {
    /// The workloads of the service, as `name[.namespace]@zone`.
    pub workloads: BTreeSet<String>,
    /// The workloads of the mesh, and other identities that a rule matches. Empty if the service has no ready proxy.
    pub callers: NeighborPage,
    /// The services in the scope of its proxies.
    pub callees: NeighborPage,
    /// Zones whose workloads and decisions are missing.
    pub unknown: Vec<UnreachablePeer>,
}

/// Neighbors, ordered by `access` and name.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NeighborPage {
    pub total: usize,
    /// How many of them are allowed on some port.
    pub allowed: usize,
    pub items: Vec<Neighbor>,
}

/// A caller, or a called service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallParty {
    /// `name[.namespace]` of a workload or service. Other callers have their SPIFFE ID, which ends in `*` if it is a prefix.
    pub name: String,
    /// Empty if it is unknown, and for services without a zone.
    pub zone: String,
    /// The identity of a caller; null for plaintext.
    pub spiffe_id: Option<String>,
    /// The identifier of the service, or of one service of the caller.
    pub service: Option<String>,
    /// Whether it is a workload, whose requests can be explained as those of `name@zone`.
    pub is_workload: bool,
}

/// What the proxies of one zone decide about calls to one port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct PortDecision {
    /// The identifier of the port.
    pub kri: String,
    /// Its number.
    pub port: u16,
    /// The zone of the proxies.
    pub zone: String,
    /// The decision and its rule.
    pub access: AccessDecision,
    /// The same in words.
    pub message: String,
    /// Set if only a permission is missing.
    pub missing: Option<MissingPermission>,
}

/// The fields of the narrowest MeshTrafficPermission for a call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MissingPermission {
    /// `targetRef.labels`: the Dataplanes of the server.
    pub labels: Labels,
    /// `targetRef.sectionName`: their inbound or listener.
    pub section_name: String,
    /// The server name to match, because a zone egress serves all external services.
    pub sni: Option<String>,
}

/// The sum of the decisions about a neighbor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum CallAccess {
    /// On all ports, by all known instances.
    Allowed,
    /// It depends on the port, the instance or the request.
    Mixed,
    /// A rule denies it, so that a further permission does not help.
    Denied,
    /// Nothing allows it.
    NotPermitted,
    /// The server has no ready proxy in the zones that answered.
    #[serde(other)]
    Unknown,
}

/// A caller or a called service, with the decisions about its calls.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Neighbor {
    /// Who it is.
    #[serde(flatten)]
    pub party: CallParty,
    /// The sum of the decisions.
    pub access: CallAccess,
    /// The distinct decisions.
    pub decisions: BTreeSet<PortDecision>,
}

impl Neighbor {
    /// Sums up the decisions.
    pub fn new(party: CallParty, decisions: BTreeSet<PortDecision>) -> Self {
        let is_by_rule = |it: &PortDecision| {
            matches!(it.access.reason, AccessReason::Denied | AccessReason::NotHttp | AccessReason::InvalidPermission)
        };
        let access = match decisions.iter().filter(|it| it.access.allowed).count() {
            _ if decisions.is_empty() => CallAccess::Unknown,
            0 if decisions.iter().any(is_by_rule) => CallAccess::Denied,
            0 => CallAccess::NotPermitted,
            _ if decisions.iter().any(|it| it.access.depends_on_request()) => CallAccess::Mixed,
            all if all == decisions.len() => CallAccess::Allowed,
            _ => CallAccess::Mixed,
        };
        Self { party, access, decisions }
    }
}
