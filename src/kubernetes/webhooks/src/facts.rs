//! What an answer needs to know of the cluster: as little as possible is read for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use kubernetes_convert::admission::{AdmissionRequest, AdmissionSettings, ClusterState, WriteOperation, needs_mesh};
use kubernetes_convert::objects::{MetadataView, ObjectMeta, read};
use model::Labels;
use model::kinds::zone_insight::ZoneInsight;
use model::labels;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::cluster::{ClusterReadError, ClusterReader, DataplaneMeshes, types};

/// The part of the cluster that one request is about.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) namespace_labels: Labels,
    meshes: BTreeMap<String, String>,
    dataplane_meshes: Arc<DataplaneMeshes>,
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
    pub(crate) async fn read_for_owner(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        facts.read_mesh(cluster, mesh(request.subject())).await?;
        Ok(facts)
    }

    /// For checks of a resource.
    pub(crate) async fn read_for_resource(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
        settings: &AdmissionSettings,
        lists: &SharedLists,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        let name = request.name.as_str();
        match (request.kind.kind.as_str(), request.operation) {
            ("Mesh", WriteOperation::Delete) => facts.dataplane_meshes = lists.next(cluster).await?,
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
    pub(crate) async fn read_for_pod(
        cluster: &dyn ClusterReader,
        request: &AdmissionRequest,
    ) -> Result<Self, ClusterReadError> {
        let mut facts = Self::default();
        let namespace = request.namespace.as_str();
        facts.namespace_labels = namespace_labels(cluster, namespace).await?;
        // Lists can be long, and everybody can send a review. The semaphore is never closed.
        static LISTS: Semaphore = Semaphore::const_new(2);
        let _permit = LISTS.acquire().await;
        facts.dataplane_meshes = Arc::new(cluster.dataplane_meshes(namespace).await?);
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
}

/// Lists the Dataplanes of the cluster, one list at a time. Everybody can send a review, so those that wait share the next list.
#[derive(Debug)]
pub(crate) struct SharedLists {
    turn: Semaphore,
    /// The last list, and when it began.
    last: Mutex<Option<(Instant, Arc<DataplaneMeshes>)>>,
}

impl SharedLists {
    pub(crate) fn new() -> Self {
        Self { turn: Semaphore::new(1), last: Mutex::default() }
    }

    /// The result of a list that begins after this call.
    async fn next(&self, cluster: &dyn ClusterReader) -> Result<Arc<DataplaneMeshes>, ClusterReadError> {
        let asked = Instant::now();
        let last = || self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let _turn = self.turn.acquire().await;
        if let Some((_, meshes)) = last().clone().filter(|(began, _)| *began > asked) {
            return Ok(meshes);
        }
        let began = Instant::now();
        let meshes = Arc::new(cluster.dataplane_meshes("").await?);
        *last() = Some((began, Arc::clone(&meshes)));
        Ok(meshes)
    }
}

/// The labels of a namespace; none when it does not exist.
pub(crate) async fn namespace_labels(cluster: &dyn ClusterReader, name: &str) -> Result<Labels, ClusterReadError> {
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::cluster::ObjectType;

    /// Counts lists.
    struct Counting(AtomicUsize);

    #[async_trait::async_trait]
    impl ClusterReader for Counting {
        async fn get(&self, _: ObjectType, _: &str, _: &str) -> Result<Option<Value>, ClusterReadError> {
            Ok(None)
        }

        async fn list(&self, _: ObjectType, _: &str) -> Result<Vec<Value>, ClusterReadError> {
            self.0.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
            Ok(Vec::new())
        }
    }

    #[tokio::test]
    async fn reviews_that_wait_share_one_list_of_dataplanes() {
        let cluster = Counting(AtomicUsize::new(0));
        let lists = SharedLists::new();
        futures::future::try_join_all((0..20).map(|_| lists.next(&cluster))).await.unwrap();
        assert_eq!(cluster.0.load(Ordering::Relaxed), 2, "the first one began before the others came");
    }
}
