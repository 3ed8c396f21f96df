//! Limits the configuration updates during a mass start, when many proxies start at the same time.
//!
//! Each new instance of a service changes the endpoints of all proxies that call the service. Sending these changes one by one
//! would cost more than sending the new proxies their initial configurations. During a mass start, such changes are therefore
//! applied to the view only every [`COLLECT_TIME`], and sent to callers only every [`DEFER_TIME`]. Any other change is sent at
//! once, together with the pending endpoint changes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::mesh_service::ServiceEndpoints;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH_SERVICE, WORKLOAD};
use model::{Change, Key, Resource};
use store::{ChangeBatch, Event};
use xds::{MeshView, Touched};

use super::view;

/// The maximum time for which changes are collected before they are applied to the view.
pub(super) const COLLECT_TIME: Duration = Duration::from_millis(500);

/// The maximum delay until a caller learns about additional instances of a service that is already available.
pub(super) const DEFER_TIME: Duration = Duration::from_secs(10);

/// A mass start begins when starting instances cause this many Dataplane changes within [`WINDOW`].
const CHANGES_MIN: usize = 64;
const WINDOW: Duration = Duration::from_secs(2);

/// A mass start ends when the last `QUIET_ROUNDS` rounds of [`COLLECT_TIME`] have fewer than `QUIET_CHANGES` changes in total.
/// The limit is in rounds instead of seconds, because rounds take longer on a replica that is short of CPU time.
const QUIET_ROUNDS: usize = 4;
const QUIET_CHANGES: usize = 16;

/// Detects a mass start in one mesh, and collects the change batches that the starting proxies cause.
#[derive(Debug, Default)]
pub(super) struct MassStart {
    batches: Vec<Arc<ChangeBatch>>,
    /// The arrival time of each Dataplane change that a starting instance caused within the last [`WINDOW`].
    arrivals: VecDeque<Instant>,
    /// The number of changes that starting instances caused in each of the last rounds, newest first. `None` outside a mass
    /// start.
    rounds: Option<[usize; QUIET_ROUNDS]>,
}

impl MassStart {
    /// Returns the events that must be applied now, in order. The others wait for [`Self::end_round`].
    pub(super) fn filter(&mut self, mesh: &str, events: Vec<Event>, now: Instant) -> Vec<Event> {
        let mut due = Vec::new();
        for event in events {
            if let Event::Batch(batch) = &event
                && batch.changes.iter().all(is_caused_by_start)
            {
                let own = batch.changes.iter().filter(|it| it.key.kind == DATAPLANE && *it.key.mesh == *mesh);
                self.count(own.count(), now);
                if self.is_active() {
                    self.batches.push(Arc::clone(batch));
                    continue;
                }
            }
            due.extend(self.take().into_iter().chain([event]));
        }
        due
    }

