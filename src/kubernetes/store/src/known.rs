//! What is known of the objects in the API server: from lists, watches and answers, which overtake each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes_client::{ObjectList, WatchEvent};
use model::registry::{GLOBAL_SECRET, SECRET};
use model::{Fault, FaultReason, Key, Kind, Resource};
use store::{Observation, ReadPosition, State};

use crate::location::{Locations, ObjectId, is_builtin};
use crate::object::StoredObject;
use crate::policy_status::PolicyObject;
use crate::progress::Progress;

/// An object that is a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownObject {
    pub(crate) key: Key,
    /// What tells it from an earlier or later one of this name.
    pub(crate) uid: String,
    /// Its resource version. Of two, the higher one is newer.
    pub(crate) version: u64,
    pub(crate) has_annotations: bool,
    /// Whether a tool maintains it with server-side apply.
    pub(crate) is_applied: bool,
}

/// All objects that are known.
#[derive(Debug)]
pub(crate) struct KnownObjects {
    locations: Locations,
    objects: BTreeMap<ObjectId, KnownObject>,
    /// Objects that this process has deleted, and whose end no watch has told yet.
    deleted: BTreeMap<String, Kind>,
    /// Objects that this process is writing.
    writing: BTreeSet<ObjectId>,
    /// Watch events buffered during our write.
    waiting: Vec<(Kind, WatchEvent<StoredObject>)>,
    /// The objects that a list did not have in the meantime, with the version of that list.
    unlisted: BTreeMap<ObjectId, u64>,
    progress: BTreeMap<Kind, Progress>,
    /// Objects that are ignored, with the reason.
    invalid: BTreeMap<ObjectId, Fault>,
    /// The newest versions of those `objects` and `invalid` ones that are policies or rollouts.
    policies: BTreeMap<ObjectId, Arc<PolicyObject>>,
}

impl KnownObjects {
    pub(crate) fn new(locations: Locations) -> Self {
        Self {
            locations,
            objects: BTreeMap::new(),
            deleted: BTreeMap::new(),
            writing: BTreeSet::new(),
            waiting: Vec::new(),
            unlisted: BTreeMap::new(),
            progress: BTreeMap::new(),
            invalid: BTreeMap::new(),
            policies: BTreeMap::new(),
        }
    }

    pub(crate) fn get(&self, id: &ObjectId) -> Option<&KnownObject> {
        self.objects.get(id)
    }

    pub(crate) fn progress(&mut self, kind: Kind) -> &mut Progress {
        self.progress.entry(kind).or_default()
    }

    pub(crate) fn position(&self) -> ReadPosition {
        self.progress.iter().map(|(kind, progress)| (kind.name.to_owned(), progress.last_change)).collect()
    }

    /// Whether all changes up to the position were received, and none of them is still buffered.
    pub(crate) fn has_reached(&self, position: &ReadPosition) -> bool {
        let wanted = |kind: &Kind| position.get(kind.name).copied().unwrap_or_default();
        let is_buffered = self.waiting.iter().any(|(kind, event)| {
            matches!(event, WatchEvent::Applied(object) | WatchEvent::Deleted(object) if version(object) <= wanted(kind))
        });
        !is_buffered && self.progress.iter().all(|(kind, progress)| progress.covers(wanted(kind)))
    }

    pub(crate) fn ignored(&self) -> Vec<Fault> {
        self.invalid.values().cloned().collect()
    }

    /// The objects of all policies, except those that are being written: the state may not have their change yet.
    pub(crate) fn policies(&self) -> Vec<Arc<PolicyObject>> {
        self.policies.iter().filter(|(id, _)| !self.writing.contains(id)).map(|(_, it)| Arc::clone(it)).collect()
    }

    fn note_change(&mut self, kind: Kind, object: &StoredObject) {
        let last = &mut self.progress(kind).last_change;
        *last = object.metadata.resource_version.parse::<u64>().unwrap_or_default().max(*last);
    }

    /// Takes what a list or a watch tells, and gives what is new in it.
    pub(crate) fn see(&mut self, state: &State, kind: Kind, event: WatchEvent<StoredObject>) -> Vec<Observation> {
        match event {
            WatchEvent::Relisted(list) => self.see_all(state, kind, list),
            WatchEvent::Applied(object) => {
                let id = self.id(kind, &object);
                if self.writing.contains(&id) {
                    self.waiting.push((kind, WatchEvent::Applied(object)));
                    return Vec::new();
                }
                self.note_change(kind, &object);
                let is_news = !self.deleted.contains_key(&object.metadata.uid)
                    && self.objects.get(&id).is_none_or(|known| known.version < version(&object));
                if is_news { self.take(Some(state), id, object) } else { Vec::new() }
            }
            WatchEvent::Deleted(object) => {
                let id = self.id(kind, &object);
                if self.writing.contains(&id) {
                    self.waiting.push((kind, WatchEvent::Deleted(object)));
                    return Vec::new();
                }
                self.note_change(kind, &object);
                if self.invalid.remove(&id).is_some() {
                    self.policies.remove(&id);
                }
                self.deleted.remove(&object.metadata.uid);
                let is_known = self.objects.get(&id).is_some_and(|known| known.uid == object.metadata.uid);
                if is_known { self.forget(&id) } else { Vec::new() }
            }
        }
    }

