//! The kinds and fields that release 0.1.0 lacks. Replicas and zones tell each other which of them they have, because a control
//! plane ignores what it does not know, and that can widen a permission.

use std::collections::BTreeSet;

use super::{
    KINDS, MESH_CIRCUIT_BREAKER, MESH_LOAD_BALANCING_STRATEGY, MESH_ROLLOUT, MESH_SERVICE, MESH_TRAFFIC_PERMISSION,
};
use crate::descriptor::{Kind, Since};
use crate::kinds::mesh_circuit_breaker::MeshCircuitBreaker;
use crate::kinds::mesh_load_balancing_strategy::MeshLoadBalancingStrategy;
use crate::kinds::mesh_rollout::MeshRollout;
use crate::kinds::mesh_service::MeshService;
use crate::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use crate::resource::Spec;

/// The fields that must not be ignored. Add a line for each new one; new kinds need none.
const FIELDS: [ReleaseFeature; 5] = [
    ReleaseFeature {
        name: "conditions of permissions",
        since: Since::Release0_2,
        kind: MESH_TRAFFIC_PERMISSION,
        is_used_by: has_conditions,
    },
    ReleaseFeature {
        name: "instances without a sidecar",
        since: Since::Release0_3,
        kind: MESH_SERVICE,
        is_used_by: |spec| spec.get::<MeshService>().is_some_and(|spec| !spec.instances_without_sidecar.is_empty()),
    },
    ReleaseFeature {
        name: "weights and stops of rollouts",
        since: Since::Release0_3,
        kind: MESH_ROLLOUT,
        is_used_by: |spec| {
            spec.get::<MeshRollout>().is_some_and(|it| it.strategy.backend.is_some() || it.stops.is_some())
        },
    },
    ReleaseFeature {
        name: "warm-up of instances",
        since: Since::Release0_3,
        kind: MESH_LOAD_BALANCING_STRATEGY,
        is_used_by: |spec| {
            spec.get::<MeshLoadBalancingStrategy>()
                .is_some_and(|it| it.to.iter().any(|to| to.default.warm_up.is_some()))
        },
    },
    ReleaseFeature {
        name: "ejection of slow endpoints",
        since: Since::Release0_3,
        kind: MESH_CIRCUIT_BREAKER,
        is_used_by: |spec| {
            spec.get::<MeshCircuitBreaker>()
                .is_some_and(|it| it.to.iter().any(|to| to.default.slow_threshold().is_some()))
        },
    },
];

/// A kind, or some fields of one.
#[derive(Clone, Copy, Debug)]
pub struct ReleaseFeature {
    /// Control planes exchange this name, so it never changes.
    pub name: &'static str,
    since: Since,
    /// The kind whose resources can use the feature.
    pub kind: Kind,
    /// Whether a spec of that kind uses the feature.
    pub is_used_by: fn(&Spec) -> bool,
}

/// All features of this release.
pub fn list_features() -> impl Iterator<Item = ReleaseFeature> {
    let new_kinds = KINDS.iter().filter(|kind| kind.since > Since::Release0_1);
    new_kinds
        .map(|&kind| ReleaseFeature { name: kind.name, since: kind.since, kind, is_used_by: |_| true })
        .chain(FIELDS)
}

fn has_conditions(spec: &Spec) -> bool {
    spec.get::<MeshTrafficPermission>().is_some_and(|spec| spec.entries().any(PermissionEntry::is_conditional))
}

/// The names of the features that a control plane has. The default is that of Kuma and of release 0.1.0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureSet(BTreeSet<String>);

impl FeatureSet {
    /// The features of this release.
    pub fn current() -> Self {
        list_features().map(|feature| feature.name.to_owned()).collect()
    }

    /// The features of an earlier release.
    pub fn for_release(release: Since) -> Self {
        list_features().filter(|feature| feature.since <= release).map(|feature| feature.name.to_owned()).collect()
    }

    /// The names, in alphabetical order.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }

    /// The features of this release that the set lacks.
    pub fn list_missing(&self) -> impl Iterator<Item = ReleaseFeature> {
        list_features().filter(|feature| !self.0.contains(feature.name))
    }

    /// Whether the control plane knows a kind. It is not meant for the kinds that only Kuma lacks.
    pub fn knows_kind(&self, kind: Kind) -> bool {
        kind.since <= Since::Release0_1 || self.0.contains(kind.name)
    }

    /// Whether the control plane knows a kind, and all fields that this spec of it uses.
    pub fn supports(&self, kind: Kind, spec: &Spec) -> bool {
        let mut missing_fields = FIELDS.iter().filter(|field| field.kind == kind && !self.0.contains(field.name));
        self.knows_kind(kind) && !missing_fields.any(|field| (field.is_used_by)(spec))
    }
}

impl FromIterator<String> for FeatureSet {
    fn from_iter<T: IntoIterator<Item = String>>(names: T) -> Self {
        Self(names.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_a_release_never_change() {
        assert_eq!(FeatureSet::for_release(Since::Release0_1), FeatureSet::default());
        assert_eq!(
            FeatureSet::for_release(Since::Release0_2).names().join(", "),
            "AccessRole, AccessRoleBinding, MeshExternalAuthorization, MeshGateway, MeshRequestAuthentication, MeshRollout, \
             conditions of permissions"
        );
    }
}
