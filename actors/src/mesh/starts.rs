//! Limits the configuration updates that starting instances cause.
//!
//! Each new instance of a service changes the endpoints of all proxies that call the service. Sending these changes one by one
//! would cost more than configuring the new proxies. A caller therefore gets an added endpoint at once only if it has got none
//! recently, and otherwise together with the following ones. The more callers and instances a service has, the longer the first
//! addition waits too. Any other change is sent at once, with the pending additions.
//!
//! While the replica is busy with starting proxies, callers wait longer, and the changes are applied to the view in batches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::mesh_service::ServiceEndpoints;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH_SERVICE, WORKLOAD};
use model::{Change, Key};
use store::{ChangeBatch, Event};
use xds::{MeshView, Touched};

use super::view;
use crate::propagation::ADDITION_INTERVAL;

/// How often collected changes are applied to the view, and callers with pending additions are considered.
pub(super) const FLUSH_INTERVAL: Duration = Duration::from_millis(500);

/// [`ADDITION_INTERVAL`] of a busy replica.
const BUSY_ADDITION_INTERVAL: Duration = Duration::from_secs(10);

/// Each caller gets all endpoints of a service again. Up to this number in all, it gets a first addition at once.
const IMMEDIATE_ENDPOINTS_MAX: usize = 12_000;
/// Beyond that number, the delay for each further endpoint.
const DELAY_PER_ENDPOINT: Duration = Duration::from_micros(250);

/// The number of proxies of a mesh that begin to serve with these events.
pub(super) fn count_starts(mesh: &str, events: &[Event]) -> usize {
    let batches = events.iter().filter_map(|event| if let Event::Batch(batch) = event { Some(batch) } else { None });
    let changes = batches.flat_map(|batch| &batch.changes);
    changes.filter(|change| change.key.kind == DATAPLANE && *change.key.mesh == *mesh && ends_startup(change)).count()
}

/// Whether many proxies are starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaLoad {
    Normal,
    Busy,
}

impl ReplicaLoad {
    /// The shortest time between two updates of a caller that only add endpoints.
    pub(super) fn addition_interval(self) -> Duration {
        match self {
            Self::Normal => ADDITION_INTERVAL,
            Self::Busy => BUSY_ADDITION_INTERVAL,
        }
    }

    /// How long additions wait at least if they make callers get so many endpoints in all.
    fn delay_additions(self, endpoints: usize) -> Duration {
        let excess = u32::try_from(endpoints.saturating_sub(IMMEDIATE_ENDPOINTS_MAX)).unwrap_or(u32::MAX);
        let longest = Duration::from_secs(if self == Self::Busy { 30 } else { 10 });
        DELAY_PER_ENDPOINT.saturating_mul(excess).min(longest)
    }

    /// Whether callers may get a change later. When all proxies restart, even their brief absence would be too much to send.
    fn may_defer(self, change: &Change) -> bool {
        let is_start = change.key.kind == DATAPLANE && is_caused_by_start(change);
        is_start && (self == Self::Busy || ends_startup(change) || change.alters_content() && passes_probe(change))
    }
}

/// The change batches that starting proxies have caused, and that are not applied to the view yet.
#[derive(Debug, Default)]
pub(super) struct StartBatches(Vec<Arc<ChangeBatch>>);

