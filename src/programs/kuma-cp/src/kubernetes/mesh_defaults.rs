//! The default resources of each mesh that somebody creates: policies, and a key that signs dataplane tokens. An
//! annotation says that a mesh has got them, so that deleted ones do not come back.
//!
//! An imported mesh gets no policies: one that another control plane has served, or that was applied from an export.

use anyhow::Result;
use controllers::mesh_defaults::{DefaultPolicies, ReplacedPolicies, build_signing_key, lacks_signing_key};
use identity::RsaPrivateKey;
use kubernetes_client::{API_BACKOFF, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use kubernetes_store::KubernetesStore;
use model::defaults::IMPORT_NOTICE;
use model::kinds::mesh::Mesh;
use model::registry::MESH;
use model::{Labels, Spec};
use serde::Deserialize;
use serde_json::{Value, json};
use store::{Leadership, Store, Txn};

use crate::settings::Settings;

const MESHES: &str = "/apis/kuma.io/v1alpha1/meshes";
/// `true` on meshes that have got their defaults.
const GENERATED: &str = "k8s.kuma.io/mesh-defaults-generated";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A Mesh, as far as it matters here.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct MeshObject {
    metadata: MeshMetadata,
    spec: Value,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MeshMetadata {
    name: String,
    resource_version: String,
    annotations: Labels,
    creation_timestamp: Option<String>,
    deletion_timestamp: Option<String>,
}

impl MeshMetadata {
    fn is_marked(&self) -> bool {
        self.annotations.get(GENERATED).is_some_and(|value| value == "true")
    }

    /// Whether `kubectl apply` was given a manifest with the creation time of another object.
    fn is_from_export(&self) -> bool {
        let applied = self.annotations.get(LAST_APPLIED).and_then(|text| serde_json::from_str::<Value>(text).ok());
        let time = applied.as_ref().and_then(|manifest| manifest["metadata"]["creationTimestamp"].as_str());
        time.is_some() && time != self.creation_timestamp.as_deref()
    }
}

impl Watched for MeshObject {
    fn resource_version(&self) -> &str {
        &self.metadata.resource_version
    }
}

/// Gives each new mesh its defaults. Run it on the leader.
pub(crate) async fn run(api: &KubernetesApi, store: &KubernetesStore, settings: &Settings, now: Leadership) {
    let mut watcher = Watcher::<MeshObject>::new(api.clone(), Collection::new(MESHES));
    loop {
        let meshes = match watcher.next().await {
            WatchEvent::Relisted(list) => list.items,
            WatchEvent::Applied(mesh) => vec![mesh],
            WatchEvent::Deleted(_) => continue,
        };
        for mesh in meshes {
            let mut backoff = API_BACKOFF;
            while mesh.metadata.deletion_timestamp.is_none() {
                let Err(error) = complete(api, store, settings, &mesh, now).await else { break };
                let (name, reason) = (&mesh.metadata.name, format!("{error:#}"));
                tracing::warn!(mesh = name, reason, "could not create the default resources of a mesh, will retry");
                tokio::time::sleep(backoff.next_pause()).await;
            }
        }
    }
}

/// Creates what is missing, and marks the mesh.
async fn complete(
    api: &KubernetesApi,
    store: &KubernetesStore,
    settings: &Settings,
    mesh: &MeshObject,
    now: Leadership,
) -> Result<()> {
    let name = &mesh.metadata.name;
    let spec = (MESH.codec.decode)(mesh.spec.clone()).unwrap_or(Spec::from_typed(Mesh::default())?);
    let mut txn = Txn::new().require_term(now.term);
    let state = store.snapshot();
    let lacks_key = lacks_signing_key(&state, name);
    // The key is written after the policies, so a mesh with a key has been set up before.
    let is_new = lacks_key && !mesh.metadata.is_marked() && !mesh.metadata.is_from_export();
    // Our own exports skip all default policies in their spec, so those that they contain are not deleted.
    let defaults = DefaultPolicies { mesh: name, spec: Some(&spec), namespace: settings.own_namespace() };
    if is_new {
        let missing = defaults.build(&settings.site())?.into_iter().filter(|put| state.get(&put.key).is_none());
        txn = missing.fold(txn, Txn::put_with);
    } else if mesh.metadata.is_from_export()
        && let Some(ReplacedPolicies::Unused(policies)) = defaults.find_replaced(&state)
    {
        for policy in policies {
            tracing::warn!(%policy, "deleting a default policy: {IMPORT_NOTICE}");
            txn = txn.delete(policy);
        }
    }
    if lacks_key {
        let key = tokio::task::spawn_blocking(RsaPrivateKey::generate).await??;
        txn = txn.put_with(build_signing_key(name, &key)?);
    }
    if !txn.is_empty() {
        store.commit(txn).await?;
    }
    if mesh.metadata.is_marked() {
        return Ok(());
    }
    let mark = json!({"metadata": {"annotations": {GENERATED: "true"}}});
    api.merge::<Value>(&format!("{MESHES}/{name}"), &mark).await?;
    if is_new {
        tracing::info!(mesh = name, "the mesh has its default resources");
    } else {
        tracing::warn!(mesh = name, "{IMPORT_NOTICE}");
    }
    Ok(())
}