    fn count(&mut self, changes: usize, now: Instant) {
        if let Some([current, ..]) = &mut self.rounds {
            *current += changes;
            return;
        }
        self.arrivals.retain(|at| now - *at < WINDOW);
        self.arrivals.extend(std::iter::repeat_n(now, changes));
        if self.arrivals.len() >= CHANGES_MIN {
            self.rounds = Some([std::mem::take(&mut self.arrivals).len(); QUIET_ROUNDS]);
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.rounds.is_some()
    }

    /// Ends a round, and returns the collected batches as one event. Ends the mass start if the last rounds were quiet.
    pub(super) fn end_round(&mut self) -> Option<Event> {
        self.rounds.take_if(|rounds| rounds.iter().sum::<usize>() < QUIET_CHANGES);
        if let Some(rounds) = &mut self.rounds {
            rounds.rotate_right(1);
            rounds[0] = 0;
        }
        self.take()
    }

    /// Merges the collected batches into one. The result has the timestamp of the first batch and the revision of the last
    /// batch.
    fn take(&mut self) -> Option<Event> {
        let batches = std::mem::take(&mut self.batches);
        let mut changes = BTreeMap::<&Key, Change>::new();
        for change in batches.iter().flat_map(|batch| &batch.changes) {
            changes.entry(&change.key).or_insert_with(|| change.clone()).after.clone_from(&change.after);
        }
        let at = batches.first()?.at;
        let revision = batches.last()?.revision;
        Some(Event::Batch(Arc::new(ChangeBatch { revision, at, changes: changes.into_values().collect() })))
    }
}

/// The result of [`fold`].
pub(super) struct ViewUpdate {
    pub(super) view: MeshView,
    pub(super) touched: Touched,
    /// See [`crate::propagation::ViewChanges::urgent`].
    pub(super) urgent: Touched,
}

/// Applies `changes` to the view. With `may_defer`, the start of additional instances of a service does not mark the service's
/// callers as urgent. All other changes mark the affected proxies as urgent.
pub(super) fn fold(before: &MeshView, changes: &[Change], may_defer: bool) -> ViewUpdate {
    let is_start = |change: &Change| change.key.kind == DATAPLANE && is_caused_by_start(change);
    if !may_defer || !changes.iter().any(is_start) {
        let (view, touched) = view::fold(before, changes);
        return ViewUpdate { view, urgent: if may_defer { touched.clone() } else { Touched::All }, touched };
    }
    let (starts, others): (Vec<_>, Vec<_>) = changes.iter().cloned().partition(is_start);
    let (with_starts, by_starts) = view::fold(before, &starts);
    let own = starts.iter().filter(|it| !ends_startup(it)).map(|it| Arc::clone(&it.key.name));
    let urgent = with_starts.find_urgent_callers(before).or(Touched::Some(own.collect()));
    let (view, by_others) =
        if others.is_empty() { (with_starts, Touched::None) } else { view::fold(&with_starts, &others) };
    ViewUpdate { view, urgent: urgent.or(by_others.clone()), touched: by_starts.or(by_others) }
}

/// Whether the change only marks a starting proxy as serving. The proxy's actor has requested this change itself, so the actor
/// need not be woken. Any other change of a Dataplane must reach the proxy's actor at once.
fn ends_startup(change: &Change) -> bool {
    let presences = [&change.before, &change.after].map(|it| it.as_deref().map(Presence::from_dataplane));
    presences == [Some(Presence::Pending), Some(Presence::Serving)] && !change.alters_content()
}

fn passes_probe(before: &Resource, after: &Resource) -> bool {
    let specs = before.spec::<Dataplane>().zip(after.spec::<Dataplane>());
    before.meta.labels == after.meta.labels && specs.is_some_and(|(old, new)| xds::health::only_becomes_ready(old, new))
}

fn is_caused_by_start(change: &Change) -> bool {
    let Some(after) = &change.after else { return false };
    match change.key.kind {
        kind if kind == DATAPLANE => {
            let is_offline = matches!(Presence::from_dataplane(after), Presence::Offline(_));
            let is_zone_proxy = after.spec().is_some_and(Dataplane::is_zone_proxy);
            let is_starting =
                change.before.as_ref().is_none_or(|before| !change.alters_content() || passes_probe(before, after));
            !is_offline && !is_zone_proxy && is_starting
        }
        // On Kubernetes, a MeshService's status lists the service's Pods. A status change can then also mean that a Pod is
        // stopping, so it does not count as part of a start.
        kind if kind == MESH_SERVICE => !change.alters_content() && ServiceEndpoints::from_service(after).is_none(),
        kind => kind == DATAPLANE_INSIGHT || kind == WORKLOAD,
    }
}

#[cfg(test)]
mod tests {
    use model::kinds::dataplane::Registration;
    use model::{Kind, Labels, Meta, Spec, Timestamp};
    use serde_json::{Value, json};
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
        // Commits `txn`, and returns the revision and the number of changes of each batch that must be applied now.
        let mut write = |txn: Txn, gap: Duration| {
            now += gap;
            let event = Event::Batch(state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap());
            Vec::from_iter(start.filter("default", vec![event], now).into_iter().map(|event| match event {
                Event::Batch(batch) => (batch.revision.0, batch.changes.len()),
                Event::Snapshot(_) => unreachable!(),
            }))
        };
        assert!((0..100).all(|number| write(register(number), WINDOW).len() == 1));
        let passed: usize = (100..200).map(|number| write(register(number), Duration::ZERO).len()).sum();
        assert_eq!(passed, CHANGES_MIN - 2);
        assert_eq!(write(register(199), Duration::ZERO), []);
        assert_eq!(write(Txn::new().delete(key(0)), Duration::ZERO), [(201, 100 - passed), (202, 1)]);
        assert_eq!(write(register(0), 9 * WINDOW), [], "a slow round does not end it");
        for _ in 0..=QUIET_ROUNDS {
            assert!(start.is_active());
            start.end_round();
        }
        assert!(!start.is_active());
    }

