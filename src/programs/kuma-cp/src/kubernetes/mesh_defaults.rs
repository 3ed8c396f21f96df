//! The default resources of each mesh that somebody creates: its mode, policies, an identity, and a key that signs dataplane
//! tokens. Annotations say that a mesh has got them, so that deleted ones do not come back.
//!
//! An imported mesh gets no policies: one that another control plane has served, or that was applied from an export.

use std::collections::BTreeSet;

use anyhow::Result;
use controllers::mesh_defaults::{DefaultPolicies, MeshChange, ReplacedPolicies, build_signing_key, lacks_signing_key};
use identity::RsaPrivateKey;
use kubernetes_client::{API_BACKOFF, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use kubernetes_convert::admission::{DEFAULTS_GENERATED, MeshOrigin};
use kubernetes_store::KubernetesStore;
use model::defaults::IMPORT_NOTICE;
use model::kinds::mesh::{Mesh, MeshMode, is_encrypted};
use model::registry::MESH;
use model::{Labels, Spec};
use serde::Deserialize;
use serde_json::{Value, json};
use store::{Leadership, Store, Txn};

use crate::settings::Settings;

const MESHES: &str = "/apis/kuma.io/v1alpha1/meshes";
/// `true` on meshes that have got the default identity and permission, because they have the mode `Encrypted`.
const ENCRYPTED: &str = "k8s.kuma.io/mesh-security-generated";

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
                let name = &mesh.metadata.name;
                let reason = format!("{error:#}");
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
    let path = format!("{MESHES}/{name}");
    let spec = (MESH.codec.decode)(mesh.spec.clone()).unwrap_or(Spec::from_typed(Mesh::default())?);
    let state = store.snapshot();
    let lacks_key = lacks_signing_key(&state, name);
    let origin = MeshOrigin::read(&mesh.metadata.annotations, mesh.metadata.creation_timestamp.as_deref());
    // The key is written after the policies, so a mesh with a key has been set up before.
    let is_new = lacks_key && origin.is_new();
    // Our own exports skip all default policies in their spec, so those that they contain are not deleted.
    let defaults = DefaultPolicies { mesh: name, spec: Some(&spec), namespace: settings.own_namespace() };
    let replaced = match origin.exported_spec.as_ref().and_then(|_| defaults.find_replaced(&state)) {
        Some(ReplacedPolicies::Unused(policies)) => policies,
        Some(ReplacedPolicies::InUse(_)) | None => Vec::new(),
    };
    // The webhook gives a new Mesh its mode, except for privileged users. A new mode causes another event, with which the work continues.
    let mode = MeshMode::from_spec(&spec);
    let exported_mode = origin.exported_spec.and_then(|spec| spec.mode);
    if is_new && mode.is_none() {
        api.merge::<Value>(&path, &json!({"spec": {"mode": settings.new_mesh_mode}})).await?;
        return Ok(());
    } else if !replaced.is_empty() && mode.is_some() && exported_mode.is_none() {
        api.merge::<Value>(&path, &json!({"spec": {"mode": null}})).await?;
        return Ok(());
    }

    replaced.iter().for_each(|policy| tracing::warn!(%policy, "deleting a default policy: {IMPORT_NOTICE}"));
    let mut deleted = BTreeSet::from_iter(replaced);
    let was_encrypted = mesh.metadata.annotations.get(ENCRYPTED).is_some_and(|value| value == "true");
    let change = match exported_mode {
        _ if is_new => MeshChange::Created,
        Some(MeshMode::Encrypted) => MeshChange::Imported { was_encrypted },
        _ => MeshChange::Updated { was_encrypted },
    };
    let writes = defaults.follow(change, &state, &settings.site())?;
    let mut txn = writes.puts.into_iter().fold(Txn::new().require_term(now.term), Txn::put_with);
    deleted.extend(writes.deletions);
    txn = deleted.into_iter().fold(txn, Txn::delete);
    if lacks_key {
        let key = tokio::task::spawn_blocking(RsaPrivateKey::generate).await??;
        txn = txn.put_with(build_signing_key(name, &key)?);
    }
    if !txn.is_empty() {
        store.commit(txn).await?;
    }
    if origin.has_defaults && was_encrypted == is_encrypted(&spec) {
        return Ok(());
    }
    let marks = json!({DEFAULTS_GENERATED: "true", ENCRYPTED: is_encrypted(&spec).then_some("true")});
    api.merge::<Value>(&path, &json!({"metadata": {"annotations": marks}})).await?;
    if is_new {
        tracing::info!(mesh = name, "the mesh has its default resources");
    } else if !origin.has_defaults {
        tracing::warn!(mesh = name, "{IMPORT_NOTICE}");
    }
    Ok(())
}
