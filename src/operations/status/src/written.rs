//! Finds the resources that a revision wrote, and the revision that last changed a resource.

use std::collections::BTreeMap;
use std::sync::Arc;

use controllers::backend_refs::REFERRING;
use model::kinds::mesh_request_authentication::{MeshRequestAuthentication, RequestAuthenticationStatus};
use model::registry::{MESH_IDENTITY, MESH_REQUEST_AUTHENTICATION, MESH_TLS, MESH_TRAFFIC_PERMISSION};
use model::{Change, Key, Resource};
use serde_json::Value;
use store::{Revision, State};
use xds::MeshView;

/// The resources that a revision wrote. Of an old revision, only those that were not written again are known.
pub(crate) fn keys(state: &State, revision: Revision) -> Vec<Key> {
    let mut keys: Vec<_> = match state.recent_batches().find(|batch| batch.revision == revision) {
        Some(batch) => batch.changes.iter().map(|change| change.key.clone()).collect(),
        None => state.iter().filter(|it| it.meta.version == revision.0).map(|it| it.key.clone()).collect(),
    };
    keys.retain(|key| !model::kinds::config::is_history(key));
    keys
}

/// Whether a revision is recent, or wrote a resource or a history record that still exists. Those that a restore skips are neither.
pub(crate) fn is_known(state: &State, revision: Revision) -> bool {
    state.since(revision).is_some() || state.iter().any(|it| it.meta.version == revision.0)
}

/// The last change of each resource, up to a revision, that can affect proxies. A repeated write or a new condition affects none,
/// so waiting for that would succeed too early. If the change is too old, the resource counts as created.
pub(crate) fn list_last_changes<'a>(
    state: &State,
    keys: impl IntoIterator<Item = &'a Key>,
    up_to: Revision,
) -> Vec<(Revision, Change)> {
    let mut oldest = BTreeMap::from_iter(keys.into_iter().map(|key| (key, state.get(key))));
    let mut found = Vec::new();
    for (revision, change) in
        state.recent_batches().flat_map(|batch| batch.changes.iter().map(|it| (batch.revision, it)))
    {
        if oldest.is_empty() {
            break;
        }
        let Some(version) = oldest.get_mut(&change.key) else { continue };
        *version = change.before.as_ref();
        let is_same = change.before.as_ref().zip(change.after.as_ref()).is_some_and(|(a, b)| is_same_for_proxies(a, b));
        if revision <= up_to && !is_same {
            oldest.remove(&change.key);
            found.push((revision, change.clone()));
        }
    }
    found.extend(oldest.into_values().flatten().map(|stored| {
        (
            Revision(stored.meta.version),
            Change { key: stored.key.clone(), before: None, after: Some(Arc::clone(stored)) },
        )
    }));
    found.sort_by(|(_, a), (_, b)| a.key.cmp(&b.key));
    found
}

/// The revision of the last change of each resource, as far as it is known.
pub(crate) fn list_last_revisions<'a>(state: &State, keys: impl IntoIterator<Item = &'a Key>) -> Vec<Revision> {
    list_last_changes(state, keys, state.revision()).into_iter().map(|(revision, _)| revision).collect()
}

/// The changes that revert the last change of each resource.
pub(crate) fn undo_last_changes(state: &State, keys: &[Key]) -> Vec<Change> {
    let changes = list_last_changes(state, keys, state.revision()).into_iter();
    changes.map(|(_, it)| Change { key: it.key, before: it.after, after: it.before }).collect()
}

/// Adds the permissions of the same and later revisions: of two that deny the same call, neither makes a difference alone.
pub(crate) fn undo_later_permissions(state: &State, view: &MeshView, undo: &[Change]) -> Vec<Change> {
    let is_permission = |it: &&Change| [MESH_TRAFFIC_PERMISSION, MESH_TLS].contains(&it.key.kind);
    let first = list_last_revisions(state, undo.iter().filter(is_permission).map(|it| &it.key)).into_iter().min();
    let later = state
        .recent_batches()
        .take_while(|batch| first.is_some_and(|first| batch.revision >= first))
        .flat_map(|batch| batch.changes.iter());
    let mut former = BTreeMap::new();
    // The newest change comes first, so the oldest version stays.
    former.extend(later.filter(is_permission).map(|it| (&it.key, &it.before)));
    former.extend(undo.iter().map(|it| (&it.key, &it.after)));
    let undo = former.into_iter().map(|(key, it)| Change {
        key: key.clone(),
        before: view.resource(key).cloned(),
        after: it.clone(),
    });
    undo.collect()
}

/// Whether a new resource still lacks the conditions that say whether it works, or the keys of an issuer.
pub(crate) fn awaits_status(state: &State, key: &Key) -> bool {
    let has_conditions = key.kind == MESH_IDENTITY || REFERRING.contains(&key.kind);
    let Some(resource) = state.get(key) else { return false };
    let keys = resource.status::<RequestAuthenticationStatus>();
    let mut issuers = resource.spec().into_iter().flat_map(MeshRequestAuthentication::remote_issuers);
    has_conditions && resource.status.is_none()
        || issuers.any(|rule| keys.and_then(|it| it.find_current(rule)).is_none())
}

/// The further revisions that proxies need for a write of these resources. The keys of an issuer are stored after its policy.
pub(crate) fn list_issuer_revisions(state: &State, keys: &[Key]) -> Vec<Revision> {
    list_last_revisions(state, keys.iter().filter(|key| key.kind == MESH_REQUEST_AUTHENTICATION))
}

fn is_same_for_proxies(a: &Resource, b: &Resource) -> bool {
    let status = |resource: &Resource| {
        let mut status: Value = serde_json::from_str(resource.status.as_ref()?.json()).ok()?;
        status.as_object_mut()?.remove("dataplaneProxies");
        Some(status)
    };
    let has_only_conditions = a.key.kind.is_policy && a.key.kind != MESH_REQUEST_AUTHENTICATION;
    a.spec == b.spec && a.meta.labels == b.meta.labels && (has_only_conditions || status(a) == status(b))
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_TRACE;
    use model::{Labels, Spec, Timestamp};
    use serde_json::json;
    use store::Txn;

    use super::*;

    #[test]
    fn a_status_or_a_repeated_write_is_not_the_last_change_of_a_policy() {
        let mut state = State::new();
        let key = Key::new(MESH_TRACE, "m", "trace");
        let put = |n: u8| Txn::new().put(key.clone(), Labels::new(), Spec::from_typed(json!({"n": n})).unwrap());
        let status = Txn::new().put_status(key.clone(), Spec::from_typed(json!({"conditions": []})).unwrap());
        for txn in [put(1), put(2), status, put(2), Txn::new().delete(key.clone())] {
            state.apply(&txn, Timestamp::default(), 1).unwrap();
        }
        let last = [1, 2, 3, 4, 5].map(|up_to| list_last_changes(&state, [&key], Revision(up_to))[0].0.0);
        assert_eq!(last, [1, 2, 2, 2, 5]);
        assert_eq!(keys(&state, Revision(5)), [key]);
    }
}
