//! Marks Dataplanes as offline when their proxies stay disconnected, and retires those that no caller needs any more.
//!
//! The replica to which a proxy reconnects marks it as serving again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane::{Dataplane, ListenerState, ListenerType, Presence, Registration, select_endpoints};
use model::kinds::mesh_service::MeshService;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use model::{Key, Resource, Timestamp};
use store::ResourceTimers;

use super::service_status::selected;
use crate::identities::lost_proxies;
use crate::pass::Pass;
use crate::selectors::is_drained;
use crate::settings::ControllerSettings;
use crate::stale_insights::after;

/// Additional time for proxies that disconnected before the leader's term: there may have been no control plane, and Envoy waits up
/// to this long between attempts. Slower proxies are offline until they reconnect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an offline instance without calls can become an endpoint again, if it turns out that most others were lost with it.
/// After that it has to reconnect.
const RETIREMENT_DELAY: Duration = Duration::from_secs(120);

/// Seconds between searches for instances to retire. Whether one is needed depends on all other instances of its services.
const RETIREMENT_INTERVAL_S: i64 = 30;

/// If so many proxies have reconnected within the deregistration delay, those that disconnected with them may still wait for their turn.
const RETURNS_MIN: usize = 16;
/// They stay in their services at most this long.
const STORM_TIMEOUT: Duration = Duration::from_secs(120);

/// What a leader remembers between passes.
#[derive(Clone, Debug, Default)]
pub(crate) struct OfflineTimers {
    /// The time of its first pass.
    term_start: Option<Timestamp>,
    /// When it looks for instances to retire again.
    next_retirement: Timestamp,
    /// When the proxies of serving instances disconnected, by insight.
    disconnected: BTreeMap<Key, Timestamp>,
    /// For those that have recently reconnected: that time, and when they reconnected.
    returns: Vec<(Timestamp, Timestamp)>,
}

impl OfflineTimers {
    /// Records the proxies that have reconnected. If they are many, returns about when they disconnected.
    fn track_storm(&mut self, pass: &Pass, delay: Duration) -> Option<(Timestamp, Timestamp)> {
        let returned = pass.work_set().came.iter().filter_map(|insight| self.disconnected.remove(insight));
        self.returns.extend(returned.map(|left| (left, pass.now())));
        self.returns.retain(|(_, at)| after(*at, delay) > pass.now());
        self.returns.sort_unstable();
        Some((self.returns.get(RETURNS_MIN - 1)?.0, self.returns.last()?.0))
    }
}

