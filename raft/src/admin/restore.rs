//! Restores a backup while the group is running, by committing the difference from the current state as one transaction.
//!
//! The restore is an ordinary write: all replicas apply it, revisions keep growing, watchers miss nothing, and it
//! succeeds or fails as a whole. If the differences are too large for one transaction, the backup must be restored
//! offline.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::keep_rollout_labels;
use model::kinds::references::{authority_secrets, secrets_read_for, source_fields, takes_stored_authority};
use model::{Key, Resource, registry};
use store::{CommitError, ConflictRetries, Put, ReadMode, Revision, State, StatusChange, Txn, UpdateError};

use crate::RaftStore;
use crate::errors::OpenError;
use crate::format::secret_encryption::is_secret;

/// Maximum number of attempts. An attempt fails if another client changes one of the same resources at the same time.
const ATTEMPTS_MAX: usize = 10;

/// A summary of the changes that a restore made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The revision of the restore transaction, or the current revision if nothing needed to change.
    pub revision: Revision,
    /// The number of resources that were missing and have been created.
    pub created: usize,
    /// The number of resources that differed from the backup and have been updated.
    pub updated: usize,
    /// The number of resources that were deleted because the backup does not contain them.
    pub deleted: usize,
    /// Secrets, MeshTrusts and MeshIdentities that differ from the backup, and were left as they are.
    pub kept_secrets: Vec<Key>,
    /// The meshes whose CAs have changed since the backup: either the mesh trusts different CAs, or a MeshIdentity with a
    /// user-provided CA has changed. Only the administrator can tell whether such a change was intended or made by an
    /// attacker.
    pub changed_authorities: Vec<String>,
}

