//! Instances stay in their services while their proxies queue to reconnect.

use std::sync::Arc;

use model::kinds::dataplane::Presence;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH};
use model::{Key, Labels};
use serde_json::json;
use store::State;

use super::clocks::{START, at, put};
use crate::leader_loop::IndexedState;
use crate::{ControllerSettings, Pass, ReconcileState, reconcile_all};

const PROXIES: i64 = 81;

/// All proxies disconnect after a second, and then so many reconnect each second, but never the last one. Returns the first second
/// at which instances are offline, and their number.
fn find_first_offline(returns_per_second: i64) -> Option<(i64, usize)> {
    let settings = ControllerSettings::default();
    let mut state = State::new();
    let mut leader = ReconcileState::default();
    let key = |kind, proxy: i64| Key::new(kind, "m", &format!("proxy-{proxy}"));
    put(&mut state, &Key::global(MESH, "m"), Labels::new(), json!({}), 0);
    for proxy in 0..PROXIES {
        put(&mut state, &key(DATAPLANE, proxy), Labels::new(), json!({"networking": {"address": "10.0.0.1"}}), 0);
    }
    (0..100).find_map(|second| {
        let (proxies, field) = match second {
            0 => (0..PROXIES, "connectTime"),
            1 => (0..PROXIES, "disconnectTime"),
            _ => {
                ((second - 2) * returns_per_second..((second - 1) * returns_per_second).min(PROXIES - 1), "connectTime")
            }
        };
        for proxy in proxies {
            let insight = json!({"subscriptions": [{field: START}]});
            put(&mut state, &key(DATAPLANE_INSIGHT, proxy), Labels::new(), insight, second);
        }
        let IndexedState { index, work_set, .. } = IndexedState::anew(&state, &settings);
        let mut pass = Pass::new(Arc::new(state.clone()), index, work_set, at(second));
        reconcile_all(&mut pass, true, &settings, &mut leader);
        state = pass.state().clone();
        let offline = state.list_kind(DATAPLANE).filter(|it| Presence::from_dataplane(it) != Presence::Serving).count();
        (offline > 0).then_some((second, offline))
    })
}

#[test]
fn only_the_instance_that_stays_away_goes_offline_after_a_long_storm() {
    assert_eq!(find_first_offline(2), Some((44, 1)));
}

#[test]
fn a_few_returning_proxies_do_not_keep_lost_instances_in_service() {
    assert_eq!([0, 1].map(find_first_offline), [Some((12, 81)), Some((12, 70))]);
}
