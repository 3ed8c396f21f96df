//! The default resources of a new mesh: a signing key for dataplane tokens, and default policies.

use identity::RsaPrivateKey;
use identity::token::{KeyRing, secret_spec};
use model::defaults::mesh_policies;
use model::kinds::mesh::Mesh;
use model::labels::{self, LabelSubject};
use model::{Key, Labels, Spec};
use store::{Put, StatusChange};

use crate::request::call::Call;

/// The default resources of the mesh at `mesh`, in the order in which they are written.
pub(crate) async fn of(call: &Call, mesh: &Key, spec: &Spec) -> Result<Vec<Put>, String> {
    let site = &call.settings().site;
    let mut puts = vec![signing_key(call, mesh).await?];
    let skipped = spec.get::<Mesh>().map_or(&[][..], |mesh| mesh.skip_creating_initial_policies.as_slice());
    for (kind, name, spec) in mesh_policies(&mesh.name, skipped) {
        let key = Key::new(kind, &mesh.name, &name);
        let subject = LabelSubject::new(kind, &spec, &key.mesh, &key.name);
        let labels = labels::compute(&Labels::new(), &subject, site).map_err(|e| e.to_string())?;
        puts.push(put(mesh, key, labels, spec));
    }
    Ok(puts)
}

/// A new key that signs the dataplane tokens of the mesh at `mesh`.
pub(crate) async fn signing_key(call: &Call, mesh: &Key) -> Result<Put, String> {
    // Making an RSA key takes several hundred milliseconds.
    let key = call.compute(RsaPrivateKey::generate).await.map_err(|e| e.to_string())?;
    let pem = key.and_then(|key| key.to_pem()).map_err(|e| e.to_string())?;
    let secret = KeyRing::dataplane(&mesh.name).secret("1");
    let spec = secret.kind.codec.admit(secret_spec(pem.as_bytes())).map_err(|e| e.to_string())?;
    Ok(put(mesh, secret, Labels::new(), spec))
}

fn put(mesh: &Key, key: Key, labels: Labels, spec: Spec) -> Put {
    Put { key, labels, spec, status: StatusChange::Keep, owner: Some(mesh.clone()), times: None }
}
