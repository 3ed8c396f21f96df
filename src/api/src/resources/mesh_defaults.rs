//! Adds the default resources of a new mesh to its write.
//!
//! A Mesh with the `creationTime` of another control plane is imported. It gets no policies, so it stays as closed as it was.

use controllers::mesh_defaults::{DefaultPolicies, ReplacedPolicies, build_signing_key};
use identity::RsaPrivateKey;
use model::Key;
use model::defaults::IMPORT_NOTICE;
use model::document::Submission;
use store::{Put, State, Txn};

use super::write::Checked;
use crate::request::call::Call;
use crate::response::errors::Problem;

/// Adds what accompanies the write of a Mesh to its transaction.
pub(super) async fn add(
    call: &Call,
    mesh: &Key,
    body: &Submission,
    state: &State,
    mut checked: Checked,
) -> Result<Checked, Problem> {
    let stored = state.get(mesh);
    let own_time = stored.map(|stored| stored.meta.creation_time.as_second());
    let is_imported = body.creation_time.is_some_and(|time| Some(time.as_second()) != own_time);
    if stored.is_none() && call.if_match.is_none() {
        let key = generate_signing_key(call, &mesh.name, checked.title).await?;
        checked.txn = checked.txn.put_with(key);
        if is_imported {
            checked.warnings.push(IMPORT_NOTICE.to_owned());
        } else {
            let defaults = DefaultPolicies { mesh: &mesh.name, spec: Some(&body.spec), namespace: None };
            let puts = defaults.build(&call.settings().site).map_err(|e| Problem::internal(checked.title, e))?;
            checked.txn = puts.into_iter().fold(checked.txn, Txn::put_with);
        }
    } else if is_imported {
        return replace_by_import(call, &mesh.name, state, checked);
    }
    Ok(checked)
}

/// An import often replaces the mesh `default`, which the control plane has created with all default policies.
fn replace_by_import(call: &Call, mesh: &str, state: &State, mut checked: Checked) -> Result<Checked, Problem> {
    let join_names = |keys: &[Key]| keys.iter().map(|key| &*key.name).collect::<Vec<_>>().join(", ");
    let defaults = DefaultPolicies { mesh, spec: None, namespace: None };
    match defaults.find_replaced(state) {
        None => {}
        Some(ReplacedPolicies::InUse(keys)) => checked.warnings.push(format!(
            "the mesh has proxies, so it keeps its default policies. Delete those that the imported mesh did not have: {}",
            join_names(&keys)
        )),
        Some(ReplacedPolicies::Unused(keys)) => {
            keys.iter().try_for_each(|key| call.check_write(state, key, None))?;
            checked.warnings.push(format!("deleted {}: {IMPORT_NOTICE}", join_names(&keys)));
            checked.txn = keys.into_iter().fold(checked.txn, |txn, key| txn.require_as_in(state, key.clone()).delete(key));
        }
    }
    Ok(checked)
}

/// A new key that signs the dataplane tokens of a mesh. Errors have this title.
pub(crate) async fn generate_signing_key(call: &Call, mesh: &str, title: &str) -> Result<Put, Problem> {
    // Generating an RSA key takes several hundred milliseconds.
    let key = call.compute(RsaPrivateKey::generate).await?;
    let key = key.map_err(|e| Problem::internal(title, e))?;
    build_signing_key(mesh, &key).map_err(|e| Problem::internal(title, e))
}
