//! Adds the mode and the default resources of a mesh to its write.
//!
//! A Mesh with the `creationTime` of another control plane is imported. It gets no policies, so it stays as closed as it was.

use std::collections::BTreeSet;

use controllers::mesh_defaults::{DefaultPolicies, MeshChange, ReplacedPolicies, build_signing_key};
use identity::RsaPrivateKey;
use model::defaults::IMPORT_NOTICE;
use model::document::Submission;
use model::kinds::mesh::{Mesh, MeshMode, is_encrypted};
use model::{Key, Spec};
use store::{Put, State, Txn};

use super::write::Checked;
use crate::request::call::Call;
use crate::response::errors::Problem;

const DECRYPTED: &str =
    "this ends the mode Encrypted: every client can call the proxies that no MeshIdentity selects, without mTLS";

/// The spec to store for a Mesh. Without a mode it keeps the stored one, and a new mesh gets the default. An import that replaces
/// an unused mesh gets none, as it had none.
pub(super) fn fill_mode(call: &Call, key: &Key, body: &Submission, state: &State) -> Result<Spec, serde_json::Error> {
    let Some(mesh) = body.spec.get::<Mesh>().filter(|mesh| mesh.mode.is_none()) else { return Ok(body.spec.clone()) };
    let defaults = DefaultPolicies { mesh: &key.name, spec: None, namespace: None };
    let is_unused = || matches!(defaults.find_replaced(state), Some(ReplacedPolicies::Unused(_)));
    let mode = match (state.get(key), is_imported(key, body, state)) {
        (None, false) => Some(call.settings().new_mesh_mode.clone()),
        (None, true) => None,
        (Some(_), true) if is_unused() => None,
        (Some(stored), _) => MeshMode::from_spec(&stored.spec).cloned(),
    };
    Spec::from_typed(Mesh { mode, ..mesh.clone() })
}

fn is_imported(mesh: &Key, body: &Submission, state: &State) -> bool {
    let own_time = state.get(mesh).map(|stored| stored.meta.creation_time.as_second());
    body.creation_time.is_some_and(|time| Some(time.as_second()) != own_time)
}

/// Adds what accompanies the write of a Mesh to its transaction. `spec` is the result of [`fill_mode`].
pub(super) async fn add(
    call: &Call,
    mesh: &Key,
    (body, spec): (&Submission, &Spec),
    state: &State,
    mut checked: Checked,
) -> Result<Checked, Problem> {
    let stored = state.get(mesh);
    let is_imported = is_imported(mesh, body, state);
    let defaults = DefaultPolicies { mesh: &mesh.name, spec: Some(spec), namespace: None };
    let site = &call.settings().site;
    let title = checked.title;
    let mut puts = Vec::new();
    let mut deleted = BTreeSet::new();
    if stored.is_none() {
        puts.push(generate_signing_key(call, &mesh.name, title).await?);
    }
    let was_encrypted = stored.is_some_and(|stored| is_encrypted(&stored.spec));
    let change = match (stored, is_imported) {
        (None, false) => MeshChange::Created,
        (Some(_), false) => MeshChange::Updated { was_encrypted },
        (None, true) => {
            checked.warnings.push(IMPORT_NOTICE.to_owned());
            MeshChange::Imported { was_encrypted }
        }
        (Some(_), true) => {
            deleted.extend(list_replaced(&mesh.name, state, &mut checked.warnings));
            MeshChange::Imported { was_encrypted }
        }
    };
    if was_encrypted && !is_encrypted(spec) {
        checked.warnings.push(DECRYPTED.to_owned());
    }
    let writes = defaults.follow(change, state, site).map_err(|e| Problem::internal(title, e))?;
    puts.extend(writes.puts);
    deleted.extend(writes.deletions);
    deleted.iter().try_for_each(|key| call.check_write(state, key, None))?;
    let txn = puts.into_iter().fold(checked.txn, Txn::put_with);
    checked.txn = deleted.into_iter().fold(txn, |txn, key| txn.require_as_in(state, key.clone()).delete(key));
    Ok(checked)
}

/// The policies that an import deletes. It often replaces the mesh `default`, which has all default policies.
fn list_replaced(mesh: &str, state: &State, warnings: &mut Vec<String>) -> Vec<Key> {
    let join_names = |keys: &[Key]| keys.iter().map(|key| &*key.name).collect::<Vec<_>>().join(", ");
    let defaults = DefaultPolicies { mesh, spec: None, namespace: None };
    match defaults.find_replaced(state) {
        None => Vec::new(),
        Some(ReplacedPolicies::InUse(keys)) => {
            warnings.push(format!(
                "the mesh has proxies, so it keeps its default policies. Delete those that the imported mesh did not have: {}",
                join_names(&keys)
            ));
            Vec::new()
        }
        Some(ReplacedPolicies::Unused(keys)) => {
            warnings.push(format!("deleted {}: {IMPORT_NOTICE}", join_names(&keys)));
            keys
        }
    }
}

/// A new key that signs the dataplane tokens of a mesh. Errors have this title.
pub(crate) async fn generate_signing_key(call: &Call, mesh: &str, title: &str) -> Result<Put, Problem> {
    // Generating an RSA key takes several hundred milliseconds.
    let key = call.compute(RsaPrivateKey::generate).await?;
    let key = key.map_err(|e| Problem::internal(title, e))?;
    build_signing_key(mesh, &key).map_err(|e| Problem::internal(title, e))
}
