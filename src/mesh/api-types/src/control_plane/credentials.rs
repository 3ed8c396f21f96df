//! `GET /meshes/{mesh}/_identity`: what expires when, and who trusts whom.

use std::collections::BTreeSet;

use model::kinds::mesh_trust::rollout::TrustStage;
use model::{Labels, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{NamedResource, UnappliedStatus, UnreachablePeer, Verdict};

/// The credentials and trust domains of a mesh.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct IdentityReport {
    #[serde(default)]
    #[schemars(!default)]
    pub verdict: Verdict,
    /// The number of Dataplanes.
    pub proxies: usize,
    /// The number of those that no MeshIdentity selects.
    pub without_identity: usize,
    /// The `matchLabels` of deleted or edited MeshIdentities. The default permission does not apply to their proxies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_selectors: Vec<Labels>,
    /// Those of the mesh, its connected proxies and the control planes, most urgent first.
    pub credentials: Vec<CredentialGroup>,
    pub trust_domains: Vec<TrustDomainSummary>,
    /// Whether the CA of this control plane is being replaced.
    pub rotating_control_plane_ca: bool,
    /// One for each reason.
    pub faults: Vec<IdentityFault>,
    /// Replicas and zones that did not report their credentials.
    pub unknown: Vec<UnreachablePeer>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrustDomainSummary {
    pub name: String,
    /// The names of its MeshTrusts.
    pub trusts: Vec<String>,
    /// Whether all proxies of the mesh that this control plane manages trust it.
    pub everywhere: bool,
    /// The zones that have a MeshTrust of their own for it; only set by a global control plane.
    pub zones: BTreeSet<String>,
    /// The earliest stage of a new CA that is in progress.
    #[serde(deserialize_with = "Option::deserialize")]
    pub stage: Option<TrustStage>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IdentityFault {
    pub total: usize,
    pub warning: bool,
    pub first: UnappliedStatus,
}

/// One credential, or those of all proxies with one type, state, mesh and zone.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CredentialGroup {
    /// Such as `mesh CA` or `dataplane token`.
    pub credential: String,
    /// Only set by a global control plane.
    pub zone: String,
    pub state: CredentialState,
    /// The number of proxies with such a credential; 0 if it does not belong to a proxy.
    pub proxies: usize,
    /// When the first one expires, in RFC 3339.
    #[schemars(with = "String")]
    pub expires: Timestamp,
    /// The resource that depends on the first one.
    pub resource: NamedResource,
    /// How to renew it.
    pub remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum CredentialState {
    Expired,
    NotYetValid,
    Expiring,
    Valid,
    /// A state of a newer release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}
