//! The state of this process: a mirror of the objects in the API server.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kubernetes_client::{ObjectList, WatchEvent};
use model::{Key, Kind, Timestamp};
use store::{ChangeBatch, Feed, Guard, GuardFailure, Observation, Op, ReadPosition, Revision, State, Txn};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::known::{KnownObject, KnownObjects, is_same};
use crate::location::{Locations, ObjectId};
use crate::object::StoredObject;
use crate::policy_status::PolicyObject;

/// The mirror. Its revisions count what this process has seen.
#[derive(Debug)]
pub(crate) struct Mirror {
    pub(crate) feed: Feed,
    known: Mutex<KnownObjects>,
    released: Notify,
    /// Notified after each list or event, even if it changes no resource.
    advanced: Notify,
    locations: Locations,
    /// The value of `kuma.io/origin` on the resources of this control plane.
    origin: &'static str,
}

impl Mirror {
    /// A mirror of everything that was listed. Its first revision is the time in microseconds: so those of two processes
    /// do not look alike, and grow from one process to the next.
    pub(crate) fn new(
        locations: Locations,
        origin: &'static str,
        lists: Vec<(Kind, ObjectList<StoredObject>)>,
    ) -> Self {
        let revision = Revision(u64::try_from(clock::now().as_microsecond()).unwrap_or_default());
        let mut known = KnownObjects::new(locations.clone());
        let empty = State::new();
        let mut resources = Vec::new();
        for (kind, list) in lists {
            let list = WatchEvent::Relisted(list);
            known.progress(kind).takes_watched(&list);
            let seen = known.see(&empty, kind, list);
            resources.extend(seen.into_iter().filter_map(|observation| observation.resource));
        }
        for resource in &mut resources {
            resource.meta.version = revision.0;
        }
        Self {
            feed: Feed::new(State::restore(revision, resources)),
            known: Mutex::new(known),
            released: Notify::new(),
            advanced: Notify::new(),
            locations,
            origin,
        }
    }

    /// Takes what the watcher of a kind tells.
    pub(crate) fn see(&self, kind: Kind, event: WatchEvent<StoredObject>) {
        let mut known = self.known();
        if known.progress(kind).takes_watched(&event) {
            self.publish_news(|state| known.see(state, kind, event));
        }
    }

    /// Takes a list that was made beside the watcher, unless newer objects are known.
    pub(crate) fn catch_up(&self, kind: Kind, list: ObjectList<StoredObject>) {
        let mut known = self.known();
        if known.progress(kind).takes_list(&list.metadata.resource_version) {
            self.publish_news(|state| known.see(state, kind, WatchEvent::Relisted(list)));
        }
    }

    fn publish_news(&self, find: impl FnOnce(&State) -> Vec<Observation>) {
        let state = self.feed.snapshot();
        let news = find(&state);
        if !news.is_empty() {
            self.publish(&state, news, clock::now());
        }
        self.advanced.notify_waiters();
    }

    pub(crate) fn position(&self) -> ReadPosition {
        self.known().position()
    }

    /// Waits until all changes up to the position are published.
    pub(crate) async fn reach(&self, position: &ReadPosition) {
        loop {
            let advanced = self.advanced.notified();
            if self.known().has_reached(position) {
                return;
            }
            advanced.await;
        }
    }

    /// The objects that are invalid.
    pub(crate) fn ignored(&self) -> Vec<model::Fault> {
        self.known().ignored()
    }

    /// The objects of policies whose changes are published.
    pub(crate) fn policies(&self) -> Vec<Arc<PolicyObject>> {
        self.known().policies()
    }

