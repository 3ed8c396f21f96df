//! What the reconciliation of all kinds shares.

use std::collections::BTreeMap;

use kubernetes_client::KubernetesApi;
use kubernetes_convert::controllers::gateway_api::gateways::InfrastructureKind;
use kubernetes_convert::objects::ObjectMeta;
use kubernetes_store::KubernetesStore;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::discovery::ServedKinds;
use super::sources::SourceCache;
use crate::settings::KubernetesControllerSettings;
use crate::write::WriteError;

pub(super) struct Reconciler<'a> {
    pub(super) api: &'a KubernetesApi,
    pub(super) store: &'a KubernetesStore,
    pub(super) settings: &'a KubernetesControllerSettings,
    pub(super) served: &'a ServedKinds,
    pub(super) sources: SourceCache,
    /// By the name of a MeshGateway: what was last applied, and to which resource version.
    pub(super) applied: BTreeMap<(String, InfrastructureKind), (Value, String)>,
}

/// The time for new conditions.
pub(super) fn format_now() -> String {
    clock::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

impl Reconciler<'_> {
    /// Does nothing without a new status. After a conflict, the watch brings the newer object.
    pub(super) async fn write_status(
        &mut self,
        plural: &str,
        object: &ObjectMeta,
        status: Option<impl Serialize>,
    ) -> Result<(), WriteError> {
        let Some((status, version)) = status.zip(self.served.versions.get(plural)) else { return Ok(()) };
        let scope =
            if object.namespace.is_empty() { String::new() } else { format!("/namespaces/{}", object.namespace) };
        let path = format!("/apis/{version}{scope}/{plural}/{}/status", object.name);
        let patch = json!({"metadata": {"resourceVersion": object.resource_version}, "status": status});
        match self.api.merge::<IgnoredAny>(&path, &patch).await {
            Err(error) if !error.status().is_some_and(|it| it.is_conflict() || it.is_not_found()) => Err(error.into()),
            _ => Ok(()),
        }
    }
}
