//! The default resources of a new mesh: a signing key for dataplane tokens, and default policies.
//!
//! A Mesh with the `creationTime` of another control plane is imported. It gets no policies, so it stays as closed as it was.

use identity::RsaPrivateKey;
use identity::token::{KeyRing, secret_spec};
use model::defaults::{IMPORT_NOTICE, is_default_policy, mesh_policies};
use model::document::Submission;
use model::kinds::mesh::Mesh;
use model::labels::{self, LabelSubject};
use model::registry::DATAPLANE;
use model::{Key, Labels, Spec};
use store::{Put, State, StatusChange, Txn};

use super::write::Checked;
use crate::request::call::Call;

/// Adds what accompanies the write of a Mesh to its transaction. A new mesh gets its default resources.
pub(super) async fn add(
    call: &Call,
    mesh: &Key,
    body: &Submission,
    state: &State,
    mut checked: Checked,
) -> Result<Checked, String> {
    let stored = state.get(mesh);
    let own_time = stored.map(|stored| stored.meta.creation_time.as_second());
    let is_imported = body.creation_time.is_some_and(|time| Some(time.as_second()) != own_time);
    if stored.is_none() && call.if_match.is_none() {
        checked.txn = checked.txn.put_with(signing_key(call, mesh).await?);
        if is_imported {
            checked.warnings.push(IMPORT_NOTICE.to_owned());
        } else {
            checked.txn = policies(call, mesh, &body.spec)?.into_iter().fold(checked.txn, Txn::put_with);
        }
    } else if is_imported {
        return Ok(replace_by_import(mesh, state, checked));
    }
    Ok(checked)
}

/// An import often replaces the mesh `default`, which the control plane has created. Its default policies are deleted,
/// unless proxies already depend on them.
fn replace_by_import(mesh: &Key, state: &State, mut checked: Checked) -> Checked {
    let keys = mesh_policies(&mesh.name, &[]).into_iter().map(|(kind, name, _)| Key::new(kind, &mesh.name, &name));
    let defaults: Vec<_> = keys.filter(|key| state.get(key).is_some_and(|policy| is_default_policy(policy))).collect();
    if defaults.is_empty() {
        return checked;
    }
    let names = defaults.iter().map(|key| &*key.name).collect::<Vec<_>>().join(", ");
    if state.in_mesh(DATAPLANE, &mesh.name).next().is_some() {
        checked.warnings.push(format!(
            "the mesh has proxies, so it keeps its default policies. Delete those that the imported mesh did not have: {names}"
        ));
    } else {
        checked.warnings.push(format!("deleted {names}: {IMPORT_NOTICE}"));
        checked.txn =
            defaults.into_iter().fold(checked.txn, |txn, key| txn.require_as_in(state, key.clone()).delete(key));
    }
    checked
}

fn policies(call: &Call, mesh: &Key, spec: &Spec) -> Result<Vec<Put>, String> {
    let skipped = spec.get::<Mesh>().map_or(&[][..], |mesh| mesh.skip_creating_initial_policies.as_slice());
    let puts = mesh_policies(&mesh.name, skipped).into_iter().map(|(kind, name, spec)| {
        let key = Key::new(kind, &mesh.name, &name);
        let subject = LabelSubject::new(kind, &spec, &key.mesh, &key.name);
        let labels = labels::compute(&Labels::new(), &subject, &call.settings().site).map_err(|e| e.to_string())?;
        Ok(put(mesh, key, labels, spec))
    });
    puts.collect()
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
