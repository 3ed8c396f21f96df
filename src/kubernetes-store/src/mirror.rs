//! The state of this process: a mirror of the objects in the API server.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kubernetes_api::{ObjectList, Sight};
use model::{Key, Kind, Timestamp};
use store::{ChangeBatch, Feed, Observation, Revision, State, Txn};

use crate::known::{KnownObject, KnownObjects};
use crate::location::{Locations, ObjectId};
use crate::object::StoredObject;

/// The mirror. Its revisions count what this process has seen.
#[derive(Debug)]
pub(crate) struct Mirror {
    pub(crate) feed: Feed,
    known: Mutex<KnownObjects>,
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
        Self { feed: Feed::new(State::restore(revision, resources)), known: Mutex::new(known) }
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

    /// What a transaction would change now. The objects of these resources are then being written: what watches tell of
    /// them waits until [`Mirror::end_writing`].
    ///
    /// # Errors
    /// The first guard that fails.
    pub(crate) fn begin_writing(
        &self,
        txn: &Txn,
        at: Timestamp,
        term: u64,
    ) -> Result<Arc<ChangeBatch>, store::GuardFailure> {
        let mut known = self.known();
        let batch = (*self.feed.snapshot()).clone().apply(txn, at, term)?;
        known.begin_writing(batch.changes.iter().map(|change| ObjectId::of(&change.key)));
        Ok(batch)
    }

    /// Publishes what was written as one revision, if anything was, and then what watches told in the meantime.
    pub(crate) fn end_writing(&self, written: Option<Vec<Observation>>, at: Timestamp) -> Option<Arc<ChangeBatch>> {
        let mut known = self.known();
        let batch = written.map(|written| self.publish(&self.feed.snapshot(), written, at));
        for (kind, sight) in known.end_writing() {
            self.publish_news(|state| known.see(state, kind, sight));
        }
        self.publish_news(|_| known.forget_unlisted());
        batch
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
