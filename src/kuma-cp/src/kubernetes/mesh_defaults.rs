//! The default resources of each mesh that somebody creates: policies, and a key that signs dataplane tokens. An
//! annotation says that a mesh has got them, so that deleted ones do not come back.

use std::sync::Arc;

use anyhow::{Context, Result};
use identity::RsaPrivateKey;
use identity::token::KeyRing;
use kubernetes_api::{Backoff, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use kubernetes_store::{KubernetesStore, while_leading};
use model::defaults::mesh_policies;
use model::kinds::mesh::Mesh;
use model::kinds::secret::Secret;
use model::labels::{self, LabelSubject};
use model::registry::MESH;
use model::{Key, Labels, Spec};
use serde::Deserialize;
use serde_json::{Value, json};
use store::{Leadership, Put, StatusChange, Store, Txn};
use tokio_util::sync::CancellationToken;

use crate::settings::Settings;

const MESHES: &str = "/apis/kuma.io/v1alpha1/meshes";
/// `true` on meshes that have got their defaults.
const GENERATED: &str = "k8s.kuma.io/mesh-defaults-generated";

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
    deletion_timestamp: Option<String>,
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
            let is_done = mesh.metadata.annotations.get(GENERATED).is_some_and(|value| value == "true");
            let mut backoff = Backoff::default();
            while !is_done && mesh.metadata.deletion_timestamp.is_none() {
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
    for put in policies(&owner, &spec, settings)?.into_iter().filter(|put| state.get(&put.key).is_none()) {
        txn = txn.put_with(put);
    }
    let secret = KeyRing::dataplane(name).secret("1");
    if state.get(&secret).is_none() {
        let pem = tokio::task::spawn_blocking(|| RsaPrivateKey::generate()?.to_pem()).await??;
        txn = txn.put_owned(secret, Labels::new(), Spec::of(Secret::new(pem))?, owner);
    }
    if !txn.is_empty() {
        store.commit(txn).await?;
    }
    let mark = json!({"metadata": {"annotations": {GENERATED: "true"}}});
    api.merge::<Value>(&format!("{MESHES}/{name}"), &mark).await?;
    tracing::info!(mesh = name, "the mesh has its default resources");
    Ok(())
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
