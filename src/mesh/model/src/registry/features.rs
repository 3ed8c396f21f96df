//! The kinds and fields that release 0.1.0 lacks. Replicas and zones tell each other which of them they have, because a control
//! plane ignores what it does not know, and that can widen a permission.

use std::collections::BTreeSet;

use super::{
    ACCESS_ROLE, CONFIG, KINDS, MESH, MESH_CIRCUIT_BREAKER, MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_HTTP_ROUTE,
    MESH_LOAD_BALANCING_STRATEGY, MESH_ROLLOUT, MESH_SERVICE, MESH_TRAFFIC_PERMISSION,
};
use crate::descriptor::{Kind, Since};
use crate::kinds::access_role::{AccessCondition, AccessRole};
use crate::kinds::config::{Config, REVOKED_USER_TAG};
use crate::kinds::mesh::is_encrypted;
use crate::kinds::mesh_circuit_breaker::MeshCircuitBreaker;
use crate::kinds::mesh_external_service::MeshExternalService;
use crate::kinds::mesh_gateway::MeshGateway;
use crate::kinds::mesh_http_route::MeshHttpRoute;
use crate::kinds::mesh_load_balancing_strategy::MeshLoadBalancingStrategy;
use crate::kinds::mesh_rollout::MeshRollout;
use crate::kinds::mesh_service::MeshService;
use crate::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use crate::resource::Spec;

/// The name of the feature `includePlaintext` of permissions.
pub const PLAINTEXT_DENIALS: &str = "denials of plaintext callers";
/// The mode of a Mesh, with the defaults of an encrypted one.
const ENCRYPTED_MESHES: &str = "the mode of meshes";

/// The fields that must not be ignored. Add a line for each new one; new kinds need none.
const FIELDS: [ReleaseFeature; 12] = [
    ReleaseFeature { name: ENCRYPTED_MESHES, since: Since::Release0_4, kind: MESH, is_used_by: is_encrypted },
    ReleaseFeature {
        name: "conditions of permissions",
        since: Since::Release0_2,
        kind: MESH_TRAFFIC_PERMISSION,
        is_used_by: has_conditions,
    },
    ReleaseFeature {
        name: PLAINTEXT_DENIALS,
        since: Since::Release0_4,
        kind: MESH_TRAFFIC_PERMISSION,
        is_used_by: |spec| {
            spec.get::<MeshTrafficPermission>().is_some_and(|it| it.entries().any(PermissionEntry::denies_plaintext))
        },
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
    ReleaseFeature {
        name: "settings of gateway routes",
        since: Since::Release0_3,
        kind: MESH_HTTP_ROUTE,
        is_used_by: has_gateway_settings,
    },
    ReleaseFeature {
        name: "trusted proxies, TLS versions and ACME for routes",
        since: Since::Release0_3,
        kind: MESH_GATEWAY,
        is_used_by: has_listener_settings,
    },
    ReleaseFeature {
        name: "direct calls of gateways",
        since: Since::Release0_3,
        kind: MESH_EXTERNAL_SERVICE,
        is_used_by: |spec| spec.get::<MeshExternalService>().is_some_and(|it| !it.direct_gateways.is_empty()),
    },
    ReleaseFeature {
        name: "hostnames and backends of roles",
        since: Since::Release0_3,
        kind: ACCESS_ROLE,
        is_used_by: |spec| {
            let rules = spec.get::<AccessRole>().into_iter().flat_map(|role| &role.rules);
            rules.flat_map(|rule| &rule.when).any(AccessCondition::restricts_routes)
        },
    },
    ReleaseFeature {
        name: "revoked users",
        since: Since::Release0_3,
        kind: CONFIG,
        is_used_by: |spec| spec.get::<Config>().is_some_and(|it| it.config.starts_with(REVOKED_USER_TAG)),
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

/// Release 0.2 has `externalAuth`, but only in rules.
fn has_gateway_settings(spec: &Spec) -> bool {
    spec.get::<MeshHttpRoute>().into_iter().flat_map(|route| &route.to).any(|item| {
        let mut rules = item.rules.iter().map(|rule| &rule.default);
        item.default.is_some()
            || rules.any(|rule| {
                rule.gateway.list_fields().any(|field| field != "externalAuth")
                    || rule.direct_response.is_some()
                    || rule.list_path_changes().any(|path| path.replace_regex_match.is_some())
            })
    })
}

fn has_listener_settings(spec: &Spec) -> bool {
    spec.get::<MeshGateway>().into_iter().flat_map(|gateway| &gateway.conf.listeners).any(|listener| {
        !listener.trusted_proxies.is_empty()
            || listener.tls.as_ref().is_some_and(|tls| tls.min_version.is_some())
            || listener.acme_secret_prefix().is_some()
    })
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

    /// Whether the control plane lets the default identity and permission stand back for the identities of users.
    pub fn knows_encrypted_meshes(&self) -> bool {
        self.0.contains(ENCRYPTED_MESHES)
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