    /// Begins a transaction, which has no objects yet.
    pub(crate) fn writing(&self) -> Writing<'_> {
        Writing { mirror: self, objects: BTreeSet::new(), at: clock::now() }
    }

    /// Completes when the next transaction releases its objects.
    pub(crate) fn released(&self) -> Notified<'_> {
        self.released.notified()
    }

    /// Takes the answer to a request, and gives what has to be published of it.
    pub(crate) fn answered(&self, id: &ObjectId, object: Option<StoredObject>) -> Vec<Observation> {
        match object {
            Some(object) => self.known().answered(id.clone(), object),
            None => self.known().deleted(id),
        }
    }

    /// The same for an object that was read after a conflict. A new condition is no news, and so fails no guard.
    pub(crate) fn reread(&self, id: &ObjectId, object: Option<StoredObject>) -> Vec<Observation> {
        let mut news = self.answered(id, object);
        let state = self.feed.snapshot();
        news.retain(|it| !state.get(&it.key).zip(it.resource.as_ref()).is_some_and(|(old, new)| is_same(old, new)));
        news
    }

    /// Publishes what was found while a transaction was under way.
    pub(crate) fn refresh(&self, news: Vec<Observation>) {
        let _known = self.known();
        self.publish(&self.feed.snapshot(), news, clock::now());
    }

    /// What is known of the object of a resource.
    pub(crate) fn object(&self, id: &ObjectId) -> Option<KnownObject> {
        self.known().get(id).cloned()
    }

    /// The resource with the name of this one in another mesh. Only one of them can exist.
    pub(crate) fn namesake(&self, key: &Key) -> Option<Key> {
        self.object(&ObjectId::from_key(key)).map(|known| known.key).filter(|known| known != key)
    }

    fn known(&self) -> MutexGuard<'_, KnownObjects> {
        // A panic in the middle would leave a gap that the next list closes.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Only those who hold the lock on the known objects may publish, so that nobody publishes an older state.
    fn publish(&self, state: &State, news: Vec<Observation>, at: Timestamp) -> Arc<ChangeBatch> {
        let mut state = state.clone();
        let batch = state.observe_users(news, at, self.origin);
        self.feed.publish(state);
        batch
    }
}

/// Why a transaction cannot be written now.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PlanError {
    Guard(GuardFailure),
    /// Another transaction is writing an object that it names or changes.
    Busy,
}

/// The objects that one transaction is writing. Other transactions that need them, and what watches tell of them, wait until it is
/// dropped.
pub(crate) struct Writing<'a> {
    mirror: &'a Mirror,
    objects: BTreeSet<ObjectId>,
    at: Timestamp,
}

impl Writing<'_> {
    /// What a transaction would change now. It is writing these objects from now on.
    pub(crate) fn plan(&mut self, txn: &Txn, term: u64) -> Result<Arc<ChangeBatch>, PlanError> {
        let mut known = self.mirror.known();
        let is_busy = |key: &Key| {
            let id = ObjectId::from_key(key);
            known.is_being_written(&id) && !self.objects.contains(&id)
        };
        if txn.guards.iter().filter_map(Guard::key).chain(txn.ops.iter().map(Op::key)).any(is_busy) {
            return Err(PlanError::Busy);
        }
        let at = clock::now();
        let batch = (*self.mirror.feed.snapshot()).clone().apply(txn, at, term).map_err(PlanError::Guard)?;
        // A deletion also changes what the resource owns.
        let batch = without_garbage(&batch, txn, &self.mirror.locations);
        if batch.changes.iter().any(|change| is_busy(&change.key)) {
            return Err(PlanError::Busy);
        }
        self.at = at;
        self.objects.extend(batch.changes.iter().map(|change| ObjectId::from_key(&change.key)));
        known.begin_writing(self.objects.iter().cloned());
        Ok(batch)
    }

    /// Publishes what was written as one revision, if anything was.
    pub(crate) fn end(self, written: Option<Vec<Observation>>) -> Option<Arc<ChangeBatch>> {
        let _known = self.mirror.known();
        written.map(|written| self.mirror.publish(&self.mirror.feed.snapshot(), written, self.at))
    }
}

/// Leaves it to Kubernetes to delete what a Mesh owns in the namespaces of users. They decide how long that takes.
fn without_garbage(batch: &ChangeBatch, txn: &Txn, locations: &Locations) -> Arc<ChangeBatch> {
    let namespace =
        |key: &Key| locations.split(&ObjectId::from_key(key)).ok().map(|(namespace, _)| namespace.to_owned());
    let mut own: BTreeSet<_> = txn.ops.iter().map(|op| namespace(op.key())).collect();
    own.extend([String::new(), locations.system_namespace.to_string()].map(Some));
    let changes = batch.changes.iter().filter(|change| own.contains(&namespace(&change.key))).cloned().collect();
    Arc::new(ChangeBatch { changes, ..*batch })
}