/// Why a backup was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be read.
    #[error(transparent)]
    Unreadable(#[from] OpenError),
    /// No leader confirmed the current state; nothing was changed.
    #[error(transparent)]
    Unconfirmed(#[from] store::ReadError),
    /// The transaction failed, or its outcome is unknown.
    #[error(transparent)]
    Uncommitted(#[from] CommitError),
}

impl RaftStore {
    /// Makes the stored resources match a backup, with the exceptions below. The predicates `is_kept_on_restore` and
    /// `is_foreign` receive the backup's state as their second argument.
    ///
    /// Resources that `is_kept_on_restore` selects are created if they are missing, but never changed or deleted.
    ///
    /// Resources that `is_foreign` selects belong to other control planes. They are not restored, and are deleted only
    /// together with their owner.
    ///
    /// Restoring old secrets and MeshTrusts would make revoked tokens and replaced keys valid again. So unless
    /// `with_secrets` is set, secrets and MeshTrusts are never created or changed, and are deleted only together with their
    /// owner.
    ///
    /// # Errors
    /// See [`RestoreError`].
    pub async fn restore_online(
        &self,
        backup: impl Into<PathBuf>,
        is_kept_on_restore: impl Fn(&Key, &State) -> bool + Send + Sync,
        is_foreign: impl Fn(&Resource, &State) -> bool + Send + Sync,
        with_secrets: bool,
        author: &str,
    ) -> Result<Restored, RestoreError> {
        let backup = self.read_backup(backup).await?;
        let plan = |current: &State| -> Result<(Restored, Txn), RestoreError> {
            let whole = with_current_copies(&backup, current, &|resource| is_foreign(resource, &backup));
            let wanted = if with_secrets { whole.clone() } else { with_current_secrets(&whole, &backup, current) };
            let (txn, mut restored) = difference(current, &wanted, &is_kept_on_restore);
            restored.kept_secrets = differing_secrets(&whole, &wanted);
            if !with_secrets {
                restored.changed_authorities = meshes_with_changed_authorities(&whole, current);
            }
            Ok((Restored { revision: current.revision(), ..restored }, txn.by(author)))
        };
        let retries = ConflictRetries::attempts(ATTEMPTS_MAX);
        let updated = store::update(self, ReadMode::Consistent, retries, plan).await.map_err(UpdateError::flatten)?;
        Ok(Restored { revision: updated.revision.unwrap_or(updated.value.revision), ..updated.value })
    }
}

/// Whether a resource determines which tokens or certificates are valid.
fn is_credential(key: &Key) -> bool {
    is_secret(key.kind) || key.kind == registry::MESH_TRUST
}

/// Whether `state` contains the owner of `resource`. If the resource has no explicit owner, its mesh counts as the owner.
/// Returns `true` if the resource has neither an owner nor a mesh.
fn has_owner(state: &State, resource: &Resource) -> bool {
    let mesh = (!resource.key.mesh.is_empty()).then(|| Key::global(registry::MESH, &resource.key.mesh));
    resource.meta.owner.clone().or(mesh).is_none_or(|owner| state.get(&owner).is_some())
}

/// Returns the backup, but with the current version of every resource that is synced from another control plane. Synced
/// resources must not be rolled back: the other control plane would not notice, and so would never resend the current
/// version.
fn with_current_copies(backup: &State, current: &State, is_foreign: &impl Fn(&Resource) -> bool) -> State {
    let is_own = |old: &&Arc<Resource>| !is_foreign(old) && !current.get(&old.key).is_some_and(|new| is_foreign(new));
    let both = backup.iter().filter(is_own).chain(current.iter().filter(|new| is_foreign(new)));
    let mut state = State::restore(backup.revision(), both.map(|resource| Resource::clone(resource)));
    // An orphan is a resource whose owner is missing. Exception: a synced resource can arrive before its mesh. So keep a
    // synced resource if its owner is missing from the current state too.
    let is_orphan = |state: &State, resource: &Resource| {
        !has_owner(state, resource) && (!is_foreign(resource) || has_owner(current, resource))
    };
    // Repeat until no orphan is left, because a dropped resource may own others.
    while state.iter().any(|resource| is_orphan(&state, resource)) {
        let owned = state.iter().filter(|resource| !is_orphan(&state, resource));
        state = State::restore(backup.revision(), owned.map(|resource| Resource::clone(resource)));
    }
    state
}

/// Returns `state` with the backup's secrets and MeshTrusts replaced by the current ones. A current secret or MeshTrust is
/// dropped if the restore deletes its owner. MeshIdentities that are unsafe to restore also keep their current version.
fn with_current_secrets(state: &State, backup: &State, current: &State) -> State {
    let mut meshes = meshes_with_a_changed_provided_identity(state, current);
    // A mesh that currently has no MeshIdentity gets the backup's MeshIdentities, because the mesh would otherwise have no mTLS.
    meshes.retain(|mesh| current.in_mesh(registry::MESH_IDENTITY, mesh).next().is_some());
    let is_kept = |key: &Key| {
        let is_replaced = key.kind == registry::MESH_IDENTITY && meshes.contains(&*key.mesh);
        is_credential(key) || is_replaced || would_take_secrets(key, backup, current)
    };
    let from_backup = state.iter().filter(|old| !is_kept(&old.key));
    let from_current =
        current.iter().filter(|new| is_kept(&new.key) && (has_owner(state, new) || !has_owner(current, new)));
    // The restore keeps the current CAs, so it must also keep the current labels that request a CA rotation. Otherwise a zone
    // that is offline now would never see the request.
    let with_rotation = |resource: &Arc<Resource>| {
        let mut resource = Resource::clone(resource);
        if let Some(stored) = current.get(&resource.key) {
            keep_rollout_labels(&mut resource.meta.labels, Some(&stored.meta.labels));
        }
        resource
    };
    State::restore(backup.revision(), from_backup.chain(from_current).map(with_rotation))
}

/// The meshes in which a MeshIdentity with a user-provided CA was changed or deleted since the backup. Restoring such an
/// identity is unsafe: its CA may have been stolen, and the restored identity would publish that CA again. The CA's Secrets
/// may also have been deleted, in which case the restored identity would never become ready.
fn meshes_with_a_changed_provided_identity<'a>(backup: &'a State, current: &State) -> BTreeSet<&'a str> {
    let is_provided = |old: &&Arc<Resource>| {
        let is_stored = |secret: &Key| current.get(secret).is_some_and(|secret| !secret.is_owned_by(&old.key));
        !source_fields(&old.spec).is_empty() || secrets_read_for(old).iter().any(is_stored)
    };
    let is_changed = |old: &&Arc<Resource>| {
        let is_same = |new: &Arc<Resource>| new.spec == old.spec && secrets_read_for(new) == secrets_read_for(old);
        !current.get(&old.key).is_some_and(is_same)
    };
    backup.list_kind(registry::MESH_IDENTITY).filter(is_provided).filter(is_changed).map(|old| &*old.key.mesh).collect()
}

/// The meshes returned by [`meshes_with_a_changed_provided_identity`], plus the meshes whose MeshTrusts list different CAs
/// for a trust domain than they did in the backup.
fn meshes_with_changed_authorities(backup: &State, current: &State) -> Vec<String> {
    let trusted = |state: &State, mesh: &str| {
        let mut authorities = BTreeSet::new();
        for trust in state.in_mesh(registry::MESH_TRUST, mesh).filter_map(|trust| trust.spec::<MeshTrust>()) {
            let pems = trust.ca_bundles.iter().filter_map(|bundle| bundle.pem.as_ref());
            authorities.extend(pems.map(|pem| (trust.trust_domain.clone(), pem.value.clone())));
        }
        authorities
    };
    let mut meshes = meshes_with_a_changed_provided_identity(backup, current);
    let in_both = backup.list_kind(registry::MESH).filter(|mesh| current.get(&mesh.key).is_some());
    meshes.extend(in_both.map(|mesh| &*mesh.key.name).filter(|mesh| trusted(backup, mesh) != trusted(current, mesh)));
    meshes.into_iter().map(str::to_owned).collect()
}