    fn see_all(&mut self, state: &State, kind: Kind, list: ObjectList<StoredObject>) -> Vec<Observation> {
        let listed_at = list.metadata.resource_version.parse().unwrap_or(u64::MAX);
        let listed: BTreeSet<_> = list.items.iter().map(|object| object.metadata.uid.clone()).collect();
        let is_gone = |id: &ObjectId, known: &KnownObject| {
            id.kind == kind && known.version <= listed_at && !listed.contains(&known.uid)
        };
        let gone = self.objects.iter().filter(|(id, known)| is_gone(id, known) && !self.writing.contains(id));
        let gone: Vec<_> = gone.map(|(id, _)| id.clone()).collect();
        self.invalid.retain(|id, _| id.kind != kind);
        self.policies.retain(|id, _| id.kind != kind || self.objects.contains_key(id));
        self.deleted.retain(|uid, of| *of != kind || listed.contains(uid));
        let mut news: Vec<_> = gone.iter().flat_map(|id| self.forget(id)).collect();
        self.unlisted.extend(self.writing.iter().filter(|id| id.kind == kind).map(|id| (id.clone(), listed_at)));
        for object in list.items {
            let id = self.id(kind, &object);
            self.unlisted.remove(&id);
            // A newer list has an older object after etcd was restored.
            let went_back = |known: &&mut KnownObject| version(&object) < known.version && known.version <= listed_at;
            if let Some(known) = self.objects.get_mut(&id).filter(went_back) {
                known.version = 0;
            }
            news.extend(self.see(state, kind, WatchEvent::Applied(object)));
        }
        news
    }

    /// Marks objects as being written: what watches tell of them waits until [`KnownObjects::end_writing`].
    pub(crate) fn begin_writing(&mut self, ids: impl IntoIterator<Item = ObjectId>) {
        self.writing.extend(ids);
    }

    pub(crate) fn is_being_written(&self, id: &ObjectId) -> bool {
        self.writing.contains(id)
    }

    /// Gives what watches told of objects while they were written. [`KnownObjects::see`] keeps back again what concerns other
    /// transactions.
    pub(crate) fn end_writing(&mut self, ids: &BTreeSet<ObjectId>) -> Vec<(Kind, WatchEvent<StoredObject>)> {
        self.writing.retain(|id| !ids.contains(id));
        std::mem::take(&mut self.waiting)
    }

    /// Forgets the objects that were being written when a list told their end. No watch will tell it again.
    pub(crate) fn forget_unlisted(&mut self) -> Vec<Observation> {
        let mut gone: BTreeMap<_, _>;
        (self.unlisted, gone) =
            std::mem::take(&mut self.unlisted).into_iter().partition(|(id, _)| self.writing.contains(id));
        gone.retain(|id, listed_at| self.objects.get(id).is_some_and(|known| known.version <= *listed_at));
        gone.keys().flat_map(|id| self.forget(id)).collect()
    }

    /// Takes the answer to a request of this process, which is always news.
    pub(crate) fn answered(&mut self, id: ObjectId, object: StoredObject) -> Vec<Observation> {
        self.note_change(id.kind, &object);
        self.take(None, id, object)
    }

    /// Records that this process has deleted an object, or found that it is gone.
    pub(crate) fn deleted(&mut self, id: &ObjectId) -> Vec<Observation> {
        if let Some(known) = self.objects.get(id) {
            self.deleted.insert(known.uid.clone(), id.kind);
        }
        self.forget(id)
    }

    fn forget(&mut self, id: &ObjectId) -> Vec<Observation> {
        self.policies.remove(id);
        let known = self.objects.remove(id);
        known.map(|known| Observation { key: known.key, resource: None }).into_iter().collect()
    }