    fn build_resource(kind: Kind, name: &str, spec: Value, status: Option<Spec>) -> Arc<Resource> {
        let labels = Labels::from([("app".to_owned(), name.trim_end_matches(char::is_numeric).to_owned())]);
        let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        Arc::new(Resource { key: Key::new(kind, "default", name), meta, spec: kind.codec.admit(spec).unwrap(), status })
    }

    #[test]
    fn callers_wait_only_for_further_instances() {
        let instance = |number: u8, port: u16, presence| {
            let spec = json!({"networking": {"address": format!("10.0.0.{number}"), "inbound": [{"port": port}]}});
            let status = Spec::from_typed(Registration { presence, ..Registration::default() }).ok();
            build_resource(DATAPLANE, &format!("db{number}"), spec, status)
        };
        let service = |protocol: &str| {
            let selector = json!({"dataplaneLabels": {"matchLabels": {"app": "db"}}});
            let spec =
                json!({"selector": selector, "ports": [{"port": 80, "targetPort": 80, "appProtocol": protocol}]});
            build_resource(MESH_SERVICE, "db", spec, None)
        };
        let outbound = json!({"port": 81, "backendRef": {"kind": "MeshService", "labels": {"app": "db"}, "port": 80}});
        let caller = json!({"networking": {"address": "10.0.1.1", "inbound": [{"port": 80}], "outbound": [outbound]}});
        let (serving, pending, offline) =
            (Presence::Serving, Presence::Pending, Presence::Offline(Timestamp::UNIX_EPOCH));
        let others = [service("tcp"), build_resource(DATAPLANE, "caller", caller, None)];
        for (case, running, after, expected) in [
            ("a further instance has started", 4, instance(9, 80, serving), vec![]),
            ("the first one", 0, instance(9, 80, serving), vec!["caller"]),
            ("the fourth one", 3, instance(9, 80, serving), vec!["caller"]),
            ("a new one", 4, instance(8, 80, serving), vec!["db8"]),
            ("one of five restarts", 5, instance(1, 80, pending), vec!["db1"]),
            ("one of two restarts", 2, instance(1, 80, pending), vec!["caller", "db1"]),
            ("one has stopped", 5, instance(1, 80, offline), vec!["caller", "db1"]),
            ("one has another port", 5, instance(1, 90, serving), vec!["caller", "db1"]),
            ("the service has changed", 5, service("http"), vec!["caller"]),
        ] {
            let instances =
                Vec::from_iter((1..=running).map(|it| instance(it, 80, serving)).chain([instance(9, 80, pending)]));
            let view = MeshView::build("default", instances.iter().chain(&others), &Arc::default());
            let change =
                Change { key: after.key.clone(), before: view.resource(&after.key).cloned(), after: Some(after) };
            let ViewUpdate { touched, urgent, .. } = fold(&view, &[change], true);
            assert!(touched.contains("caller"), "{case}");
            assert_eq!(
                Vec::from_iter(["caller", "db1", "db8", "db9"].into_iter().filter(|it| urgent.contains(it))),
                expected,
                "{case}"
            );
        }
    }
}
