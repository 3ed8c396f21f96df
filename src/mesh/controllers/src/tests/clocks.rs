//! Waiting times do not depend on the system clock, or on stored times.

use std::sync::Arc;
use std::time::Duration;

use model::labels::{DELETION_GRACE_PERIOD_STARTED_AT, MANAGED_BY};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_SERVICE};
use model::{Key, Labels, Timestamp};
use serde_json::{Value, json};
use store::{State, Txn};

use crate::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all};

pub(super) const START: &str = "2027-01-01T00:00:00Z";
const YEARS: i64 = 90_000_000;

pub(super) fn at(second: i64) -> Timestamp {
    START.parse::<Timestamp>().unwrap() + jiff::SignedDuration::from_secs(second)
}

pub(super) fn put(state: &mut State, key: &Key, labels: Labels, spec: Value, second: i64) {
    state.apply(&Txn::new().put(key.clone(), labels, key.kind.codec.admit(spec).unwrap()), at(second), 1).unwrap();
}

#[test]
fn nothing_is_deleted_early_or_kept_forever_because_of_a_clock() {
    let settings = ControllerSettings {
        dataplane_cleanup_age: Duration::from_secs(100),
        deletion_grace_period: Duration::from_secs(200),
        ..Default::default()
    };
    let gone = Key::new(DATAPLANE, "m", "gone");
    let service = Key::new(MESH_SERVICE, "m", "empty");
    let closed = Key::new(DATAPLANE_INSIGHT, "m", "gone");
    // The error of the leader's clock at its start, and 40 seconds later.
    for (boot, later) in [(0, 0), (0, YEARS), (0, -YEARS), (YEARS, YEARS), (YEARS, 0), (-YEARS, 0), (45, 45)] {
        let mut state = State::new();
        let mut leader = ReconcileState::default();
        put(&mut state, &Key::global(MESH, "m"), Labels::new(), json!({}), 0);
        put(&mut state, &gone, Labels::new(), json!({"networking": {"address": "10.0.0.1"}}), 0);
        put(&mut state, &closed, Labels::new(), json!({"subscriptions": [{"disconnectTime": START}]}), 0);
        let labels = [(MANAGED_BY, model::kinds::mesh_service::GENERATOR), (DELETION_GRACE_PERIOD_STARTED_AT, START)];
        put(&mut state, &service, labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into(), json!({}), 0);
        for second in (0..=200).step_by(10) {
            let index = Index::from_state(&state, &settings, &mut WorkSet::default());
            let mut pass = Pass::new(Arc::new(state), index, WorkSet::default(), at(boot + second))
                .with_system_time(at(second + if second < 40 { boot } else { later }));
            reconcile_all(&mut pass, true, &settings, &mut leader);
            state = pass.state().clone();
            let seen = (state.get(&gone).is_some(), state.get(&service).is_some());
            assert_eq!(seen, (second < 100, second < 200), "errors {boot} and {later}, after {second} s");
        }
    }
}