/// Updates the presence of Dataplanes whose proxies are disconnected: of all if the pass is `timed`, else of changed ones.
pub(crate) fn reconcile(
    pass: &mut Pass,
    timed: bool,
    settings: &ControllerSettings,
    timers: &mut ResourceTimers,
    term: &mut OfflineTimers,
) {
    let state = pass.state();
    let now = pass.now();
    let term_start = *term.term_start.get_or_insert(now);
    let retires = term.next_retirement <= now && !pass.is_forecast();
    term.next_retirement = next_multiple(now, RETIREMENT_INTERVAL_S);
    let delay = settings.deregistration_delay;
    let storm = term.track_storm(pass, delay);
    let dataplanes: Vec<_> = if timed || retires {
        term.disconnected.clear();
        state.list_kind(DATAPLANE).collect()
    } else {
        pass.work_set().presences.iter().filter_map(|key| state.get(key)).collect()
    };
    let machines = dataplanes.into_iter().filter(|dataplane| !settings.is_pod(dataplane));
    let disconnected: Vec<_> = machines.filter(|it| !state.is_proxy_online(&it.key)).cloned().collect();
    let mut expired = Vec::new();
    for dataplane in disconnected {
        let insight = Key { kind: DATAPLANE_INSIGHT, ..dataplane.key.clone() };
        let stored = pass.state().get(&insight).map_or(dataplane.meta.creation_time, |it| it.meta.modification_time);
        let left = timers.observe(&insight, stored, now);
        let left = if left == term_start { after(term_start, RECONNECT_TIMEOUT) } else { left };
        // A replica that stops needs a few seconds to record all its disconnects.
        let is_in_storm = now < after(left, STORM_TIMEOUT)
            && storm.is_some_and(|(first, last)| first <= after(left, delay / 2) && left <= after(last, delay / 2));
        let deadline = after(left, delay).max(if is_in_storm { after(now, delay / 2) } else { left });
        // At a full second, so that many proxies share a pass.
        let offline_at = next_multiple(deadline, 1);
        match Presence::from_dataplane(&dataplane) {
            Presence::Serving if offline_at > now => {
                term.disconnected.insert(insight, left);
                pass.wake_at(offline_at);
            }
            Presence::Serving => {
                tracing::info!(dataplane = %dataplane.key, "the proxy is offline");
                pass.put_status(&dataplane.key, Presence::Offline(pass.system_time()).in_status_of(&dataplane));
                pass.wake_at(term.next_retirement);
            }
            Presence::Pending if !is_registered(&dataplane) || is_drained(&dataplane) => {}
            Presence::Pending | Presence::Offline(_) => {
                pass.wake_at(term.next_retirement);
                let changed = timers.observe(&dataplane.key, dataplane.meta.modification_time, now);
                if retires && after(left.max(changed), RETIREMENT_DELAY) <= now {
                    expired.push(dataplane);
                }
            }
        }
    }
    retire(pass, &expired);
}

/// Deletes the expired Dataplanes that proxies registered. Those that users wrote or drained wait for their proxies.
fn retire(pass: &mut Pass, expired: &[Arc<Resource>]) {
    let called = called_dataplanes(pass, expired);
    let mut lost = Vec::new();
    for dataplane in expired.iter().filter(|dataplane| !called.contains(&dataplane.key)) {
        if is_registered(dataplane) && !is_drained(dataplane) {
            tracing::info!(dataplane = %dataplane.key, "deleting the Dataplane of an offline proxy");
            lost.push(dataplane.key.clone());
        } else {
            pass.put_status(&dataplane.key, Presence::Pending.in_status_of(dataplane));
        }
    }
    lost_proxies::replace_dataplanes(pass, &lost);
}

fn next_multiple(at: Timestamp, seconds: i64) -> Timestamp {
    Timestamp::from_second((at.as_second() / seconds + 1) * seconds).unwrap_or(at)
}

fn is_registered(dataplane: &Resource) -> bool {
    dataplane.status().is_some_and(Registration::is_by_proxy)
}

/// The Dataplanes that get calls, in the services and among the zone proxies that `dataplanes` belong to.
fn called_dataplanes(pass: &Pass, dataplanes: &[Arc<Resource>]) -> BTreeSet<Key> {
    let mut called = BTreeSet::new();
    let mut add = |instances: &[Arc<Resource>], is_ready: &dyn Fn(&Dataplane) -> bool| {
        let ready: Vec<_> = instances.iter().filter(|it| it.spec().is_some_and(is_ready)).collect();
        called.extend(select_endpoints(ready, |it| Presence::from_dataplane(it)).into_iter().map(|it| it.key.clone()));
    };
    for key in pass.index().services_of(dataplanes) {
        let local = pass.state().get(&key).filter(|service| service.is_local());
        let Some(service) = local.and_then(|service| service.spec::<MeshService>()) else { continue };
        let instances = selected(pass, &key.mesh, service);
        for target in service.ports.iter().filter_map(|port| port.target_port.as_ref()) {
            add(&instances, &|spec| spec.inbounds().iter().any(|it| it.is_ready_for(target)));
        }
    }
    let zone_proxies = dataplanes.iter().filter(|it| it.spec().is_some_and(Dataplane::is_zone_proxy));
    for mesh in zone_proxies.map(|it| &it.key.mesh).collect::<BTreeSet<_>>() {
        let all = pass.in_mesh(DATAPLANE, mesh);
        for kind in [ListenerType::ZoneIngress, ListenerType::ZoneEgress] {
            add(&all, &|spec| spec.listeners().iter().any(|it| it.kind == kind && it.state == ListenerState::Ready));
        }
    }
    called
}

