//! The webhooks by which the API server asks this control plane.

use std::sync::Arc;

use anyhow::{Context, Result};
use kubernetes_client::KubernetesApi;
use model::Resource;
use status::{PeerClient, find_unsupported};
use store::Store;
use webhooks::{ControlPlaneWebhooks, ReplicaSupport, ReviewObserver};

use crate::settings::Settings;

/// Binds the port of the webhooks.
///
/// # Errors
/// If the port is taken, or there is no certificate.
pub(super) async fn bind(
    api: &KubernetesApi,
    store: Arc<dyn Store>,
    settings: &Settings,
    observer: Arc<dyn ReviewObserver>,
) -> Result<ControlPlaneWebhooks> {
    let quotas = Some((settings.quotas(), store));
    let bound = ControlPlaneWebhooks::bind(
        api,
        &settings.tree,
        settings.site(),
        xds::validate_resource,
        &settings.work_dir,
        quotas,
        Some(observer),
    )
    .await;
    bound.context("could not start the admission webhooks (runtime.kubernetes.admissionServer)")
}

/// Lets the webhooks ask the other replicas.
pub(crate) struct OtherReplicas(pub(crate) PeerClient);

impl std::fmt::Debug for OtherReplicas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OtherReplicas")
    }
}

#[async_trait::async_trait]
impl ReplicaSupport for OtherReplicas {
    async fn explain_unsupported(&self, resource: &Resource) -> Option<String> {
        Some(find_unsupported(&self.0, &[(&resource.key, &resource.spec)]).await?.message)
    }
}
