//! Restores a backup while the group runs, as one transaction with the differences.
//!
//! It is an ordinary write: all replicas apply it, revisions grow, watchers miss nothing, and it succeeds
//! or fails as a whole. If it is too large for one transaction, restore offline.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use model::kinds::references::{Material, authority_secrets, has_private_key, source_fields, takes_stored_authority};
use model::{Key, Resource, Timestamp, registry};
use store::{CommitError, Put, Revision, State, StatusChange, Store, Txn};

use crate::RaftStore;
use crate::errors::OpenError;
use crate::format::secret_encryption::is_secret;

/// How often to retry when another client writes at the same time.
const ATTEMPTS_MAX: usize = 10;

/// What a restore changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The revision of the transaction, or the current one if there was no difference.
    pub revision: Revision,
    /// Resources that were missing.
    pub created: usize,
    /// Resources that were different.
    pub updated: usize,
    /// Resources that were deleted. Those deleted together with their owner are not counted.
    pub deleted: usize,
    /// Secrets, MeshTrusts and MeshIdentities that differ from the backup, and were left as they are.
    pub kept_secrets: Vec<Key>,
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
    /// Makes the resources equal to those in a backup. Resources that `stays` selects are only created if
    /// they are missing, never changed or deleted; both functions get the state of the
    /// backup too. Resources that `is_of_others` selects belong to other control planes: none of them comes back, and they are deleted only
    /// together with their owner.
    ///
    /// Old secrets and MeshTrusts would make revoked tokens and replaced keys valid again. So unless `with_secrets` is set, none of
    /// them is created or changed, and they are deleted only together with their owner.
    ///
    /// # Errors
    /// See [`RestoreError`].
    pub async fn restore_online(
        &self,
        backup: impl Into<PathBuf>,
        stays: impl Fn(&Key, &State) -> bool + Send + Sync,
        is_of_others: impl Fn(&Resource, &State) -> bool + Send + Sync,
        with_secrets: bool,
        author: &str,
    ) -> Result<Restored, RestoreError> {
        let backup = self.read_backup(backup).await?;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let current = self.consistent().await?;
            let whole = with_current_copies(&backup, &current, &|resource| is_of_others(resource, &backup));
            let wanted = if with_secrets { whole.clone() } else { with_current_secrets(&whole, &backup, &current) };
            let (txn, mut restored) = difference(&current, &wanted, &stays);
            restored.kept_secrets = differing_secrets(&whole, &wanted);
            if txn.is_empty() {
                return Ok(Restored { revision: current.revision(), ..restored });
            }
            match self.commit(txn.by(author)).await {
                Ok(committed) => {
                    restored.revision = committed.revision;
                    return Ok(restored);
                }
                Err(CommitError::Guard(_)) if attempts < ATTEMPTS_MAX => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// Whether a resource says which tokens or certificates are valid.
fn is_credential(key: &Key) -> bool {
    is_secret(key.kind) || key.kind == registry::MESH_TRUST
}

/// Whether a state has the owner of a resource, or else its mesh.
fn has_owner(state: &State, resource: &Resource) -> bool {
    let mesh = (!resource.key.mesh.is_empty()).then(|| Key::global(registry::MESH, &resource.key.mesh));
    resource.meta.owner.clone().or(mesh).is_none_or(|owner| state.get(&owner).is_some())
}

/// The backup with what other control planes have sent until today. They would not notice older copies, and so not replace them.
fn with_current_copies(backup: &State, current: &State, is_of_others: &impl Fn(&Resource) -> bool) -> State {
    let is_own =
        |old: &&Arc<Resource>| !is_of_others(old) && !current.get(&old.key).is_some_and(|new| is_of_others(new));
    let both = backup.iter().filter(is_own).chain(current.iter().filter(|new| is_of_others(new)));
    let mut state = State::restore(backup.revision(), both.map(|resource| Resource::clone(resource)));
    // A copy can have arrived before its mesh.
    let is_orphan = |state: &State, resource: &Resource| {
        !has_owner(state, resource) && (!is_of_others(resource) || has_owner(current, resource))
    };
    // A resource whose owner is left out can own others.
    while state.iter().any(|resource| is_orphan(&state, resource)) {
        let owned = state.iter().filter(|resource| !is_orphan(&state, resource));
        state = State::restore(backup.revision(), owned.map(|resource| Resource::clone(resource)));
    }
    state
}

/// The state that is made of a backup with the secrets of today, as far as it has their owners.
fn with_current_secrets(state: &State, backup: &State, current: &State) -> State {
    let meshes = meshes_with_a_replaced_inline_key(backup, current);
    let is_kept = |key: &Key| {
        let is_replaced = key.kind == registry::MESH_IDENTITY && meshes.contains(&*key.mesh);
        is_credential(key) || is_replaced || would_take_secrets(key, backup, current)
    };
    let of_backup = state.iter().filter(|old| !is_kept(&old.key));
    let of_today =
        current.iter().filter(|new| is_kept(&new.key) && (has_owner(state, new) || !has_owner(current, new)));
    State::restore(backup.revision(), of_backup.chain(of_today).map(|resource| Resource::clone(resource)))
}

/// The meshes in which the backup has the key of an authority inline that is not used any more. It may be stolen, and its identity
/// would publish it again. So these meshes keep all identities of today. One without any is restored, because it would have no mTLS.
fn meshes_with_a_replaced_inline_key<'a>(backup: &'a State, current: &State) -> BTreeSet<&'a str> {
    let key_of = |identity: &Resource| {
        let field = source_fields(&identity.spec).into_iter().find(|field| field.takes == Material::PrivateKey);
        field.filter(|_| has_private_key(identity.spec.json())).map(|field| field.source.clone())
    };
    let is_replaced = |old: &&Arc<Resource>| {
        let of_today: Vec<_> = current.in_mesh(registry::MESH_IDENTITY, &old.key.mesh).map(|new| key_of(new)).collect();
        key_of(old).is_some_and(|key| !of_today.is_empty() && !of_today.contains(&Some(key)))
    };
    backup.of_kind(registry::MESH_IDENTITY).filter(is_replaced).map(|old| &*old.key.mesh).collect()
}

