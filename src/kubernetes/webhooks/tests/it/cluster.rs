//! A cluster that is a list of objects.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use serde_json::{Value, json};
use webhooks::{ClusterReadError, ClusterReader, ObjectType, types};

/// Namespace of the control plane.
pub(crate) const SYSTEM: &str = "kuma-system";

pub(crate) struct Objects {
    objects: Vec<(ObjectType, Value)>,
    /// A type that the API server does not give.
    forbidden: Option<ObjectType>,
    /// The types of all requests so far.
    pub(crate) requested: Arc<Mutex<Vec<ObjectType>>>,
}

impl Objects {
    /// The namespace `shop` with sidecars, the mesh `default`, and what is installed with a control plane.
    pub(crate) fn installed() -> Self {
        let transparent_proxy = "redirect: {dns: {enabled: true, captureAll: true}}";
        let objects = vec![
            (
                types::NAMESPACES,
                json!({"metadata": {"name": "shop", "labels": {"kuma.io/sidecar-injection": "enabled"}}}),
            ),
            (types::MESHES, json!({"metadata": {"name": "default", "uid": "uid-of-default"}})),
            (
                types::CONFIG_MAPS,
                json!({"metadata": {"name": "kuma-transparent-proxy-config", "namespace": SYSTEM},
                "data": {"config.yaml": transparent_proxy}}),
            ),
            (
                types::CONTAINER_PATCHES,
                json!({"metadata": {"name": "quiet", "namespace": SYSTEM},
                "spec": {"sidecarPatch": [{"op": "add", "path": "/args/-", "value": "\"--quiet\""}]}}),
            ),
            (types::RESOURCE_QUOTAS, json!({"metadata": {"namespace": "shop"}, "spec": {"hard": {"limits.cpu": "8"}}})),
            (types::DATAPLANES, json!({"metadata": {"name": "web-1", "namespace": "shop"}, "mesh": "default"})),
            (
                types::ZONE_INSIGHTS,
                json!({"metadata": {"name": "east"},
                "spec": {"subscriptions": [{"id": "1", "connectTime": "2026-01-02T03:04:05Z"}]}}),
            ),
        ];
        Self { objects, forbidden: None, requested: Arc::default() }
    }

    pub(crate) fn without(mut self, forbidden: ObjectType) -> Self {
        self.forbidden = Some(forbidden);
        self
    }

    fn find(&self, of: ObjectType, namespace: &str) -> Result<Vec<&Value>, ClusterReadError> {
        self.requested.lock().unwrap().push(of);
        if self.forbidden == Some(of) {
            return Err(ClusterReadError { of, source: "forbidden: may not read it".into() });
        }
        let is_there = |object: &Value| namespace.is_empty() || object["metadata"]["namespace"] == namespace;
        let objects = self.objects.iter().filter(|(kind, object)| *kind == of && is_there(object));
        Ok(objects.map(|(_, object)| object).collect())
    }
}

#[async_trait]
impl ClusterReader for Objects {
    async fn get(&self, of: ObjectType, namespace: &str, name: &str) -> Result<Option<Value>, ClusterReadError> {
        Ok(self.find(of, namespace)?.into_iter().find(|object| object["metadata"]["name"] == name).cloned())
    }

    async fn list(&self, of: ObjectType, namespace: &str) -> Result<Vec<Value>, ClusterReadError> {
        Ok(self.find(of, namespace)?.into_iter().cloned().collect())
    }
}