impl StartBatches {
    /// Returns the events that must be applied now, in order. The others wait for [`Self::take`].
    pub(super) fn filter(&mut self, events: Vec<Event>, load: ReplicaLoad) -> Vec<Event> {
        let mut due = Vec::new();
        for event in events {
            match event {
                Event::Batch(batch) if load == ReplicaLoad::Busy && batch.changes.iter().all(is_caused_by_start) => {
                    self.0.push(batch);
                }
                event => due.extend(self.take().into_iter().chain([event])),
            }
        }
        due
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Merges the collected batches into one. The result has the timestamp of the first batch and the revision of the last
    /// batch.
    pub(super) fn take(&mut self) -> Option<Event> {
        let batches = std::mem::take(&mut self.0);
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
    /// How long the others wait at least.
    pub(super) delay: Duration,
}

/// Applies `changes` to the view. The start of additional instances of a service does not mark the service's callers as urgent,
/// unless `load` is `None`. All other changes mark the affected proxies as urgent.
pub(super) fn fold(before: &MeshView, changes: &[Change], load: Option<ReplicaLoad>) -> ViewUpdate {
    let is_start = |change: &Change| load.is_some_and(|load| load.may_defer(change));
    if !changes.iter().any(is_start) {
        let (view, touched) = view::fold(before, changes);
        let urgent = if load.is_some() { touched.clone() } else { Touched::All };
        return ViewUpdate { view, urgent, touched, delay: Duration::ZERO };
    }
    let (starts, others): (Vec<_>, Vec<_>) = changes.iter().cloned().partition(is_start);
    let (with_starts, by_starts) = view::fold(before, &starts);
    let own = starts.iter().filter(|it| !ends_startup(it)).map(|it| Arc::clone(&it.key.name));
    let urgent = with_starts.find_urgent_callers(before).or(Touched::Some(own.collect()));
    let callers = if let Touched::Some(names) = &by_starts { names.len() } else { before.count_dataplanes() };
    let endpoints = callers * with_starts.count_changed_endpoints(before);
    let delay = load.map_or(Duration::ZERO, |load| load.delay_additions(endpoints));
    let (view, by_others) =
        if others.is_empty() { (with_starts, Touched::None) } else { view::fold(&with_starts, &others) };
    ViewUpdate { view, urgent: urgent.or(by_others.clone()), touched: by_starts.or(by_others), delay }
}

/// Whether the change only marks a starting proxy as serving. The proxy's actor has requested this change itself, so the actor
/// need not be woken. Any other change of a Dataplane must reach the proxy's actor at once.
fn ends_startup(change: &Change) -> bool {
    let presences = [&change.before, &change.after].map(|it| it.as_deref().map(Presence::from_dataplane));
    presences == [Some(Presence::Pending), Some(Presence::Serving)] && !change.alters_content()
}

fn passes_probe(change: &Change) -> bool {
    let Some((before, after)) = change.before.as_ref().zip(change.after.as_ref()) else { return false };
    let specs = before.spec::<Dataplane>().zip(after.spec::<Dataplane>());
    before.meta.labels == after.meta.labels && specs.is_some_and(|(old, new)| xds::health::only_becomes_ready(old, new))
}

fn is_caused_by_start(change: &Change) -> bool {
    let Some(after) = &change.after else { return false };
    match change.key.kind {
        kind if kind == DATAPLANE => {
            let is_offline = matches!(Presence::from_dataplane(after), Presence::Offline(_));
            let is_zone_proxy = after.spec().is_some_and(Dataplane::is_zone_proxy);
            let is_starting = change.before.is_none() || !change.alters_content() || passes_probe(change);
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
    use model::{Kind, Labels, Meta, Resource, Spec, Timestamp};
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
    fn starts_are_collected_only_on_a_busy_replica_and_only_until_another_change() {
        let mut state = State::new();
        let mut starts = StartBatches::default();
        // Commits `txn`, and returns the revision and the number of changes of each batch that must be applied now.
        let mut write = |txn: Txn, load| {
            let event = Event::Batch(state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap());
            Vec::from_iter(starts.filter(vec![event], load).into_iter().map(|event| match event {
                Event::Batch(batch) => (batch.revision.0, batch.changes.len()),
                Event::Snapshot(_) => unreachable!(),
            }))
        };
        assert_eq!(write(register(0), ReplicaLoad::Normal), [(1, 1)]);
        assert!((1..10).all(|number| write(register(number), ReplicaLoad::Busy).is_empty()));
        assert_eq!(write(Txn::new().delete(key(0)), ReplicaLoad::Busy), [(10, 9), (11, 1)]);
        assert_eq!(write(register(10), ReplicaLoad::Busy), []);
        assert_eq!(write(register(11), ReplicaLoad::Normal), [(12, 1), (13, 1)]);
    }

    #[test]
    fn the_delay_of_additions_grows_with_callers_and_instances_up_to_a_limit() {
        for (callers, instances, load, seconds) in [
            (1000, 10, ReplicaLoad::Normal, 0),
            (1000, 20, ReplicaLoad::Normal, 2),
            (5000, 50, ReplicaLoad::Normal, 10),
            (5000, 50, ReplicaLoad::Busy, 30),
        ] {
            assert_eq!(load.delay_additions(callers * instances), Duration::from_secs(seconds));
        }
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
        let serving = Presence::Serving;
        let pending = Presence::Pending;
        let offline = Presence::Offline(Timestamp::UNIX_EPOCH);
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
            let is_addition = case == "a further instance has started";
            let batch = ChangeBatch {
                revision: store::Revision(1),
                at: Timestamp::UNIX_EPOCH,
                changes: [change.clone()].into(),
            };
            let events = [Event::Batch(Arc::new(batch))];
            let is_start = change.key.name.ends_with('9');
            assert_eq!(["default", "other"].map(|mesh| count_starts(mesh, &events)), [is_start.into(), 0], "{case}");
            let usual = fold(&view, std::slice::from_ref(&change), Some(ReplicaLoad::Normal));
            assert_eq!(usual.urgent.contains("caller"), !is_addition, "{case}");
            let ViewUpdate { touched, urgent, .. } = fold(&view, &[change], Some(ReplicaLoad::Busy));
            assert!(touched.contains("caller"), "{case}");
            assert_eq!(
                Vec::from_iter(["caller", "db1", "db8", "db9"].into_iter().filter(|it| urgent.contains(it))),
                expected,
                "{case}"
            );
        }
    }
}
