//! Ends a [`ReconnectPeriod`] when no more proxies or zones reconnect, and takes the instances that are missing out of service.

use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, ZONE};
use model::{Key, Resource, Timestamp};
use store::{ReconnectPeriod, State};

use crate::pass::Pass;
use crate::settings::ControllerSettings;
use crate::stale_insights::{after, close_subscriptions};

/// How long after the last reconnect the period ends. `kuma-dp` and zones pause for at most five seconds between attempts.
const QUIET_TIME: Duration = Duration::from_secs(10);
/// The same while known proxies or zones are missing. The Envoys of Kuma's `kuma-dp` pause for up to this long.
const QUIET_TIME_IF_MISSING: Duration = Duration::from_secs(30);
/// The period ends then, even if new proxies keep connecting.
const PERIOD_MAX: Duration = Duration::from_secs(115);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How far a leader has followed the period.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReconnectProgress {
    started: Option<Timestamp>,
    /// The highest number of reconnected proxies or zones, and when it was reached.
    peak: Option<(usize, Timestamp)>,
}

/// Does nothing outside a period.
pub(crate) fn reconcile(pass: &mut Pass, timed: bool, settings: &ControllerSettings, progress: &mut ReconnectProgress) {
    let state = pass.state();
    let now = pass.now();
    let Some((period, marker)) = ReconnectPeriod::find(state).zip(state.get(&ReconnectPeriod::key())) else {
        *progress = ReconnectProgress::default();
        return;
    };
    if timed {
        let (back, mut missing): (Vec<_>, Vec<_>) = (state.list_kind(if settings.global { ZONE } else { DATAPLANE }))
            .cloned()
            .partition(|client| has_reconnected(state, &client.key, marker.meta.version));
        missing.retain(|client| client.key.kind == ZONE || is_in_service(period, client));
        let peak = progress.peak.filter(|(count, _)| *count >= back.len()).unwrap_or((back.len(), now));
        progress.peak = Some(peak);
        let elapsed = |since| now.duration_since(since).unsigned_abs();
        let quiet_time = if missing.is_empty() { QUIET_TIME } else { QUIET_TIME_IF_MISSING };
        if elapsed(peak.1) >= quiet_time || elapsed(*progress.started.get_or_insert(now)) >= PERIOD_MAX {
            if settings.global || missing.is_empty() {
                tracing::info!(reconnected = back.len(), "stopped waiting for reconnects");
                return pass.delete(&ReconnectPeriod::key());
            }
            // The next check ends the period, when all views have these changes.
            take_from_service(pass, period, &missing);
        }
    }
    pass.wake_at(after(now, CHECK_INTERVAL));
}

/// Whether the insight of a Dataplane or Zone is online, and was written after this revision.
fn has_reconnected(state: &State, client: &Key, revision: u64) -> bool {
    let key = if client.kind == ZONE { ZoneInsight::key(&client.name) } else { insight_key(client) };
    state.get(&key).filter(|insight| insight.meta.version > revision).is_some_and(|insight| {
        insight.spec().is_some_and(DataplaneInsight::is_online) || insight.spec().is_some_and(ZoneInsight::is_online)
    })
}

fn insight_key(dataplane: &Key) -> Key {
    Key { kind: DATAPLANE_INSIGHT, ..dataplane.clone() }
}

/// Whether [`take_from_service`] would change a Dataplane.
fn is_in_service(period: ReconnectPeriod, dataplane: &Resource) -> bool {
    match Presence::from_dataplane(dataplane) {
        Presence::Serving => true,
        Presence::Offline(_) => period == ReconnectPeriod::AfterRestore,
        Presence::Pending => false,
    }
}

/// An instance from a backup gets calls only if its service has no other. After an outage it may merely be unable to connect, so
/// it is treated like any offline instance.
fn take_from_service(pass: &mut Pass, period: ReconnectPeriod, dataplanes: &[Arc<Resource>]) {
    let presence = match period {
        ReconnectPeriod::AfterRestore => Presence::Pending,
        ReconnectPeriod::AfterOutage => Presence::Offline(pass.system_time()),
    };
    for dataplane in dataplanes {
        tracing::info!(dataplane = %dataplane.key, "the proxy has not reconnected");
        pass.put_status(&dataplane.key, presence.in_status_of(dataplane));
        let Some(insight) = pass.state().get(&insight_key(&dataplane.key)).cloned() else { continue };
        if let Some(closed) = close_subscriptions(&insight, pass.system_time()) {
            pass.put(insight.key.clone(), insight.meta.labels.clone(), closed, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Labels;
    use serde_json::json;
    use store::Txn;

    use super::*;
    use crate::{Index, WorkSet};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn connect(state: &mut State, name: &str, second: i64) {
        let key = Key::new(DATAPLANE, "m", name);
        let dataplane = DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1"}})).unwrap();
        let insight = DATAPLANE_INSIGHT.codec.admit(json!({"subscriptions": [{"connectTime": at(second)}]})).unwrap();
        let txn = Txn::new().put(insight_key(&key), Labels::new(), insight).put(key, Labels::new(), dataplane);
        state.apply(&txn, at(second), 1).unwrap();
    }

    #[test]
    fn the_period_ends_when_no_more_proxies_return_and_the_missing_ones_are_out_of_service() {
        use ReconnectPeriod::{AfterOutage, AfterRestore};
        let endless = [(20, "a"), (40, "b"), (60, "c"), (80, "d"), (100, "e"), (120, "f")];
        for (period, arrivals, end, presence) in [
            (AfterRestore, &[(4, "old")][..], 14, Presence::Serving),
            (AfterRestore, &[(4, "old"), (12, "new")], 22, Presence::Serving),
            (AfterRestore, &[(4, "new")], 36, Presence::Pending),
            (AfterOutage, &[(4, "new")], 36, Presence::Offline(at(34))),
            (AfterRestore, &endless, 118, Presence::Pending),
        ] {
            let mut state = State::new();
            let mut progress = ReconnectProgress::default();
            let settings = ControllerSettings::default();
            connect(&mut state, "old", 0);
            let marker = ReconnectPeriod::RECORD.encode(&period).unwrap();
            state.apply(&Txn::new().put(ReconnectPeriod::key(), Labels::new(), marker), at(0), 1).unwrap();
            let ended = (0..200).step_by(2).find(|second| {
                arrivals
                    .iter()
                    .filter(|(time, _)| time == second)
                    .for_each(|(_, name)| connect(&mut state, name, *second));
                let index = Index::from_state(&state, &settings, &mut WorkSet::default());
                let mut pass = Pass::new(Arc::new(state.clone()), index, WorkSet::default(), at(*second));
                reconcile(&mut pass, true, &settings, &mut progress);
                state = pass.state().clone();
                ReconnectPeriod::find(&state).is_none()
            });
            let old = state.get(&Key::new(DATAPLANE, "m", "old")).unwrap();
            assert_eq!((ended, Presence::from_dataplane(old)), (Some(end), presence), "{period:?} {arrivals:?}");
            assert_eq!(state.is_proxy_online(&old.key), presence == Presence::Serving);
        }
    }
}
