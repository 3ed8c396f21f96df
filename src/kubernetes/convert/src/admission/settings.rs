//! What the operator sets, and what has to be known of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::mesh::MeshMode;
use model::labels::Site;
use model::{Document, Kind, Violations};

/// Checks a resource against the rules of its kind. A control plane passes `xds::validate_resource`; this crate cannot call that
/// itself, because `kuma-injector` must not contain Envoy's definitions.
pub type ResourceValidator = fn(Kind, &Document<'_>) -> Violations;

/// Parts of Kubernetes that write on behalf of others.
const OF_KUBERNETES: [&str; 2] = [
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:serviceaccount:kube-system:storage-version-migrator-controller",
];

/// The settings of the admission webhooks.
#[derive(Clone, Debug)]
pub struct AdmissionSettings {
    /// The control plane.
    pub site: Site,
    /// The namespace of the control plane.
    pub system_namespace: String,
    /// Who may write what belongs to others, the control plane itself among them.
    pub allowed_users: Vec<String>,
    /// Whether meshes and zones may be deleted while they are in use.
    pub allows_unsafe_delete: bool,
    /// Whether users may write Dataplanes, and change generated MeshServices, in the namespaces of applications.
    pub allows_user_addresses: bool,
    /// `policies.trustProducers`: whether all policies of a producer apply in the other namespaces of the zone.
    pub trusts_producers: bool,
    /// Whether resources survive their mesh.
    pub skips_mesh_owner: bool,
    /// Whether a namespace is in one mesh only.
    pub one_mesh_a_namespace: bool,
    /// The mode of a Mesh that is created without one; `None` if the control plane gives meshes no defaults.
    pub new_mesh_mode: Option<MeshMode>,
    /// The validation that the REST API and imports use too.
    pub validate: ResourceValidator,
}

impl AdmissionSettings {
    /// Whether a user may write what belongs to others.
    pub fn is_privileged(&self, user: &str) -> bool {
        OF_KUBERNETES.contains(&user) || self.allowed_users.iter().any(|allowed| allowed == user)
    }
}

/// What has to be known of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterState<'a> {
    /// The unique identifiers of all meshes, by name.
    pub meshes: &'a BTreeMap<String, String>,
    /// The meshes of all Dataplanes, by namespace.
    pub dataplane_meshes: &'a BTreeMap<String, BTreeSet<String>>,
    /// Zones whose control planes are connected.
    pub connected_zones: &'a BTreeSet<String>,
}
