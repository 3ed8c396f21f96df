//! The whole store at one revision.

mod held;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::config::{Record, RecordFormat};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::DATAPLANE_INSIGHT;
use model::{Change, Key, Kind, Meta, Resource, Timestamp};

pub use self::held::HeldPolicy;
use crate::batch::{ChangeBatch, Revision};
use crate::fingerprint::Fingerprint;
use crate::history::History;
use crate::txn::{Guard, GuardFailure, Op, Put, StatusChange, Txn};

/// The store at one revision. Clones share their data.
#[derive(Clone, Default)]
pub struct State {
    revision: Revision,
    fingerprint: Fingerprint,
    resources: OrdMap<Key, Arc<Resource>>,
    /// Pairs of an owner and what it owns. The second is `None` only in the bound of a search.
    owned: OrdSet<(Key, Option<Key>)>,
    counts: OrdMap<Kind, usize>,
    history: History,
    held: OrdMap<Key, HeldPolicy>,
}

/// Shows only revision and size, because a state is large.
impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {} with {} resources", self.revision, self.len())
    }
}

/// What the keeper of a store says of one resource, see [`State::observe`].
#[derive(Clone, Debug)]
pub struct Observation {
    /// Which resource.
    pub key: Key,
    /// As it is kept; `None` when it is gone. Its version is set when it is applied.
    pub resource: Option<Resource>,
}

/// A shared, immutable [`State`].
pub type Snapshot = Arc<State>;

impl State {
    /// The empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// A state with exactly these resources and without history, as restored from a snapshot on disk.
    pub fn restore(revision: Revision, resources: impl IntoIterator<Item = Resource>) -> Self {
        let mut state = Self { revision, ..Self::default() };
        for mut resource in resources {
            resource.meta.labels = resource.meta.labels.intern();
            state.insert(Arc::new(resource));
        }
        state.resources.values().for_each(|resource| state.fingerprint.toggle(resource));
        state.restore_held();
        state
    }

    /// The revision of the last transaction.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Tells this state from one of another history that has the same revision.
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// The fingerprint that the store had at a revision; `None` whenever [`State::since`] is.
    pub fn fingerprint_at(&self, revision: Revision) -> Option<Fingerprint> {
        match self.revision.0.checked_sub(revision.0)? {
            0 => Some(self.fingerprint),
            behind => self.history.fingerprint_before(usize::try_from(behind).ok()?),
        }
    }

    /// The resource with this key.
    pub fn get(&self, key: &Key) -> Option<&Arc<Resource>> {
        self.resources.get(key)
    }

