//! What an answer needs to know of the cluster: as little as possible is read for it.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes::admission::{AdmissionRequest, AdmissionSettings, ClusterState, WriteOperation, needs_mesh};
use kubernetes::objects::{MetadataView, ObjectMeta, read};
use model::kinds::zone_insight::ZoneInsight;
use model::labels;
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::cluster::{ClusterReadError, ClusterReader, types};

/// The part of the cluster that one request is about.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) namespace_labels: BTreeMap<String, String>,
    meshes: BTreeMap<String, String>,
    dataplane_meshes: BTreeMap<String, BTreeSet<String>>,
    connected_zones: BTreeSet<String>,
}

impl Facts {
    pub(crate) fn state(&self) -> ClusterState<'_> {
        ClusterState {
            meshes: &self.meshes,
            dataplane_meshes: &self.dataplane_meshes,
            connected_zones: &self.connected_zones,
        }
    }

    /// For the owner of a resource.
    pub(crate) async fn of_owner(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        facts.read_mesh(cluster, mesh(request.subject())).await?;
        Ok(facts)
    }

    /// For checks of a resource.
    pub(crate) async fn of_resource(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
        settings: &AdmissionSettings,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        let name = request.name.as_str();
        match (request.kind.kind.as_str(), request.operation) {
            ("Mesh", WriteOperation::Delete) => facts.read_dataplanes(cluster, "").await?,
            ("Zone", WriteOperation::Delete) => {
                let insight = cluster.get(types::ZONE_INSIGHTS, "", name).await?;
                if insight.is_some_and(|insight| is_online(&insight)) {
                    facts.connected_zones.insert(name.to_owned());
                }
            }
            _ if needs_mesh(request, settings) => facts.read_mesh(cluster, mesh(&request.object)).await?,
            _ => {}
        }
        Ok(facts)
    }

    /// For checks of a Pod.
    pub(crate) async fn of_pod(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        let namespace = request.namespace.as_str();
        facts.namespace_labels = namespace_labels(cluster, namespace).await?;
        facts.read_dataplanes(cluster, namespace).await?;
        Ok(facts)
    }

    async fn read_mesh(&mut self, cluster: &dyn ClusterReader, name: &str) -> Result<(), ClusterReadError> {
        if name.is_empty() {
            return Ok(());
        }
        if let Some(mesh) = cluster.get(types::MESHES, "", name).await? {
            self.meshes.insert(name.to_owned(), metadata(&mesh).uid);
        }
        Ok(())
    }

    async fn read_dataplanes(&mut self, cluster: &dyn ClusterReader, namespace: &str) -> Result<(), ClusterReadError> {
        // Lists can be long, and everybody can send a review. The semaphores are never closed.
        static OF_CLUSTER: Semaphore = Semaphore::const_new(1);
        static OF_NAMESPACE: Semaphore = Semaphore::const_new(2);
        let _permit = if namespace.is_empty() { &OF_CLUSTER } else { &OF_NAMESPACE }.acquire().await;
        for dataplane in cluster.list(types::DATAPLANES, namespace).await? {
            let meshes = self.dataplane_meshes.entry(metadata(&dataplane).namespace).or_default();
            meshes.insert(mesh(&dataplane).to_owned());
        }
        Ok(())
    }
}

/// The labels of a namespace; none when it does not exist.
pub(crate) async fn namespace_labels(
    cluster: &dyn ClusterReader,
    name: &str,
) -> Result<BTreeMap<String, String>, ClusterReadError> {
    let namespace = cluster.get(types::NAMESPACES, "", name).await?;
    Ok(namespace.map(|namespace| metadata(&namespace).labels).unwrap_or_default())
}

/// The mesh that a resource names: in a field or in a label, depending on its kind.
fn mesh(resource: &Value) -> &str {
    let of_label = || resource["metadata"]["labels"][labels::MESH].as_str();
    resource["mesh"].as_str().or_else(of_label).unwrap_or("default")
}

/// Metadata of an object that the API server gave; so they have their shape.
pub(crate) fn metadata(object: &Value) -> ObjectMeta {
    read::<MetadataView>(object).unwrap_or_default().metadata
}

fn is_online(insight: &Value) -> bool {
    read::<ZoneInsight>(&insight["spec"]).is_ok_and(|insight| insight.is_online())
}