/// Whether a MeshIdentity of the backup would find its authority in Secrets that others have got since. They were not
/// meant for it, and a global control plane would send them to all zones.
fn would_take_secrets(key: &Key, backup: &State, current: &State) -> bool {
    if key.kind != registry::MESH_IDENTITY {
        return false;
    }
    let is_new = |secret: &Key| {
        let of_others = current.get(secret).filter(|new| !new.is_owned_by(key));
        of_others.is_some_and(|new| backup.get(secret).is_none_or(|old| old.spec != new.spec))
    };
    let Some(old) = backup.get(key).filter(|identity| takes_stored_authority(identity)) else { return false };
    let is_same = |new: &Arc<Resource>| new.spec == old.spec && new.meta.labels == old.meta.labels;
    !current.get(key).is_some_and(is_same) && authority_secrets(old).iter().any(is_new)
}

/// The secrets and identities that only one state has, or that have different values.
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
fn difference(current: &State, wanted: &State, stays: &impl Fn(&Key, &State) -> bool) -> (Txn, Restored) {
    let mut txn = Txn::new();
    let mut restored = Restored::default();
    // Deletions first: they show which resources are left to be put.
    for resource in current.iter().filter(|resource| !stays(&resource.key, wanted)) {
        let is_same = |other: &Resource| other.meta.owner == resource.meta.owner;
        if !wanted.get(&resource.key).is_some_and(|other| is_same(other)) {
            txn = guarded(txn, resource).delete(resource.key.clone());
            restored.deleted += usize::from(wanted.get(&resource.key).is_none());
        }
    }
    let mut left = current.clone();
    // Without guards this cannot fail. If it did, every resource would be put, which is correct too.
    let deletions = Txn { guards: Vec::new(), ..txn.clone() };
    if !deletions.is_empty() && left.apply(&deletions, Timestamp::now(), 0).is_err() {
        left = State::new();
    }
    let mut puts: Vec<_> = wanted.iter().filter(|resource| differs(&left, resource, stays, wanted)).collect();
    // An owner must exist before the resources that it owns.
    puts.sort_by_key(|resource| depth(wanted, resource));
    for resource in puts {
        let stored = current.get(&resource.key);
        let is_left = left.get(&resource.key).is_some();
        txn = match stored {
            Some(stored) if is_left => guarded(txn, stored),
            Some(_) => txn,
            None => txn.require_absent(resource.key.clone()),
        };
        match stored {
            Some(_) => restored.updated += 1,
            None => restored.created += 1,
        }
        txn = txn.put_with(put(resource, is_left));
    }
    (txn, restored)
}

/// Fails the transaction if somebody changed the resource meanwhile.
fn guarded(txn: Txn, stored: &Resource) -> Txn {
    txn.require_version(stored.key.clone(), stored.meta.version)
}

