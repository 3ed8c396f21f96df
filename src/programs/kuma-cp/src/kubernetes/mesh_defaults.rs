//! The default resources of each mesh that somebody creates: policies, and a key that signs dataplane tokens. An
//! annotation says that a mesh has got them, so that deleted ones do not come back.
//!
//! An imported mesh gets no policies: one that another control plane has served, or that was applied from an export.

use std::sync::Arc;

use anyhow::{Context, Result};
use identity::RsaPrivateKey;
use identity::token::{KeyRing, latest_signing_key};
use kubernetes_client::{Backoff, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use kubernetes_store::{KubernetesStore, while_leading};
use model::defaults::{IMPORT_NOTICE, is_default_policy, mesh_policies};
use model::kinds::mesh::Mesh;
use model::kinds::secret::Secret;
use model::labels::{self, LabelSubject};
use model::registry::{DATAPLANE, MESH, SECRET};
use model::{Key, Labels, Spec};
use serde::Deserialize;
use serde_json::{Value, json};
use store::{Leadership, Put, State, StatusChange, Store, Txn};
use tokio_util::sync::CancellationToken;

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

/// Gives each new mesh its defaults, while this control plane leads.
pub(super) async fn run(api: KubernetesApi, store: KubernetesStore, settings: Arc<Settings>, stop: CancellationToken) {
    let leading = while_leading(store.leadership(), |now| follow(&api, &store, &settings, now));
    stop.run_until_cancelled(leading).await;
}

async fn follow(api: &KubernetesApi, store: &KubernetesStore, settings: &Settings, now: Leadership) {
    let mut watcher = Watcher::<MeshObject>::new(api.clone(), Collection::new(MESHES));
    loop {
        let meshes = match watcher.next().await {
            WatchEvent::Relisted(list) => list.items,
            WatchEvent::Applied(mesh) => vec![mesh],
            WatchEvent::Deleted(_) => continue,
        };
        for mesh in meshes {
            let mut backoff = Backoff::default();
            while mesh.metadata.deletion_timestamp.is_none() {
                let Err(error) = complete(api, store, settings, &mesh, now).await else { break };
                let (name, reason) = (&mesh.metadata.name, format!("{error:#}"));
                tracing::warn!(mesh = name, reason, "could not create the default resources of a mesh, will retry");
                tokio::time::sleep(backoff.failed(None)).await;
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
    let spec = (MESH.codec.decode)(mesh.spec.clone()).unwrap_or(Spec::of(Mesh::default())?);
    let owner = Key::global(MESH, name);
    let mut txn = Txn::new().require_term(now.term);
    let state = store.snapshot();
    let secrets = state.in_mesh(SECRET, name).map(|secret| &**secret);
    let lacks_key = latest_signing_key(&KeyRing::dataplane(name), secrets).is_err_and(|error| error.is_not_found());
    // The key is written after the policies, so a mesh with a key has been set up before.
    let is_new = lacks_key && !mesh.metadata.is_marked() && !mesh.metadata.is_from_export();
    // Our own exports skip all default policies here, so those that they contain are not deleted.
    for put in policies(&owner, &spec, settings)? {
        if is_new && state.get(&put.key).is_none() {
            txn = txn.put_with(put);
        } else if mesh.metadata.is_from_export() && is_unused_default(&state, &put.key) {
            tracing::warn!(policy = %put.key, "deleting a default policy: {IMPORT_NOTICE}");
            txn = txn.delete(put.key);
        }
    }
    if lacks_key {
        let secret = KeyRing::dataplane(name).secret("1");
        let pem = tokio::task::spawn_blocking(|| RsaPrivateKey::generate()?.to_pem()).await??;
        txn = txn.put_owned(secret, Labels::new(), Spec::of(Secret::new(pem))?, owner);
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

/// Whether a key names an unedited default policy in a mesh without proxies.
fn is_unused_default(state: &State, key: &Key) -> bool {
    state.get(key).is_some_and(|policy| is_default_policy(policy))
        && state.in_mesh(DATAPLANE, &key.mesh).next().is_none()
}

fn policies(mesh: &Key, spec: &Spec, settings: &Settings) -> Result<Vec<Put>> {
    let skipped = spec.get::<Mesh>().map_or(&[][..], |mesh| mesh.skip_creating_initial_policies.as_slice());
    let puts = mesh_policies(&mesh.name, skipped).into_iter().map(|(kind, name, spec)| {
        let subject =
            LabelSubject { namespace: settings.own_namespace(), ..LabelSubject::new(kind, &spec, &mesh.name, &name) };
        let labels = labels::compute(&Labels::new(), &subject, &settings.site());
        let labels = labels.with_context(|| format!("labels of {kind} {name}"))?;
        let key = Key::new(kind, &mesh.name, &settings.stored_name(kind, &name));
        Ok(Put { key, labels, spec, status: StatusChange::Keep, owner: Some(mesh.clone()), times: None })
    });
    puts.collect()
}
