//! One pass of the controllers: the state that they read and the changes that they make.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Key, Kind, Labels, Resource, Spec, Timestamp};
use serde::Serialize;
use store::{ChangeBatch, Guard, GuardFailure, Op, Put, Snapshot, State, StatusChange, Txn};

use super::index::Index;
use super::index::work_set::WorkSet;

/// One pass of the controllers. Writes are visible in [`Pass::state`] immediately, so that a later
/// controller builds on an earlier one. They are committed as one transaction, which fails when a
/// resource changed in the meantime.
pub struct Pass {
    base: Snapshot,
    scratch: State,
    index: Index,
    work_set: WorkSet,
    guards: BTreeMap<Key, Guard>,
    ops: Vec<Op>,
    now: Timestamp,
    system_time: Timestamp,
    is_forecast: bool,
    /// When the next pass is due even without a change.
    deadline: Option<Timestamp>,
    /// Errors, for the log.
    errors: Vec<String>,
}

impl Pass {
    /// A pass over `work_set`, on the state `base` with its `index`, at the time `now`.
    pub fn new(base: Snapshot, index: Index, work_set: WorkSet, now: Timestamp) -> Self {
        let scratch = (*base).clone();
        let guards = BTreeMap::new();
        let ops = Vec::new();
        let errors = Vec::new();
        Self {
            base,
            scratch,
            index,
            work_set,
            guards,
            ops,
            now,
            system_time: now,
            is_forecast: false,
            deadline: None,
            errors,
        }
    }

    /// Sets the time of the system clock, which differs from `now` if it has jumped during this term.
    #[must_use]
    pub fn with_system_time(self, system_time: Timestamp) -> Self {
        Self { system_time, ..self }
    }

    /// Marks a pass whose writes go to a draft. A generated CA then stands in for the first one from Vault.
    #[must_use]
    pub(crate) fn for_forecast(self) -> Self {
        Self { is_forecast: true, ..self }
    }

    pub(crate) fn is_forecast(&self) -> bool {
        self.is_forecast
    }

    pub fn index(&self) -> &Index {
        &self.index
    }

    /// The resources to handle, including those affected by this pass.
    pub fn work_set(&self) -> &WorkSet {
        &self.work_set
    }

    /// Removes the meshes that `leaves` selects from the work set.
    pub fn leave_out(&mut self, leaves: impl Fn(&State, &Arc<str>) -> bool) {
        let scratch = &self.scratch;
        self.work_set.retain(|mesh| !leaves(scratch, mesh));
    }

    /// Adds a workload to the work set.
    pub fn look_at(&mut self, mesh: &Arc<str>, workload: &str) {
        self.work_set.workloads.insert((Arc::clone(mesh), workload.to_owned()));
    }

    /// Adds a MeshService or a Workload to the work set, so that its proxies are counted.
    pub(crate) fn recount(&mut self, key: Key) {
        let is_workload = key.kind == model::registry::WORKLOAD;
        let keys = if is_workload { &mut self.work_set.counts } else { &mut self.work_set.services };
        keys.insert(key);
    }

    /// The state including the writes of this pass.
    pub fn state(&self) -> &State {
        &self.scratch
    }

    /// The time for timers and deadlines, of a [`store::MonotonicClock`].
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// The time for resources and certificates. It may be wrong, so nothing is deleted because of it.
    pub fn system_time(&self) -> Timestamp {
        self.system_time
    }

    /// Converts a time of the system clock to the clock of [`Self::now`].
    pub fn to_monotonic(&self, at: Timestamp) -> Timestamp {
        at.saturating_add(self.now.duration_since(self.system_time)).unwrap_or(at)
    }

    /// The resources of a kind in a mesh, as shared copies, so that the pass can write while iterating.
    pub fn in_mesh(&self, kind: Kind, mesh: &str) -> Vec<Arc<Resource>> {
        self.scratch.in_mesh(kind, mesh).cloned().collect()
    }

    /// Creates or replaces a resource; its status is kept.
    pub fn put(&mut self, key: Key, labels: Labels, spec: Spec, owner: Option<Key>) {
        self.guard(&key);
        self.write(Op::Put(Put { key, labels, spec, status: StatusChange::Keep, owner, times: None }));
    }

    /// Replaces the status of a resource if it differs.
    pub fn put_status<T: Serialize + Send + Sync + 'static>(&mut self, key: &Key, status: T) {
        match Spec::from_typed(status) {
            Ok(status) if self.scratch.get(key).is_some_and(|r| r.status.as_ref() != Some(&status)) => {
                self.guard(key);
                self.write(Op::PutStatus { key: key.clone(), status });
            }
            Ok(_) => {}
            Err(error) => self.report_error(format!("{key}: status: {error}")),
        }
    }

    /// Deletes a resource and the resources that it owns.
    pub fn delete(&mut self, key: &Key) {
        self.guard(key);
        self.write(Op::Delete(key.clone()));
    }

    /// Requests another pass at `at`.
    pub fn wake_at(&mut self, at: Timestamp) {
        self.deadline = Some(self.deadline.map_or(at, |deadline| deadline.min(at)));
    }

    /// Records an error; the pass continues.
    pub fn report_error(&mut self, message: String) {
        self.errors.push(message);
    }

    /// The transaction for a leader in `term`, the deadline of the next pass, and the errors.
    pub fn finish(self, term: u64) -> (Txn, Option<Timestamp>, Vec<String>) {
        let mut txn = Txn::new().require_term(term);
        txn.guards.extend(self.guards.into_values());
        txn.ops = self.ops;
        (txn, self.deadline, self.errors)
    }

    /// Makes the transaction fail if the resource has changed since the pass read it.
    fn guard(&mut self, key: &Key) {
        let base = &self.base;
        self.guards.entry(key.clone()).or_insert_with(|| match base.get(key) {
            Some(read) => Guard::Version(key.clone(), read.meta.version),
            None => Guard::Absent(key.clone()),
        });
    }

    fn write(&mut self, op: Op) {
        let single = Txn { ops: vec![op.clone()], ..Txn::new() };
        let written: Result<Arc<ChangeBatch>, GuardFailure> = self.scratch.apply(&single, self.system_time, 0);
        match written {
            Ok(batch) => {
                batch.changes.iter().for_each(|c| self.index.follow(c, &self.scratch, &mut self.work_set));
                self.ops.push(op);
            }
            Err(failure) => self.report_error(failure.to_string()),
        }
    }
}