/// Whether a resource of the backup must be put.
fn differs(left: &State, resource: &Resource, stays: &impl Fn(&Key, &State) -> bool, wanted: &State) -> bool {
    left.get(&resource.key).is_none_or(|stored| {
        let is_same = stored.spec == resource.spec && stored.meta.labels == resource.meta.labels;
        !is_same && !stays(&resource.key, wanted)
    })
}

/// The number of owners above a resource.
fn depth(state: &State, resource: &Resource) -> usize {
    let mut above = 0;
    let mut owner = resource.meta.owner.clone();
    while let Some(next) = owner.and_then(|key| state.get(&key)) {
        above += 1;
        owner = next.meta.owner.clone();
    }
    above
}

/// An existing resource keeps its status and creation time; a missing one gets those of the backup.
fn put(resource: &Resource, is_left: bool) -> Put {
    let status = resource.status.clone().filter(|_| !is_left);
    Put {
        key: resource.key.clone(),
        labels: resource.meta.labels.clone(),
        spec: resource.spec.clone(),
        status: status.map_or(StatusChange::Keep, StatusChange::Set),
        owner: resource.meta.owner.clone(),
        times: (!is_left).then(|| (resource.meta.creation_time, Timestamp::now())),
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec};
    use store::Op;

    use super::*;

    fn spec(text: &str) -> Spec {
        Spec::of(serde_json::json!({ "config": text })).unwrap()
    }

    fn key(name: &str) -> Key {
        Key::global(registry::CONFIG, name)
    }

    fn state(txns: &[Txn]) -> State {
        let mut state = State::new();
        for txn in txns {
            state.apply(txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        }
        state
    }

    fn contents(state: &State) -> Vec<(Key, String, Option<Key>)> {
        state.iter().map(|r| (r.key.clone(), r.spec.json().to_owned(), r.meta.owner.clone())).collect()
    }

    /// A parent with its children.
    fn family(parent: &str, children: &[&str]) -> Txn {
        let txn = Txn::new().put(key(parent), Labels::new(), spec(parent));
        children.iter().fold(txn, |txn, child| txn.put_owned(key(child), Labels::new(), spec(child), key(parent)))
    }

    #[test]
    fn a_restored_identity_takes_no_secret_that_was_stored_since() {
        let put = |kind: model::Kind, name: &str, spec| {
            Txn::new().put(Key::new(kind, "m", name), Labels::new(), kind.codec.admit(spec).unwrap())
        };
        let mesh = Txn::new().put(Key::global(registry::MESH, "m"), Labels::new(), spec(""));
        let bundled =
            serde_json::json!({"provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}}});
        let identity = put(registry::MESH_IDENTITY, "corp", bundled.clone());
        let mut other = bundled;
        other["spiffeID"] = serde_json::json!({"path": "/other"});
        let other = put(registry::MESH_IDENTITY, "corp", other);
        let secret = put(registry::SECRET, "corp-private-key", serde_json::json!({"data": "YQ=="}));
        let all = [mesh.clone(), identity, secret.clone()];
        let with_other = state(&[mesh.clone(), other, secret.clone()]);
        let key = Key::new(registry::MESH_IDENTITY, "m", "corp");
        let without_identity = state(&[mesh, secret]);
        for (backup, current, is_restored) in [
            (state(&all[..2]), &without_identity, false),
            (state(&all[..2]), &with_other, false),
            (state(&all), &without_identity, true),
            (state(&all[..2]), &state(&all), true),
            (state(&all[..2]), &state(&all[..1]), true),
        ] {
            // The Secret can be one that the global control plane has sent.
            let whole = with_current_copies(&backup, current, &|resource| resource.key.kind == registry::SECRET);
            let wanted = with_current_secrets(&whole, &backup, current);
            let is_reported = differing_secrets(&backup, &wanted).iter().any(|key| key.kind == registry::MESH_IDENTITY);
            let spec = |state: &State| state.get(&key).map(|identity| identity.spec.clone());
            assert_eq!((spec(&wanted) == spec(&backup), is_reported), (is_restored, !is_restored));
        }
    }

    #[test]
    fn a_restore_leaves_what_other_control_planes_have_sent() {
        let backup = state(&[family("own", &["copy-old"]), family("copy-gone", &["orphan"])]);
        let current = state(&[family("own", &["copy-new", "later"]), family("zone", &["copy-of-later-zone"])]);
        let wanted = with_current_copies(&backup, &current, &|resource| resource.key.name.starts_with("copy"));
        assert_eq!(contents(&wanted), contents(&state(&[family("own", &["copy-new"])])));
    }

    #[test]
    fn a_restore_makes_the_state_equal_to_the_backup() {
        let put = |name: &str, text: &str| Txn::new().put(key(name), Labels::new(), spec(text));
        let states = [
            state(&[]),
            state(&[family("a", &["a1", "a2"]), put("b", "b")]),
            state(&[family("a", &["a1"]), put("b", "changed"), put("z", "z")]),
            // A child has another owner, and the owner of others is deleted.
            state(&[family("0", &["a1"]), family("y", &["a2", "b"])]),
        ];
        for (from, current) in states.iter().enumerate() {
            for (to, wanted) in states.iter().enumerate() {
                let (txn, restored) = difference(current, wanted, &|_, _| false);
                let mut after = current.clone();
                if txn.is_empty() {
                    assert_eq!(restored, Restored::default());
                } else {
                    after.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap_or_else(|e| panic!("{from} to {to}: {e}"));
                }
                assert_eq!(contents(&after), contents(wanted), "{from} to {to}");
                assert!(from != to || txn.is_empty());
            }
        }
        let (txn, restored) = difference(&states[2], &states[1], &|_, _| false);
        assert_eq!((restored.created, restored.updated, restored.deleted), (1, 1, 1));
        let mut moved = states[2].clone();
        moved.apply(&put("b", "again"), Timestamp::UNIX_EPOCH, 1).unwrap();
        assert!(moved.apply(&txn, Timestamp::UNIX_EPOCH, 1).is_err(), "somebody wrote meanwhile");
    }

    #[test]
    fn excluded_resources_are_only_created_if_missing() {
        let put = |name: &str, text: &str| Txn::new().put(key(name), Labels::new(), spec(text));
        let current = state(&[put("new", "1"), put("old", "2")]);
        let wanted = state(&[put("old", "1"), put("gone", "1")]);
        let (txn, _) = difference(&current, &wanted, &|_, _| true);
        let written: Vec<_> = txn.ops.iter().map(|op| matches!(op, Op::Put(put) if put.key == key("gone"))).collect();
        assert_eq!(written, [true]);
    }

    #[test]
    fn a_restore_brings_no_replaced_inline_key_back() {
        let mesh = |identities: &[(&str, &str)]| {
            let mut txn = Txn::new().put(Key::global(registry::MESH, "m"), Labels::new(), spec(""));
            for (name, key) in identities {
                let inline = serde_json::json!({"type": "InsecureInline", "insecureInline": {"value": format!("PRIVATE KEY {key}")}});
                let text =
                    serde_json::json!({"provider": {"type": "Bundled", "bundled": {"ca": {"privateKey": inline}}}});
                let spec = (registry::MESH_IDENTITY.codec.restore)(&text.to_string()).unwrap();
                txn = txn.put(Key::new(registry::MESH_IDENTITY, "m", name), Labels::new(), spec);
            }
            state(&[txn])
        };
        let backup = mesh(&[("a", "old")]);
        let cases: [(&[_], _); 4] =
            [(&[("a", "new")], false), (&[("b", "new")], false), (&[("b", "old")], true), (&[], true)];
        for (today, is_restored) in cases {
            let current = mesh(today);
            let expected = if is_restored { &backup } else { &current };
            assert_eq!(contents(&with_current_secrets(&backup, &backup, &current)), contents(expected), "{today:?}");
        }
    }

    #[test]
    fn a_restore_makes_no_revoked_token_and_no_replaced_key_valid_again() {
        let global =
            |name: &str, value| Txn::new().put(Key::global(registry::GLOBAL_SECRET, name), Labels::new(), spec(value));
        let mesh = |name: &str, value| {
            let (mesh, secret) = (Key::global(registry::MESH, name), Key::new(registry::SECRET, name, name));
            Txn::new().put(mesh.clone(), Labels::new(), spec("")).put_owned(secret, Labels::new(), spec(value), mesh)
        };
        let backup =
            state(&[global("deleted", "old"), global("same", "old"), mesh("lost", "old"), mesh("rotated", "old")]);
        let current =
            state(&[global("revocations", "new"), global("same", "old"), mesh("later", "new"), mesh("rotated", "new")]);
        let wanted = with_current_secrets(&backup, &backup, &current);
        let lost = Txn::new().put(Key::global(registry::MESH, "lost"), Labels::new(), spec(""));
        let expected = [global("revocations", "new"), global("same", "old"), lost, mesh("rotated", "new")];
        assert_eq!(contents(&wanted), contents(&state(&expected)));
        let kept = differing_secrets(&backup, &wanted);
        assert_eq!(
            kept.iter().map(|key| &*key.name).collect::<BTreeSet<_>>(),
            ["deleted", "lost", "revocations", "rotated"].into()
        );
    }
}