    /// The typed spec of the resource with this key; `None` when there is none, or its spec is of another type.
    pub fn spec<T: 'static>(&self, key: &Key) -> Option<&T> {
        self.get(key)?.spec()
    }

    /// The value of a record; `None` if it is missing or unreadable.
    pub fn record<T, F: RecordFormat<T>>(&self, record: &Record<T, F>) -> Option<T> {
        self.try_record(record).ok()?
    }

    /// The value of a record; `None` if it is missing.
    ///
    /// # Errors
    /// If its text is unreadable.
    pub fn try_record<T, F: RecordFormat<T>>(&self, record: &Record<T, F>) -> serde_json::Result<Option<T>> {
        self.get(&record.key()).map_or(Ok(None), |stored| record.try_decode(&stored.spec))
    }

    /// Whether the proxy of a Dataplane is connected to any replica, according to its insight.
    pub fn is_proxy_online(&self, dataplane: &Key) -> bool {
        self.spec(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.clone() }).is_some_and(DataplaneInsight::is_online)
    }

    /// All resources, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.values()
    }

    /// The resources of a kind, ordered by mesh and name.
    pub fn list_kind(&self, kind: Kind) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.range(Key::new(kind, "", "")..).map(|(_, r)| r).take_while(move |r| r.key.kind == kind)
    }

    /// The resources of a kind in a mesh, ordered by name.
    pub fn in_mesh<'a>(&'a self, kind: Kind, mesh: &'a str) -> impl Iterator<Item = &'a Arc<Resource>> {
        self.resources
            .range(Key::new(kind, mesh, "")..)
            .map(|(_, r)| r)
            .take_while(move |r| r.key.kind == kind && &*r.key.mesh == mesh)
    }

    /// The first key of a kind in each mesh that has one. The other resources are not visited.
    pub fn first_in_each_mesh(&self, kind: Kind) -> impl Iterator<Item = &Key> {
        let first_from = move |mesh: &str| {
            let start = Key { kind, mesh: mesh.into(), name: "".into() };
            self.resources.range(start..).next().map(|(key, _)| key).filter(|key| key.kind == kind)
        };
        std::iter::successors(first_from(""), move |key| first_from(&format!("{}\0", key.mesh)))
    }

    pub fn count(&self, kind: Kind) -> usize {
        self.counts.get(&kind).copied().unwrap_or(0)
    }

    pub fn len(&self) -> usize {
        self.resources.len()
    }

    pub fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    /// The keys that `owner` owns directly.
    pub fn owned_by(&self, owner: &Key) -> impl Iterator<Item = &Key> {
        let from_owner = self.owned.range((owner.clone(), None)..);
        from_owner.take_while(move |(own, _)| own == owner).filter_map(|(_, key)| key.as_ref())
    }

    /// The batches after `from`, oldest first; `None` if some of them are no longer kept, or if `from` is in
    /// the future.
    pub fn since(&self, from: Revision) -> Option<impl Iterator<Item = &Arc<ChangeBatch>>> {
        let behind = usize::try_from(self.revision.0.checked_sub(from.0)?).ok()?;
        self.history.last(behind)
    }

    /// The batches that are still kept, newest first.
    pub fn recent_batches(&self) -> impl Iterator<Item = &Arc<ChangeBatch>> {
        self.history.newest_first()
    }

    /// The same resources without former versions, for a reader that keeps a state for long.
    #[must_use]
    pub fn without_history(&self) -> Self {
        Self { history: History::default(), ..self.clone() }
    }

    /// Applies a transaction that was ordered in `term` and has the time `at`. Only this function changes a store that
    /// keeps its resources itself. After an error nothing has changed.
    ///
    /// # Errors
    /// The first guard that fails.
    pub fn apply(&mut self, txn: &Txn, at: Timestamp, term: u64) -> Result<Arc<ChangeBatch>, GuardFailure> {
        let changes = self.execute(txn, at, term)?;
        Ok(self.finish(at, changes, None))
    }

    /// The state after a transaction, in which the changes that ask for stages are held back. `origin` is that of this control
    /// plane.
    ///
    /// # Errors
    /// The first guard that fails, in term 0.
    pub fn predict_holds(&self, txn: &Txn, at: Timestamp, origin: &str) -> Result<Self, GuardFailure> {
        let mut state = self.without_history();
        let changes = state.execute(txn, at, 0)?;
        state.finish(at, changes, Some(origin));
        Ok(state)
    }

    fn execute(&mut self, txn: &Txn, at: Timestamp, term: u64) -> Result<BTreeMap<Key, Change>, GuardFailure> {
        for guard in &txn.guards {
            self.check(guard, term)?;
        }
        // While a copy exists, every change must copy what it modifies. So a copy is made only if it may be
        // needed: a transaction with a single operation fails before it changes anything.
        let may_fail = |op: &Op| match op {
            Op::Put(put) => put.owner.is_some(),
            Op::PutStatus { .. } => true,
            Op::Delete(_) => false,
        };
        let before = txn.ops.iter().skip(1).any(may_fail).then(|| self.clone());
        let revision = Revision(self.revision.0 + 1);
        let mut changes = BTreeMap::new();
        for op in &txn.ops {
            if let Err(failure) = self.change(op, at, revision, &mut changes) {
                if let Some(before) = before {
                    *self = before;
                }
                return Err(failure);
            }
        }
        Ok(changes)
    }

    /// Applies what another system says, which keeps the resources and has the last word on them. Owners need not
    /// exist, and nothing is deleted together with its owner: that system says so for each resource.
    pub fn observe(&mut self, observations: Vec<Observation>, at: Timestamp) -> Arc<ChangeBatch> {
        let changes = self.copy_observed(observations);
        self.finish(at, changes, None)
    }

    /// The same for a system that users write to directly. Their changes are held back if they ask for stages. `origin` is that
    /// of this control plane.
    pub fn observe_users(&mut self, observations: Vec<Observation>, at: Timestamp, origin: &str) -> Arc<ChangeBatch> {
        let changes = self.copy_observed(observations);
        self.finish(at, changes, Some(origin))
    }

    fn copy_observed(&mut self, observations: Vec<Observation>) -> BTreeMap<Key, Change> {
        let revision = Revision(self.revision.0 + 1);
        let mut changes = BTreeMap::new();
        for Observation { key, resource } in observations {
            let before = self.get(&key).cloned();
            match resource {
                Some(mut after) => {
                    after.meta.version = revision.0;
                    after.meta.labels = after.meta.labels.intern();
                    self.replace(before, Arc::new(after), &mut changes);
                }
                None => {
                    self.remove(&key, &mut changes);
                }
            }
        }
        changes
    }

    /// Ends a revision: its changes are kept for readers that are behind.
    fn finish(&mut self, at: Timestamp, changes: BTreeMap<Key, Change>, origin: Option<&str>) -> Arc<ChangeBatch> {
        let revision = Revision(self.revision.0 + 1);
        let is_change = |change: &Change| change.before.is_some() || change.after.is_some();
        let batch = Arc::new(ChangeBatch { revision, at, changes: changes.into_values().filter(is_change).collect() });
        self.revision = revision;
        let in_effect = self.update_held(&batch.changes, origin).map(|changes| ChangeBatch { revision, at, changes });
        self.history.push(Arc::clone(&batch), in_effect, self.fingerprint);
        let versions = batch.changes.iter().flat_map(|change| [&change.before, &change.after]).flatten();
        versions.for_each(|resource| self.fingerprint.toggle(resource));
        batch
    }

    fn change(
        &mut self,
        op: &Op,
        at: Timestamp,
        revision: Revision,
        changes: &mut BTreeMap<Key, Change>,
    ) -> Result<(), GuardFailure> {
        match op {
            Op::Put(put) => self.put(put, at, revision, changes)?,
            Op::PutStatus { key, status } => {
                let before = self.get(key).cloned().ok_or_else(|| GuardFailure::NoTarget(key.clone()))?;
                let mut after = (*before).clone();
                after.status = Some(status.clone());
                after.meta.version = revision.0;
                after.meta.modification_time = at;
                self.replace(Some(before), Arc::new(after), changes);
            }
            Op::Delete(key) => self.delete(key, changes),
        }
        Ok(())
    }

    fn check(&self, guard: &Guard, term: u64) -> Result<(), GuardFailure> {
        match guard {
            Guard::Absent(key) if self.get(key).is_some() => Err(GuardFailure::Exists(key.clone())),
            Guard::Present(key) if self.get(key).is_none() => Err(GuardFailure::Missing(key.clone())),
            Guard::Version(key, expected) => match self.get(key) {
                None => Err(GuardFailure::Missing(key.clone())),
                Some(r) if r.meta.version != *expected => {
                    Err(GuardFailure::Version { key: key.clone(), expected: *expected, found: r.meta.version })
                }
                Some(_) => Ok(()),
            },
            Guard::Term(expected) if *expected != term => Err(GuardFailure::Term { expected: *expected, found: term }),
            Guard::Absent(_) | Guard::Present(_) | Guard::Term(_) => Ok(()),
        }
    }

    fn put(
        &mut self,
        put: &Put,
        at: Timestamp,
        revision: Revision,
        changes: &mut BTreeMap<Key, Change>,
    ) -> Result<(), GuardFailure> {
        if let Some(owner) = &put.owner
            && self.get(owner).is_none()
        {
            return Err(GuardFailure::NoTarget(owner.clone()));
        }
        let before = self.get(&put.key).cloned();
        let (created, modified) = put.times.unwrap_or((at, at));
        let meta = match &before {
            Some(old) => Meta {
                labels: put.labels.intern(),
                creation_time: if put.times.is_some() { created } else { old.meta.creation_time },
                modification_time: modified,
                version: revision.0,
                owner: old.meta.owner.clone(),
            },
            None => Meta {
                labels: put.labels.intern(),
                creation_time: created,
                modification_time: modified,
                version: revision.0,
                owner: put.owner.clone(),
            },
        };
        let status = match &put.status {
            StatusChange::Keep => before.as_ref().and_then(|old| old.status.clone()),
            StatusChange::Set(status) => Some(status.clone()),
        };
        let after = Arc::new(Resource { key: put.key.clone(), meta, spec: put.spec.clone(), status });
        self.replace(before, after, changes);
        Ok(())
    }

    fn replace(&mut self, before: Option<Arc<Resource>>, after: Arc<Resource>, changes: &mut BTreeMap<Key, Change>) {
        changes
            .entry(after.key.clone())
            .and_modify(|change| change.after = Some(Arc::clone(&after)))
            .or_insert_with(|| Change { key: after.key.clone(), before, after: Some(Arc::clone(&after)) });
        self.insert(after);
    }

    fn insert(&mut self, resource: Arc<Resource>) {
        let Resource { key, meta, .. } = &*resource;
        match self.resources.insert(key.clone(), Arc::clone(&resource)) {
            Some(previous) if previous.meta.owner == meta.owner => return,
            Some(previous) => self.disown(&previous),
            None => *self.counts.entry(key.kind).or_insert(0) += 1,
        }
        self.owned.extend(meta.owner.clone().map(|owner| (owner, Some(key.clone()))));
    }

    fn delete(&mut self, key: &Key, changes: &mut BTreeMap<Key, Change>) {
        let mut doomed = vec![key.clone()];
        while let Some(key) = doomed.pop() {
            if self.remove(&key, changes) {
                doomed.extend(self.owned_by(&key).cloned());
            }
        }
    }

    /// Removes one resource, and says whether it was there. What it owns stays.
    fn remove(&mut self, key: &Key, changes: &mut BTreeMap<Key, Change>) -> bool {
        let Some(gone) = self.resources.remove(key) else { return false };
        if let Some(count) = self.counts.get_mut(&key.kind) {
            *count -= 1;
        }
        self.disown(&gone);
        changes.entry(key.clone()).and_modify(|change| change.after = None).or_insert(Change {
            key: key.clone(),
            before: Some(gone),
            after: None,
        });
        true
    }

    fn disown(&mut self, resource: &Resource) {
        if let Some(owner) = &resource.meta.owner {
            self.owned.remove(&(owner.clone(), Some(resource.key.clone())));
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec, registry};

    use super::*;

    #[test]
    fn what_fails_at_a_later_operation_changes_nothing() {
        let spec = || Spec::from_typed("any").unwrap();
        let [kept, new, missing] = ["kept", "new", "missing"].map(|name| Key::global(registry::CONFIG, name));
        let mut state = State::new();
        state.apply(&Txn::new().put(kept.clone(), Labels::new(), spec()), Timestamp::UNIX_EPOCH, 1).unwrap();
        let mut fails = Txn::new().put(new.clone(), Labels::new(), spec());
        fails.ops.push(Op::Delete(kept.clone()));
        fails.ops.push(Op::PutStatus { key: missing.clone(), status: spec() });
        let failure = state.apply(&fails, Timestamp::UNIX_EPOCH, 1).unwrap_err();
        assert_eq!(failure, GuardFailure::NoTarget(missing));
        assert_eq!((state.len(), state.revision()), (1, Revision(1)));
        assert!(state.get(&kept).is_some() && state.get(&new).is_none());
        assert_eq!(state.count(registry::CONFIG), 1);
    }

    #[test]
    fn fingerprints_survive_a_restart_and_differ_after_a_rollback() {
        let [owner, owned, other] = ["owner", "owned", "other"].map(|name| Key::global(registry::CONFIG, name));
        let spec = Spec::from_typed("any").unwrap();
        let put = |key: &Key| Txn::new().put(key.clone(), Labels::new(), spec.clone());
        let mut state = State::new();
        for txn in [
            put(&owner).put_owned(owned.clone(), Labels::new(), spec.clone(), owner.clone()),
            put(&owned).put_status(owned.clone(), spec.clone()),
            put(&other).delete(owner.clone()),
        ] {
            let mut rolled_back = state.clone();
            let revision = state.revision();
            state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(state.fingerprint_at(revision), Some(rolled_back.fingerprint()));
            assert_eq!(rolled_back.fingerprint_at(state.revision()), None);
            rolled_back.apply(&txn, Timestamp::MAX, 1).unwrap();
            assert_ne!(rolled_back.fingerprint(), state.fingerprint());
            let restarted = State::restore(state.revision(), state.iter().map(|resource| (**resource).clone()));
            assert_eq!((restarted.fingerprint(), restarted.fingerprint_at(revision)), (state.fingerprint(), None));
        }
    }
}
