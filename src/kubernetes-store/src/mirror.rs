//! The state of this process: a mirror of the objects in the API server.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kubernetes_api::{ObjectList, Sight};
use model::{Key, Kind, Timestamp};
use store::{ChangeBatch, Feed, Guard, GuardFailure, Observation, Op, Revision, State, Txn};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::known::{KnownObject, KnownObjects};
use crate::location::{Locations, ObjectId};
use crate::object::StoredObject;

/// The mirror. Its revisions count what this process has seen.
#[derive(Debug)]
pub(crate) struct Mirror {
    pub(crate) feed: Feed,
    known: Mutex<KnownObjects>,
    released: Notify,
}

impl Mirror {
    /// A mirror of everything that was listed. Its first revision is the time in microseconds: so those of two processes
    /// do not look alike, and grow from one process to the next.
    pub(crate) fn new(locations: Locations, lists: Vec<(Kind, ObjectList<StoredObject>)>) -> Self {
        let revision = Revision(u64::try_from(Timestamp::now().as_microsecond()).unwrap_or_default());
        let (mut known, empty) = (KnownObjects::new(locations), State::new());
        let mut resources = Vec::new();
        for (kind, list) in lists {
            let seen = known.see(&empty, kind, Sight::All(list));
            resources.extend(seen.into_iter().filter_map(|observation| observation.resource));
        }
        for resource in &mut resources {
            resource.meta.version = revision.0;
        }
        Self { feed: Feed::new(State::restore(revision, resources)), known: Mutex::new(known), released: Notify::new() }
    }

    /// Takes what a list or a watch tells.
    pub(crate) fn see(&self, kind: Kind, sight: Sight<StoredObject>) {
        let mut known = self.known();
        self.publish_news(|state| known.see(state, kind, sight));
    }

    fn publish_news(&self, find: impl FnOnce(&State) -> Vec<Observation>) {
        let state = self.feed.snapshot();
        let news = find(&state);
        if !news.is_empty() {
            self.publish(&state, news, Timestamp::now());
        }
    }

    /// Begins a transaction, which has no objects yet.
    pub(crate) fn writing(&self) -> Writing<'_> {
        Writing { mirror: self, objects: BTreeSet::new(), at: Timestamp::now() }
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

    /// Publishes what was found while a transaction was under way.
    pub(crate) fn refresh(&self, news: Vec<Observation>) {
        let _known = self.known();
        self.publish(&self.feed.snapshot(), news, Timestamp::now());
    }

    /// What is known of the object of a resource.
    pub(crate) fn object(&self, id: &ObjectId) -> Option<KnownObject> {
        self.known().get(id).cloned()
    }

    /// The resource with the name of this one in another mesh. Only one of them can exist.
    pub(crate) fn namesake(&self, key: &Key) -> Option<Key> {
        self.object(&ObjectId::of(key)).map(|known| known.key).filter(|known| known != key)
    }

    fn known(&self) -> MutexGuard<'_, KnownObjects> {
        // A panic in the middle would leave a gap that the next list closes.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Only those who hold the lock on the known objects may publish, so that nobody publishes an older state.
    fn publish(&self, state: &State, news: Vec<Observation>, at: Timestamp) -> Arc<ChangeBatch> {
        let mut state = state.clone();
        let batch = state.observe(news, at);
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
            let id = ObjectId::of(key);
            known.is_being_written(&id) && !self.objects.contains(&id)
        };
        if txn.guards.iter().filter_map(Guard::key).chain(txn.ops.iter().map(Op::key)).any(is_busy) {
            return Err(PlanError::Busy);
        }
        let at = Timestamp::now();
        let batch = (*self.mirror.feed.snapshot()).clone().apply(txn, at, term).map_err(PlanError::Guard)?;
        // A deletion also changes what the resource owns.
        if batch.changes.iter().any(|change| is_busy(&change.key)) {
            return Err(PlanError::Busy);
        }
        self.at = at;
        self.objects.extend(batch.changes.iter().map(|change| ObjectId::of(&change.key)));
        known.begin_writing(self.objects.iter().cloned());
        Ok(batch)
    }

    /// Publishes what was written as one revision, if anything was.
    pub(crate) fn end(self, written: Option<Vec<Observation>>) -> Option<Arc<ChangeBatch>> {
        let _known = self.mirror.known();
        written.map(|written| self.mirror.publish(&self.mirror.feed.snapshot(), written, self.at))
    }
}

impl Drop for Writing<'_> {
    /// Publishes what watches told in the meantime.
    fn drop(&mut self) {
        if self.objects.is_empty() {
            return;
        }
        let mut known = self.mirror.known();
        for (kind, sight) in known.end_writing(&self.objects) {
            self.mirror.publish_news(|state| known.see(state, kind, sight));
        }
        self.mirror.publish_news(|_| known.forget_unlisted());
        self.mirror.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use model::Labels;
    use model::registry::MESH;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_transaction_waits_only_for_the_objects_that_it_needs() {
        let mirror = Mirror::new(Locations { system_namespace: "kuma-system".into() }, Vec::new());
        let key = |name: &str| Key::global(MESH, name);
        let spec = || MESH.codec.admit(json!({})).unwrap();
        let put = |name: &str| Txn::new().put(key(name), Labels::new(), spec());
        let mut state = State::new();
        let both = put("owner").put_owned(key("slow"), Labels::new(), spec(), key("owner"));
        state.apply(&both, Timestamp::UNIX_EPOCH, 1).unwrap();
        mirror.refresh(
            state.iter().map(|it| Observation { key: it.key.clone(), resource: Some((**it).clone()) }).collect(),
        );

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
