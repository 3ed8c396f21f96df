//! Finds the destinations that an item of `to` refers to.

use std::sync::Arc;

use model::kinds::target_ref::{RefKind, TargetRef};
use model::{Labels, registry};

use crate::destinations::{PolicyTarget, PolicyTargets};
use crate::policy::{Policy, PolicyRole};
use crate::target_ref::service_kind;

/// What an item of `to` refers to.
#[derive(Debug)]
pub(crate) enum Resolved {
    /// All destinations of the mesh.
    Mesh,
    /// These destinations, or of each the port with this section name.
    Destinations(Vec<Arc<PolicyTarget>>, Arc<str>),
}

/// What an item of `to` refers to; `None` for the whole mesh.
pub fn targets_of(policy: &Policy, target: &TargetRef, all: &PolicyTargets) -> Option<Vec<Arc<PolicyTarget>>> {
    match resolve(policy, target, all) {
        Resolved::Mesh => None,
        Resolved::Destinations(found, _) => Some(found),
    }
}

/// Whether an item of `to` refers to no existing destination.
pub(crate) fn selects_nothing(policy: &Policy, target: &TargetRef, destinations: &PolicyTargets) -> bool {
    targets_of(policy, target, destinations).is_some_and(|found| found.is_empty())
}

pub(crate) fn resolve(policy: &Policy, target: &TargetRef, destinations: &PolicyTargets) -> Resolved {
    let section: Arc<str> = target.section().unwrap_or_default().into();
    let kind = match &target.kind {
        RefKind::Mesh => return Resolved::Mesh,
        RefKind::MeshHttpRoute => Some(registry::MESH_HTTP_ROUTE),
        other => service_kind(other),
    };
    let labels = wanted_labels(policy, target);
    let mut found = kind.map(|kind| destinations.select(kind, &labels)).unwrap_or_default();
    match target.kind {
        RefKind::MeshService | RefKind::MeshMultiZoneService if !section.is_empty() => {
            found.retain(|destination| destination.port_of_policy(&section).is_some());
            Resolved::Destinations(found, section)
        }
        _ => Resolved::Destinations(found, "".into()),
    }
}

/// The policy of a producer applies to services in its own namespace, so a name without a namespace refers
/// to that one. (Kuma applies it to all services with this name.)
fn wanted_labels(policy: &Policy, target: &TargetRef) -> Labels {
    let mut labels = target.labels.clone().unwrap_or_default();
    if policy.role == PolicyRole::Producer
        && !policy.kri.namespace.is_empty()
        && target.label("k8s.kuma.io/namespace").is_none()
    {
        labels.insert("k8s.kuma.io/namespace".to_owned(), policy.kri.namespace.to_string());
    }
    labels
}