/// Whether restoring this MeshIdentity would make it load its CA from unrelated Secrets. A Secret is unrelated if the
/// identity does not own it and it was created or changed since the backup. Such a restore is unsafe, because a global
/// control plane would send these Secrets to all zones.
fn would_take_secrets(key: &Key, backup: &State, current: &State) -> bool {
    if key.kind != registry::MESH_IDENTITY {
        return false;
    }
    let is_new = |secret: &Key| {
        let not_owned = current.get(secret).filter(|new| !new.is_owned_by(key));
        not_owned.is_some_and(|new| backup.get(secret).is_none_or(|old| old.spec != new.spec))
    };
    let Some(old) = backup.get(key).filter(|identity| takes_stored_authority(identity)) else { return false };
    let is_same = |new: &Arc<Resource>| new.spec == old.spec && new.meta.labels == old.meta.labels;
    !current.get(key).is_some_and(is_same) && authority_secrets(old).iter().any(is_new)
}

/// The keys of the secrets, MeshTrusts and MeshIdentities that exist in only one of the two states, or whose specs differ.
fn differing_secrets(a: &State, b: &State) -> Vec<Key> {
    let keys: BTreeSet<_> = a
        .iter()
        .chain(b.iter())
        .map(|resource| &resource.key)
        .filter(|key| is_credential(key) || key.kind == registry::MESH_IDENTITY)
        .collect();
    keys.into_iter().filter(|key| a.get(key).map(|old| &old.spec) != b.get(key).map(|new| &new.spec)).cloned().collect()
}

/// The transaction that turns the current state into the wanted one.
fn difference(current: &State, wanted: &State, is_kept_on_restore: &impl Fn(&Key, &State) -> bool) -> (Txn, Restored) {
    let mut txn = Txn::new();
    let mut restored = Restored::default();
    // Collect the deletions first, because deleting a resource also deletes the resources that it owns. If the wanted state
    // contains any of those owned resources, they must be recreated.
    for resource in current.iter().filter(|resource| !is_kept_on_restore(&resource.key, wanted)) {
        let is_same = |other: &Resource| other.meta.owner == resource.meta.owner;
        if !wanted.get(&resource.key).is_some_and(|other| is_same(other)) {
            txn = guarded(txn, resource).delete(resource.key.clone());
            restored.deleted += usize::from(wanted.get(&resource.key).is_none());
        }
    }
    let mut remaining = current.clone();
    // Applying the deletions without guards cannot fail. If it failed anyway, the empty state would cause every resource to
    // be written, which is also correct.
    let deletions = Txn { guards: Vec::new(), ..txn.clone() };
    if !deletions.is_empty() && remaining.apply(&deletions, clock::now(), 0).is_err() {
        remaining = State::new();
    }
    let mut puts: Vec<_> =
        wanted.iter().filter(|resource| differs(&remaining, resource, is_kept_on_restore, wanted)).collect();
    // An owner must exist before the resources that it owns.
    puts.sort_by_key(|resource| depth(wanted, resource));
    for resource in puts {
        let stored = current.get(&resource.key);
        let still_exists = remaining.get(&resource.key).is_some();
        txn = match stored {
            Some(stored) if still_exists => guarded(txn, stored),
            Some(_) => txn,
            None => txn.require_absent(resource.key.clone()),
        };
        match stored {
            Some(_) => restored.updated += 1,
            None => restored.created += 1,
        }
        txn = txn.put_with(put(resource, still_exists));
    }
    (txn, restored)
}

/// Adds a guard that fails the transaction if the resource has changed since it was read.
fn guarded(txn: Txn, stored: &Resource) -> Txn {
    txn.require_version(stored.key.clone(), stored.meta.version)
}

/// Whether a resource of the backup must be written. `remaining` is the current state after the restore's deletions.
fn differs(
    remaining: &State,
    resource: &Resource,
    is_kept_on_restore: &impl Fn(&Key, &State) -> bool,
    wanted: &State,
) -> bool {
    remaining.get(&resource.key).is_none_or(|stored| {
        let is_same = stored.spec == resource.spec && stored.meta.labels == resource.meta.labels;
        !is_same && !is_kept_on_restore(&resource.key, wanted)
    })
}

/// The length of the chain of owners of a resource.
fn depth(state: &State, resource: &Resource) -> usize {
    let mut above = 0;
    let mut owner = resource.meta.owner.clone();
    while let Some(next) = owner.and_then(|key| state.get(&key)) {
        above += 1;
        owner = next.meta.owner.clone();
    }
    above
}

/// Builds the operation that restores a resource. A resource that still exists after the deletions keeps its status and
/// creation time. A resource that must be recreated gets the status and creation time from the backup.
fn put(resource: &Resource, still_exists: bool) -> Put {
    let status = resource.status.clone().filter(|_| !still_exists);
    Put {
        key: resource.key.clone(),
        labels: resource.meta.labels.clone(),
        spec: resource.spec.clone(),
        status: status.map_or(StatusChange::Keep, StatusChange::Set),
        owner: resource.meta.owner.clone(),
        times: (!still_exists).then(|| (resource.meta.creation_time, clock::now())),
    }
}

#[cfg(test)]
mod tests;