#[cfg(test)]
mod tests {
    use model::kinds::mesh_service::ServiceState;
    use model::registry::{MESH, MESH_SERVICE};
    use model::{Labels, Spec};
    use serde_json::json;
    use store::{State, Txn};

    use super::*;
    use crate::{Index, ReconcileState, WorkSet, reconcile_all};

    const NAMES: [&str; 5] = ["web-inline", "web-applied", "web-drained", "db-inline", "ingress-inline"];

    /// Two connected instances of `web`, and the disconnected proxies in `NAMES`.
    fn zone() -> State {
        let mut txn = Txn::new().put(Key::global(MESH, "m"), Labels::new(), MESH.codec.admit(json!({})).unwrap());
        for name in NAMES.into_iter().chain(["web-1", "web-2"]) {
            let key = Key::new(DATAPLANE, "m", name);
            let (workload, how) = name.split_once('-').unwrap();
            let networking = match workload {
                "ingress" => json!({"address": "10.0.0.1", "listeners": [{"type": "ZoneIngress", "port": 80}]}),
                _ if how == "drained" => {
                    json!({"address": "10.0.0.1", "inbound": [{"port": 80, "state": "NotReady"}], "drain": {}})
                }
                _ => json!({"address": "10.0.0.1", "inbound": [{"port": 80}]}),
            };
            let labels = Labels::from([(model::labels::WORKLOAD.to_owned(), workload.to_owned())]);
            txn = txn.put(key.clone(), labels, DATAPLANE.codec.admit(json!({"networking": networking})).unwrap());
            if ["inline", "drained"].contains(&how) {
                let status = Registration { token_id: "id".to_owned(), ..Registration::default() };
                txn = txn.put_status(key, Spec::from_typed(status).unwrap());
            } else if how != "applied" {
                let insight = json!({"subscriptions": [{"id": "s", "connectTime": "1970-01-01T00:00:00Z"}]});
                let insight = DATAPLANE_INSIGHT.codec.admit(insight).unwrap();
                txn = txn.put(Key { kind: DATAPLANE_INSIGHT, ..key }, Labels::new(), insight);
            }
        }
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        state
    }

    #[test]
    fn a_new_leader_waits_for_proxies_and_retires_only_those_that_others_replace() {
        let settings = ControllerSettings::default();
        let mut state = zone();
        let mut leader = ReconcileState::default();
        let at = |second| Timestamp::from_second(second).unwrap();
        let serving = Some(Presence::Serving);
        let offline = Some(Presence::Offline(at(1041)));
        let pending = Some(Presence::Pending);
        for (second, expected, db_state, next) in [
            (1000, [serving; 5], ServiceState::Available, 1041),
            (1041, [offline; 5], ServiceState::Unavailable, 1050),
            (1050, [offline; 5], ServiceState::Unavailable, 1080),
            (1170, [None, pending, pending, offline, offline], ServiceState::Unavailable, 1200),
        ] {
            let mut work_set = WorkSet::default();
            let index = Index::from_state(&state, &settings, &mut work_set);
            let mut pass = Pass::new(Arc::new(state), index, work_set, at(second));
            reconcile_all(&mut pass, true, &settings, &mut leader);
            state = pass.state().clone();
            assert_eq!(
                NAMES.map(|name| state.get(&Key::new(DATAPLANE, "m", name)).map(|it| Presence::from_dataplane(it))),
                expected
            );
            let db = state.get(&Key::new(MESH_SERVICE, "m", "db")).unwrap();
            assert_eq!(db.spec::<MeshService>().unwrap().state, db_state);
            assert_eq!(pass.finish(1).1, Some(at(next)));
        }
    }
}
