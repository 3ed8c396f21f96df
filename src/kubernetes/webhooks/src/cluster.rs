//! What the webhooks read of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;

use async_trait::async_trait;
use kubernetes_convert::admission::Refusal;
use serde::Deserialize;
use serde_json::Value;

/// A type of objects, as the paths of the API server name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectType {
    /// Its API group; empty for Kubernetes' core.
    pub group: &'static str,
    /// The version of the group.
    pub version: &'static str,
    /// Its name in paths.
    pub plural: &'static str,
}

impl ObjectType {
    /// Where its objects are: in a namespace, or in all when `namespace` is empty.
    pub fn path(&self, namespace: &str) -> String {
        let Self { group, version, plural } = self;
        let api = if group.is_empty() { format!("/api/{version}") } else { format!("/apis/{group}/{version}") };
        if namespace.is_empty() { format!("{api}/{plural}") } else { format!("{api}/namespaces/{namespace}/{plural}") }
    }
}

impl fmt::Display for ObjectType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() { "" } else { "." };
        write!(f, "{}{dot}{}", self.plural, self.group)
    }
}

/// The types that webhooks read.
pub mod types {
    use super::ObjectType;

    const fn core(plural: &'static str) -> ObjectType {
        ObjectType { group: "", version: "v1", plural }
    }

    const fn kuma(plural: &'static str) -> ObjectType {
        ObjectType { group: model::crd::GROUP, version: model::crd::VERSION, plural }
    }

    const fn webhook(plural: &'static str) -> ObjectType {
        ObjectType { group: "admissionregistration.k8s.io", version: "v1", plural }
    }

    pub const ACCESS_REVIEWS: ObjectType =
        ObjectType { group: "authorization.k8s.io", version: "v1", plural: "subjectaccessreviews" };
    pub const CONFIG_MAPS: ObjectType = core("configmaps");
    pub const CONTAINER_PATCHES: ObjectType = kuma("containerpatches");
    pub const DATAPLANES: ObjectType = kuma("dataplanes");
    pub const LIMIT_RANGES: ObjectType = core("limitranges");
    pub const MESHES: ObjectType = kuma("meshes");
    pub const NAMESPACES: ObjectType = core("namespaces");
    pub const MUTATING_WEBHOOKS: ObjectType = webhook("mutatingwebhookconfigurations");
    pub const RESOURCE_QUOTAS: ObjectType = core("resourcequotas");
    pub const SECRETS: ObjectType = core("secrets");
    pub const SERVICES: ObjectType = core("services");
    pub const VALIDATING_WEBHOOKS: ObjectType = webhook("validatingwebhookconfigurations");
    pub const ZONE_INSIGHTS: ObjectType = kuma("zoneinsights");
}

/// Reads objects of the cluster, from the API server or from a cache of it. A cache may lag behind: then a Pod that is
/// created right after its namespace was labelled gets no sidecar.
#[async_trait]
pub trait ClusterReader: Send + Sync + 'static {
    /// An object; `None` when it does not exist. `namespace` is empty for cluster-scoped types.
    ///
    /// # Errors
    /// [`ClusterReadError`] when it is not known whether it exists.
    async fn get(&self, of: ObjectType, namespace: &str, name: &str) -> Result<Option<Value>, ClusterReadError>;

    /// The objects of a namespace, or of all when `namespace` is empty.
    ///
    /// # Errors
    /// [`ClusterReadError`] when they cannot be read.
    async fn list(&self, of: ObjectType, namespace: &str) -> Result<Vec<Value>, ClusterReadError>;

    /// Whether Kubernetes allows what the spec of a SubjectAccessReview describes. A reader that cannot ask says no.
    ///
    /// # Errors
    /// [`ClusterReadError`] when the API server does not answer.
    async fn is_allowed(&self, _review: Value) -> Result<bool, ClusterReadError> {
        Ok(false)
    }

    /// The meshes that have Dataplanes in a namespace, or in each when `namespace` is empty.
    ///
    /// # Errors
    /// [`ClusterReadError`] when they cannot be read.
    async fn dataplane_meshes(&self, namespace: &str) -> Result<DataplaneMeshes, ClusterReadError> {
        let dataplanes = self.list(types::DATAPLANES, namespace).await?;
        Ok(PlacedDataplane::meshes(dataplanes.iter().filter_map(|object| PlacedDataplane::deserialize(object).ok())))
    }
}

/// The meshes that have Dataplanes, by namespace.
pub type DataplaneMeshes = BTreeMap<String, BTreeSet<String>>;

/// Where a Dataplane is. A whole one needs a hundred times the memory.
#[derive(Deserialize)]
pub(crate) struct PlacedDataplane {
    mesh: Option<String>,
    metadata: PlacedMetadata,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PlacedMetadata {
    namespace: String,
    labels: MeshLabel,
}

#[derive(Default, Deserialize)]
struct MeshLabel {
    #[serde(rename = "kuma.io/mesh")]
    mesh: Option<String>,
}

impl PlacedDataplane {
    pub(crate) fn meshes(dataplanes: impl IntoIterator<Item = Self>) -> DataplaneMeshes {
        let mut meshes = DataplaneMeshes::new();
        for Self { mesh, metadata } in dataplanes {
            let mesh = mesh.or(metadata.labels.mesh).unwrap_or_else(|| "default".to_owned());
            meshes.entry(metadata.namespace).or_default().insert(mesh);
        }
        meshes
    }
}

/// Objects that could not be read: the API server was away, or it refused.
#[derive(Debug, thiserror::Error)]
#[error("could not read {of}: {source}")]
pub struct ClusterReadError {
    /// Their type.
    pub of: ObjectType,
    /// Why.
    pub source: Box<dyn Error + Send + Sync>,
}

/// The answer when it is not known whether a write may go on.
#[allow(clippy::needless_pass_by_value, reason = "it maps errors")]
pub(crate) fn unreadable(error: ClusterReadError) -> Refusal {
    Refusal::Failed { code: 503, message: error.to_string() }
}
