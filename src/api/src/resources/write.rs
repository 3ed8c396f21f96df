//! Commits the write of a user. What its checks have read must still be true when it is applied.

use std::sync::Arc;

use controllers::identities::coverage;
use model::registry::grants_access;
use model::{Key, Resource, registry};
use policy::selection::protection::{self, KINDS_WITH_PORTS};
use store::{CommitError, DraftState, GuardFailure, Revision, Snapshot, Txn};

use crate::request::call::Call;
use crate::response::errors::Problem;

/// How often a write is checked while Secrets or identities that it depends on keep changing.
pub(crate) const ATTEMPTS_MAX: usize = 4;

/// A write that may be made in the state in which it was checked.
pub(crate) struct Checked {
    pub(crate) txn: Txn,
    /// The title of its errors.
    pub(crate) title: &'static str,
    pub(crate) warnings: Vec<String>,
    /// Whether the resource exists already.
    pub(crate) existed: bool,
}

/// Has `check` make the write of a resource from the newest state, and commits it.
pub(crate) async fn commit<F>(
    call: &Call,
    key: &Key,
    check: impl Fn(Snapshot) -> F,
) -> Result<(Checked, Revision), Problem>
where
    F: Future<Output = Result<Checked, Problem>>,
{
    check_not_internal(key)?;
    let mut state = call.api.store.snapshot();
    let expected = call.expected_revision()?;
    // This replica may be behind, and not know yet what the client has read from another one.
    if expected.is_some_and(|revision| revision > state.revision().0) {
        state = call.acknowledged_state().await?;
    }
    let mut attempts = 1..ATTEMPTS_MAX;
    loop {
        let mut checked = check(state.clone()).await?;
        if grants_access(key.kind) || KINDS_WITH_PORTS.contains(&key.kind) || coverage::KINDS.contains(&key.kind) {
            let mut draft = DraftState::new(state.clone(), clock::now());
            draft.apply(&checked.txn).map_err(|error| Problem::refused(checked.title, error))?;
            call.check_roles_after(draft.state(), key, checked.title)?;
            check_protection(&draft, key, checked.title)?;
        }
        call.api.settings.quotas.check(&state, &checked.txn).map_err(|error| Problem::quota_exceeded(&error))?;
        let completed = call.complete_write(&state, std::slice::from_ref(key), checked.txn)?;
        checked.warnings.extend(completed.list_warnings().into_iter().map(|(_, warning)| warning));
        checked.txn = completed.txn;
        let mut txn = Txn::new().require_as_in(&state, key.clone());
        match expected {
            Some(0) => txn = txn.require_absent(key.clone()),
            Some(revision) => txn = txn.require_version(key.clone(), revision),
            None => {}
        }
        txn.guards.append(&mut checked.txn.guards);
        txn.ops.append(&mut checked.txn.ops);
        match call.commit(txn).await? {
            Ok(committed) => return Ok((checked, committed.revision)),
            Err(CommitError::Guard(failure))
                if (is_dependency_conflict(&failure, key) || expected.is_none() && is_outdated(&failure, key))
                    && attempts.next().is_some() =>
            {
                state = call.acknowledged_state().await?;
            }
            Err(error) => return Err(Problem::from_commit(checked.title, key, &error).into_precondition(expected)),
        }
    }
}

/// Refuses a change that takes the identity from a proxy, unless the mesh has the mode `Plaintext`. Also refuses one that takes a
/// protecting policy from a port, unless the draft also changes or deletes that policy.
pub(crate) fn check_protection(draft: &DraftState, key: &Key, title: &str) -> Result<(), Problem> {
    let losses = coverage::check_write([draft.base(), draft.state()], key);
    losses.into_result().map_err(|violations| Problem::invalid(title, violations))?;
    let versions = draft.base().get(key).zip(draft.state().get(key)).filter(|_| KINDS_WITH_PORTS.contains(&key.kind));
    let Some((before, after)) = versions else { return Ok(()) };
    let is_unchanged = |resource: &&Arc<Resource>| {
        let stored = draft.base().get(&resource.key);
        stored.is_some_and(|stored| stored.spec == resource.spec && stored.meta.labels == resource.meta.labels)
    };
    let unchanged = |kind| draft.state().in_mesh(kind, &key.mesh).filter(is_unchanged);
    let violations = protection::check_change([before, after], unchanged);
    violations.into_result().map_err(|violations| Problem::invalid(title, violations))
}

/// Refuses to write what belongs to the control plane.
pub(crate) fn check_not_internal(key: &Key) -> Result<(), Problem> {
    if model::kinds::secret::is_internal(key) {
        return Err(Problem::read_only("only the control plane itself changes this GlobalSecret"));
    }
    Ok(())
}

/// Whether the resource has changed since it was checked. The control plane writes statuses at any time, and a client without
/// `If-Match` does not depend on the former version.
fn is_outdated(failure: &GuardFailure, written: &Key) -> bool {
    matches!(failure, GuardFailure::Version { key, .. } if key == written)
}

/// Whether another resource has changed, which decides about the rights of the user, or which the write ends.
fn is_dependency_conflict(failure: &GuardFailure, written: &Key) -> bool {
    let (GuardFailure::Exists(key) | GuardFailure::Missing(key) | GuardFailure::Version { key, .. }) = failure else {
        return false;
    };
    key != written
        && [registry::SECRET, registry::GLOBAL_SECRET, registry::MESH_IDENTITY, registry::MESH_ROLLOUT]
            .contains(&key.kind)
}