    /// Takes the newest state of an object. Given a state, what it has already is no news.
    fn take(&mut self, state: Option<&State>, id: ObjectId, object: StoredObject) -> Vec<Observation> {
        self.invalid.remove(&id);
        if !object.is_resource(id.kind) {
            return self.forget(&id);
        }
        let owner = object.owner(&self.locations);
        let uid = object.metadata.uid.clone();
        let version = version(&object);
        let has_annotations = object.metadata.annotations.is_some();
        let is_applied = object.is_applied();
        let key = Key::new(id.kind, &object.mesh(id.kind), &id.name);
        let policy = model::crd::has_ready_condition(id.kind).then(|| {
            let generation = object.metadata.generation;
            let status = object.status.clone();
            (id.clone(), Arc::new(PolicyObject { key: key.clone(), uid: uid.clone(), generation, version, status }))
        });
        let mut resource = match object.into_resource(&id, &self.locations) {
            Ok(resource) => resource,
            Err(error) => {
                tracing::warn!(object = %id, %error, "an object is invalid and is ignored");
                // Anonymous clients can read the report. They must not learn about Secrets.
                if !is_builtin(id.kind) {
                    let message = model::shortened(format!("the object is ignored: {error}"));
                    self.invalid.insert(id.clone(), Fault::new(&key, FaultReason::InvalidResource, message));
                }
                let news = self.forget(&id);
                self.policies.extend(policy);
                return news;
            }
        };
        self.policies.extend(policy);
        resource.meta.owner = owner.map(|owner| self.key_of(&owner, &resource.key.mesh));
        let known = KnownObject { key: resource.key.clone(), uid, version, has_annotations, is_applied };
        let moved = self.objects.insert(id, known).filter(|known| known.key != resource.key);
        let stored = state.and_then(|state| state.get(&resource.key));
        let mut news: Vec<_> = moved.map(|moved| Observation { key: moved.key, resource: None }).into_iter().collect();
        if !stored.is_some_and(|stored| is_same(stored, &resource)) {
            news.push(Observation { key: resource.key.clone(), resource: Some(resource) });
        }
        news
    }

    /// The key of an owner. One that is not known yet is in the mesh of what it owns.
    fn key_of(&self, owner: &ObjectId, mesh: &str) -> Key {
        let global = ObjectId { kind: GLOBAL_SECRET, name: Arc::clone(&owner.name) };
        let known = self.objects.get(owner).or_else(|| self.objects.get(&global).filter(|_| owner.kind == SECRET));
        known.map_or_else(|| Key::new(owner.kind, mesh, &owner.name), |known| known.key.clone())
    }

    fn id(&self, kind: Kind, object: &StoredObject) -> ObjectId {
        self.locations.id(kind, &object.metadata.name, &object.metadata.namespace)
    }
}

/// Kubernetes promises that versions can be compared as numbers.
fn version(object: &StoredObject) -> u64 {
    object.metadata.resource_version.parse().unwrap_or(u64::MAX)
}

/// Whether two states of a resource differ in nothing but their versions and times.
pub(crate) fn is_same(a: &Resource, b: &Resource) -> bool {
    a.spec == b.spec && a.status == b.status && a.meta.labels == b.meta.labels && a.meta.owner == b.meta.owner
}

#[cfg(test)]
mod tests {
    use model::registry::MESH;
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn an_object_that_is_deleted_while_it_is_written_does_not_stay() {
        let mesh = |version: u64| json!({"metadata": {"name": "a", "uid": "1", "resourceVersion": version.to_string()}, "spec": {}});
        let id = ObjectId { kind: MESH, name: "a".into() };
        let none: Vec<Value> = Vec::new();
        for (written_at, listed, stays) in [(4, none.clone(), false), (4, vec![mesh(4)], true), (6, none, true)] {
            let mut known = KnownObjects::new(Locations { system_namespace: "kuma-system".into() });
            known.begin_writing([id.clone()]);
            let list = from_value(json!({"metadata": {"resourceVersion": "5"}, "items": listed})).unwrap();
            assert!(known.see(&State::new(), MESH, WatchEvent::Relisted(list)).is_empty());
            known.answered(id.clone(), from_value(mesh(written_at)).unwrap());
            known.end_writing(&BTreeSet::new());
            assert!(known.forget_unlisted().is_empty(), "another transaction has ended");
            known.end_writing(&[id.clone()].into());
            assert_eq!((known.forget_unlisted().is_empty(), known.get(&id).is_some()), (stays, stays));
        }
    }

    #[test]
    fn only_a_newer_list_brings_an_older_object_back() {
        let mesh = |version| json!({"metadata": {"name": "a", "uid": "1", "resourceVersion": version}, "spec": {}});
        let id = ObjectId { kind: MESH, name: "a".into() };
        for (listed_at, expected) in [("5", 7), ("1000005", 4)] {
            let mut known = KnownObjects::new(Locations { system_namespace: "kuma-system".into() });
            known.answered(id.clone(), from_value(mesh("7")).unwrap());
            let list = from_value(json!({"metadata": {"resourceVersion": listed_at}, "items": [mesh("4")]})).unwrap();
            known.see(&State::new(), MESH, WatchEvent::Relisted(list));
            assert_eq!(known.get(&id).unwrap().version, expected);
        }
    }
}
