//! Deletes dataplanes that have been offline for too long.

use std::time::Duration;

use jiff::SignedDuration;
use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use model::{Key, Resource, Spec, Timestamp};
use store::ResourceTimers;

use super::identities::lost_proxies;
use super::pass::Pass;
use super::selectors::{has_left, is_drained};
use super::settings::ControllerSettings;

/// The spec of an insight after its proxy has disconnected at `time`; `None` if no subscription is open.
pub fn close_subscriptions(insight: &Resource, time: Timestamp) -> Option<Spec> {
    let mut insight = insight.spec::<DataplaneInsight>().filter(|it| it.is_online())?.clone();
    for open in insight.subscriptions.iter_mut().filter(|it| it.is_online()) {
        open.disconnect_time = Some(time.into());
    }
    Spec::from_typed(insight).ok()
}

/// Deletes dataplanes that have been disconnected for longer than the cleanup age. A dataplane that was
/// never connected was created by a user and is kept, and so is a drained one.
pub fn collect_garbage(pass: &mut Pass, settings: &ControllerSettings, timers: &mut ResourceTimers) {
    let is_of_machine = |insight: &Resource| !settings.kubernetes || !model::crd::has_namespace(&insight.key.name);
    let insights = pass.state().list_kind(DATAPLANE_INSIGHT).filter(|it| is_of_machine(it) && has_left(it));
    let insights: Vec<_> = insights.cloned().collect();
    let mut lost = Vec::new();
    for resource in insights {
        let left = timers.observe(&resource.key, resource.meta.modification_time, pass.now());
        let end = after(left, settings.dataplane_cleanup_age);
        if end <= pass.now() {
            // The proxy can reconnect until it is marked as offline.
            let key = Key::new(DATAPLANE, &resource.key.mesh, &resource.key.name);
            let is_kept = |it: &Resource| Presence::from_dataplane(it) == Presence::Serving || is_drained(it);
            if !pass.state().get(&key).is_some_and(|dataplane| is_kept(dataplane)) {
                lost.push(key);
            }
        } else {
            pass.wake_at(end);
        }
    }
    lost_proxies::replace_dataplanes(pass, &lost);
}

pub(crate) fn after(at: Timestamp, duration: Duration) -> Timestamp {
    SignedDuration::try_from(duration).ok().and_then(|d| at.checked_add(d).ok()).unwrap_or(Timestamp::MAX)
}
