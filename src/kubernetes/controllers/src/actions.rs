//! The effects of controllers other than writing resources: objects of users are marked, and sidecars end.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::objects::ObjectMeta;
use model::Resource;
use serde_json::{Map, Value, json};

/// Reaches the proxies of Pods.
#[async_trait]
pub trait Sidecars: Send + Sync + 'static {
    /// Asks the proxy of a Dataplane to end, and with it its container.
    ///
    /// # Errors
    /// [`SidecarAway`] when it does not answer. It may have ended already.
    async fn end(&self, dataplane: &Arc<Resource>) -> Result<(), SidecarAway>;
}

/// A proxy that could not be asked, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SidecarAway(pub String);

/// Something that an object needs.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Give a Service these annotations, with the value `true`.
    Annotate { namespace: String, name: String, keys: Vec<&'static str> },
    /// End the sidecar of a finished Pod, so that its Job completes.
    EndSidecar(Arc<Resource>),
    /// Delete the Pod of a gateway that has no proxy, so that its ReplicaSet creates one that has.
    DeletePod(ObjectMeta),
    /// Replace the taints of a Node that still has this version.
    Taint { node: String, version: String, taints: Vec<Value> },
}

/// Names only the object, for the log: its content can be large.
impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Annotate { namespace, name, .. } => write!(f, "annotate Service {namespace}/{name}"),
            Self::EndSidecar(dataplane) => write!(f, "end the sidecar of {}", dataplane.key.name),
            Self::DeletePod(pod) => write!(f, "delete Pod {}/{}", pod.namespace, pod.name),
            Self::Taint { node, .. } => write!(f, "change the taints of Node {node}"),
        }
    }
}

/// Why an action failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActionError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Sidecar(#[from] SidecarAway),
}

impl ActionError {
    /// How long the API server wants to be left alone.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        if let Self::Api(error) = self { error.retry_after() } else { None }
    }
}

impl Action {
    pub(crate) async fn perform(&self, api: &KubernetesApi, sidecars: &dyn Sidecars) -> Result<(), ActionError> {
        match self {
            Self::Annotate { namespace, name, keys } => {
                let annotations: Map<_, _> = keys.iter().map(|key| ((*key).to_owned(), "true".into())).collect();
                let path = format!("/api/v1/namespaces/{namespace}/services/{name}");
                mark(api, &path, &json!({"metadata": {"annotations": annotations}})).await?;
            }
            Self::EndSidecar(dataplane) => {
                sidecars.end(dataplane).await?;
                tracing::info!(name = %dataplane.key.name, "ended the sidecar of a finished Pod");
            }
            Self::DeletePod(ObjectMeta { namespace, name, uid, .. }) => {
                let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
                ignore_unwritable(&path, api.delete(&path, json!({"uid": uid})).await)?;
            }
            Self::Taint { node, version, taints } => {
                let changes = json!({"metadata": {"resourceVersion": version}, "spec": {"taints": taints}});
                mark(api, &format!("/api/v1/nodes/{node}"), &changes).await?;
                tracing::info!(node, "changed the taint that keeps Pods away from nodes without the CNI plugin");
            }
        }
        Ok(())
    }
}

/// Changes an object of somebody else.
async fn mark(api: &KubernetesApi, path: &str, changes: &Value) -> Result<(), ApiError> {
    ignore_unwritable(path, api.merge::<serde::de::IgnoredAny>(path, changes).await)
}

/// Accepts that an object was deleted, or is in a namespace where the control plane may not write.
fn ignore_unwritable<T>(path: &str, answer: Result<T, ApiError>) -> Result<(), ApiError> {
    match answer {
        Err(error) if error.status().is_some_and(|status| [403, 404].contains(&status.code)) => {
            tracing::debug!(path, %error, "an object is not changed");
            Ok(())
        }
        answer => answer.map(drop),
    }
}
