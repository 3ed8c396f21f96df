//! The neighbors of a service, as the REST API returns them.

use std::collections::BTreeSet;

use model::Labels;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::{AccessDecision, AccessReason};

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
    /// It depends on the port or the instance.
    Mixed,
    /// A rule denies it, so that a further permission does not help.
    Denied,
    /// Nothing allows it.
    NotPermitted,
    /// The server has no ready proxy in the zones that answered.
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
    pub(super) fn new(party: CallParty, decisions: BTreeSet<PortDecision>) -> Self {
        let is_by_rule =
            |it: &PortDecision| matches!(it.access.reason, AccessReason::Denied | AccessReason::InvalidPermission);
        let access = match decisions.iter().filter(|it| it.access.allowed).count() {
            _ if decisions.is_empty() => CallAccess::Unknown,
            0 if decisions.iter().any(is_by_rule) => CallAccess::Denied,
            0 => CallAccess::NotPermitted,
            all if all == decisions.len() => CallAccess::Allowed,
            _ => CallAccess::Mixed,
        };
        Self { party, access, decisions }
    }
}

/// All possible callers of a service, and the services in its scope.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Neighbors {
    /// Allowed or not.
    pub callers: Vec<Neighbor>,
    /// Allowed or not.
    pub callees: Vec<Neighbor>,
}

impl Neighbors {
    /// Keeps the decisions of the zone that sent them. The permissions that it proposes select only its own proxies.
    #[must_use]
    pub fn confined_to(mut self, zone: &str) -> Self {
        for neighbor in self.callers.iter_mut().chain(&mut self.callees) {
            for mut decision in std::mem::take(&mut neighbor.decisions).into_iter().filter(|it| it.zone == zone) {
                if let Some(missing) = &mut decision.missing {
                    missing.labels.insert(model::labels::ZONE.to_owned(), zone.to_owned());
                }
                neighbor.decisions.insert(decision);
            }
        }
        self
    }

    /// Combines the decisions of zones. The lists are ordered by name.
    pub fn sum(zones: Vec<Self>) -> Self {
        let (callers, callees): (Vec<_>, Vec<_>) = zones.into_iter().map(|it| (it.callers, it.callees)).unzip();
        let [callers, callees] = [callers, callees].map(|lists| {
            let mut all = std::collections::BTreeMap::<_, BTreeSet<_>>::new();
            for neighbor in lists.into_iter().flatten() {
                all.entry(neighbor.party).or_default().extend(neighbor.decisions);
            }
            all.into_iter().map(|(party, decisions)| Neighbor::new(party, decisions)).collect()
        });
        Self { callers, callees }
    }
}