impl Drop for Writing<'_> {
    /// Publishes what watches told in the meantime.
    fn drop(&mut self) {
        if self.objects.is_empty() {
            return;
        }
        let mut known = self.mirror.known();
        for (kind, event) in known.end_writing(&self.objects) {
            self.mirror.publish_news(|state| known.see(state, kind, event));
        }
        self.mirror.publish_news(|_| known.forget_unlisted());
        self.mirror.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use model::Labels;
    use model::registry::{MESH, MESH_TIMEOUT};
    use serde_json::{from_value, json};

    use super::*;

    fn mirror() -> Mirror {
        Mirror::new(Locations { system_namespace: "kuma-system".into() }, "zone", Vec::new())
    }

    #[test]
    fn no_older_list_or_event_brings_a_deleted_object_back() {
        let mesh =
            |version: u64| json!({"metadata": {"name": "a", "uid": "1", "resourceVersion": version.to_string()}});
        let list = |version: u64, items| {
            from_value(json!({"metadata": {"resourceVersion": version.to_string()}, "items": items})).unwrap()
        };
        let mirror = mirror();
        let object = |version| from_value(mesh(version)).unwrap();
        let count = || mirror.feed.snapshot().count(MESH);
        mirror.see(MESH, WatchEvent::Applied(object(1)));
        mirror.see(MESH, WatchEvent::Deleted(object(3)));
        mirror.catch_up(MESH, list(2, vec![mesh(1)]));
        assert_eq!(count(), 0, "the list is older than the watch");
        mirror.catch_up(MESH, list(5, vec![mesh(4)]));
        assert_eq!(count(), 1);
        mirror.catch_up(MESH, list(8, vec![]));
        mirror.catch_up(MESH, list(6, vec![mesh(4)]));
        mirror.see(MESH, WatchEvent::Applied(object(4)));
        assert_eq!(count(), 0, "both are older than the last list");
        mirror.see(MESH, WatchEvent::Relisted(list(2, vec![mesh(1)])));
        assert_eq!(count(), 1, "the cluster was restored");
        mirror.see(MESH, WatchEvent::Deleted(object(3)));
        assert_eq!(count(), 0);
    }

    #[test]
    fn the_deletion_of_a_mesh_waits_for_no_object_of_a_user() {
        let mirror = mirror();
        let mesh = Key::global(MESH, "m");
        let mut txn = Txn::new().put(mesh.clone(), Labels::new(), MESH.codec.admit(json!({})).unwrap());
        for name in ["a.kuma-system", "a.shop"] {
            let spec = MESH_TIMEOUT.codec.admit(json!({})).unwrap();
            txn = txn.put_owned(Key::new(MESH_TIMEOUT, "m", name), Labels::new(), spec, mesh.clone());
        }
        store(&mirror, &txn);
        let plan = mirror.writing().plan(&Txn::new().delete(mesh), 1).unwrap();
        let deleted: BTreeSet<_> = plan.changes.iter().map(|change| &*change.key.name).collect();
        assert_eq!(deleted, ["a.kuma-system", "m"].into());
    }

    fn store(mirror: &Mirror, txn: &Txn) {
        let mut state = State::new();
        state.apply(txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        let observed = state.iter().map(|it| Observation { key: it.key.clone(), resource: Some((**it).clone()) });
        mirror.refresh(observed.collect());
    }

    #[test]
    fn a_transaction_waits_only_for_the_objects_that_it_needs() {
        let mirror = mirror();
        let key = |name: &str| Key::global(MESH, name);
        let spec = || MESH.codec.admit(json!({})).unwrap();
        let put = |name: &str| Txn::new().put(key(name), Labels::new(), spec());
        store(&mirror, &put("owner").put_owned(key("slow"), Labels::new(), spec(), key("owner")));

        let mut slow = mirror.writing();
        slow.plan(&put("slow"), 1).unwrap();
        slow.plan(&put("slow"), 1).expect("its own objects are not busy");
        let waiting = [put("slow"), put("other").require_absent(key("slow")), Txn::new().delete(key("owner"))];
        for txn in &waiting {
            assert_eq!(mirror.writing().plan(txn, 1).err(), Some(PlanError::Busy), "{txn:?}");
        }
        mirror.writing().plan(&put("other").require_present(key("owner")), 1).unwrap();
        assert_eq!(
            mirror.writing().plan(&put("slow"), 1).err(),
            Some(PlanError::Busy),
            "others release only their own"
        );

        let released = mirror.released();
        drop(slow);
        assert!(released.now_or_never().is_some());
        for txn in &waiting {
            assert_ne!(mirror.writing().plan(txn, 1).err(), Some(PlanError::Busy), "{txn:?}");
        }
    }
}
