//! While many proxies start, the changes that they cause are collected and applied together.
//!
//! Each new instance changes the endpoints of all its callers. One by one, that would cost every replica more than the first
//! configurations do. Any other change ends the delay at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::kinds::dataplane::Presence;
use model::kinds::mesh_service::ServiceEndpoints;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH_SERVICE, WORKLOAD};
use model::{Change, Key};
use store::{ChangeBatch, Event};

/// How long changes are collected at most.
pub(super) const COLLECT_TIME: Duration = Duration::from_millis(500);

/// A mass start is so many changed Dataplanes of the mesh, none more than [`GAP_MAX`] after the previous one.
const DATAPLANES_MIN: usize = 64;
const GAP_MAX: Duration = Duration::from_millis(100);

/// The collected batches of one mesh.
#[derive(Debug, Default)]
pub(super) struct MassStart {
    batches: Vec<Arc<ChangeBatch>>,
    dataplanes: usize,
    last_dataplane: Option<Instant>,
}

impl MassStart {
    /// Returns the events that must be applied now, in order. The others wait for [`Self::take`].
    pub(super) fn filter(&mut self, mesh: &str, events: Vec<Event>, now: Instant) -> Vec<Event> {
        if self.is_empty() && self.last_dataplane.is_some_and(|last| now - last > GAP_MAX) {
            self.dataplanes = 0;
        }
        let mut due = Vec::new();
        for event in events {
            if let Event::Batch(batch) = &event
                && batch.changes.iter().all(is_caused_by_start)
            {
                for _ in batch.changes.iter().filter(|it| it.key.kind == DATAPLANE && *it.key.mesh == *mesh) {
                    (self.dataplanes, self.last_dataplane) = (self.dataplanes + 1, Some(now));
                }
                if self.dataplanes >= DATAPLANES_MIN {
                    self.batches.push(Arc::clone(batch));
                    continue;
                }
            }
            due.extend(self.take().into_iter().chain([event]));
        }
        due
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The collected batches as one, with the time of the first and the revision of the last.
    pub(super) fn take(&mut self) -> Option<Event> {
        let batches = std::mem::take(&mut self.batches);
        let mut changes = BTreeMap::<&Key, Change>::new();
        for change in batches.iter().flat_map(|batch| &batch.changes) {
            changes.entry(&change.key).or_insert_with(|| change.clone()).after.clone_from(&change.after);
        }
        let (at, revision) = (batches.first()?.at, batches.last()?.revision);
        Some(Event::Batch(Arc::new(ChangeBatch { revision, at, changes: changes.into_values().collect() })))
    }
}

fn is_caused_by_start(change: &Change) -> bool {
    let Some(after) = &change.after else { return false };
    match change.key.kind {
        kind if kind == DATAPLANE => {
            let is_offline = matches!(Presence::from_dataplane(after), Presence::Offline(_));
            !is_offline && (change.before.is_none() || !change.alters_content())
        }
        // On Kubernetes, the status also says which Pods are stopping.
        kind if kind == MESH_SERVICE => !change.alters_content() && ServiceEndpoints::from_service(after).is_none(),
        kind => kind == DATAPLANE_INSIGHT || kind == WORKLOAD,
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec, Timestamp};
    use store::{State, Txn};

    use super::*;

    fn key(number: usize) -> Key {
        Key::new(DATAPLANE, "default", &number.to_string())
    }

    fn register(number: usize) -> Txn {
        Txn::new().put(key(number), Labels::new(), Spec::unreadable("{}"))
    }

    #[test]
    fn only_a_mass_start_is_collected_and_only_until_another_change() {
        let (mut state, mut start, mut now) = (State::new(), MassStart::default(), Instant::now());
        // Returns the revision and the number of changes of each batch that is due.
        let mut write = |txn: Txn, gap: Duration| {
            now += gap;
            let event = Event::Batch(state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap());
            Vec::from_iter(start.filter("default", vec![event], now).into_iter().map(|event| match event {
                Event::Batch(batch) => (batch.revision.0, batch.changes.len()),
                Event::Snapshot(_) => unreachable!(),
            }))
        };
        assert!((0..100).all(|number| write(register(number), 2 * GAP_MAX).len() == 1));
        let passed: usize = (100..200).map(|number| write(register(number), Duration::ZERO).len()).sum();
        assert_eq!(passed, DATAPLANES_MIN - 2);
        assert_eq!(write(register(199), Duration::ZERO), []);
        assert_eq!(write(Txn::new().delete(key(0)), Duration::ZERO), [(201, 100 - passed), (202, 1)]);
        assert_eq!(write(register(0), 2 * GAP_MAX), [(203, 1)]);
    }
}
