//! The API server as what webhooks read from: always fresh, at the price of a few requests for each review.

use std::time::Duration;

use async_trait::async_trait;
use kubernetes_client::{Collection, KubernetesApi, SmallObject, is_object_name};
use serde_json::Value;

use crate::cluster::{ClusterReadError, ClusterReader, DataplaneMeshes, ObjectType, PlacedDataplane, types};

/// How long a read is repeated. The API server waits 10 seconds for a webhook, so the review then fails with the cause.
const RETRY_LIMIT: Duration = Duration::from_secs(6);

#[async_trait]
impl ClusterReader for KubernetesApi {
    async fn get(&self, of: ObjectType, namespace: &str, name: &str) -> Result<Option<Value>, ClusterReadError> {
        // Names come from objects that nobody has checked yet, and everybody in the cluster can send a review.
        if !is_object_name(name) || !is_place(namespace) {
            return Ok(None);
        }
        let path = format!("{}/{name}", of.path(namespace));
        let found = self
            .retrying(RETRY_LIMIT)
            .find(&path)
            .await
            .map_err(|error| ClusterReadError { of, source: error.into() })?;
        Ok(found.map(|SmallObject(object)| object))
    }

    async fn list(&self, of: ObjectType, namespace: &str) -> Result<Vec<Value>, ClusterReadError> {
        if !is_place(namespace) {
            return Ok(Vec::new());
        }
        let objects = KubernetesApi::list(&self.retrying(RETRY_LIMIT), &Collection::new(of.path(namespace))).await;
        let objects = objects.map_err(|error| ClusterReadError { of, source: error.into() })?;
        Ok(objects.items.into_iter().map(|SmallObject(object)| object).collect())
    }

    async fn is_allowed(&self, review: Value) -> Result<bool, ClusterReadError> {
        let of = types::ACCESS_REVIEWS;
        let answer =
            self.retrying(RETRY_LIMIT).create::<Value>(&of.path(""), &serde_json::json!({"spec": review})).await;
        Ok(answer.map_err(|error| ClusterReadError { of, source: error.into() })?["status"]["allowed"] == true)
    }

    async fn dataplane_meshes(&self, namespace: &str) -> Result<DataplaneMeshes, ClusterReadError> {
        if !is_place(namespace) {
            return Ok(DataplaneMeshes::new());
        }
        let of = types::DATAPLANES;
        let list = KubernetesApi::list(&self.retrying(RETRY_LIMIT), &Collection::new(of.path(namespace))).await;
        list.map(|list| PlacedDataplane::meshes(list.items))
            .map_err(|error| ClusterReadError { of, source: error.into() })
    }
}

/// Whether this is a namespace, or empty, which means all of them.
fn is_place(namespace: &str) -> bool {
    namespace.is_empty() || is_object_name(namespace)
}
