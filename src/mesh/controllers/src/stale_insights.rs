//! Closes subscriptions whose control plane has crashed, and deletes dataplanes that have been offline
//! for too long.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::SignedDuration;
use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::{DataplaneInsight, DiscoverySubscription};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use model::{Key, Resource, Spec, Timestamp};
use store::ResourceTimers;

use super::pass::Pass;
use super::selectors::is_drained;
use super::settings::ControllerSettings;

/// Heartbeats of control plane instances, seen in the subscriptions that they hold.
#[derive(Clone, Debug, Default)]
pub struct Heartbeats {
    /// Generation of each open subscription. It grows with each heartbeat.
    generations: BTreeMap<(Key, String), u32>,
    /// Last heartbeat of each control plane instance.
    seen: BTreeMap<String, Timestamp>,
}

impl Heartbeats {
    /// Records the generation of an open subscription.
    fn look(&mut self, pass: &Pass, settings: &ControllerSettings, insight: &Resource, open: &DiscoverySubscription) {
        let now = pass.now();
        let place = (insight.key.clone(), open.id.clone());
        let at = match self.generations.insert(place, open.generation) {
            Some(known) if known == open.generation => return,
            // It was written since the previous check, whatever the clock of its writer says.
            Some(_) => {
                let checked = now.saturating_sub(check_interval(settings)).unwrap_or(now);
                pass.to_monotonic(insight.meta.modification_time).clamp(checked, now)
            }
            None => now,
        };
        self.seen.insert(open.control_plane_instance_id.clone(), at.max(self.last(open)));
    }

    /// Last heartbeat of the control plane that holds the subscription.
    fn last(&self, open: &DiscoverySubscription) -> Timestamp {
        self.seen.get(&open.control_plane_instance_id).copied().unwrap_or(Timestamp::MIN)
    }
}

/// How often heartbeats are checked. The rest of the idle timeout must be longer than the time between two of them.
fn check_interval(settings: &ControllerSettings) -> Duration {
    settings.dataplane_idle_timeout / 2
}

/// Closes the subscriptions of control planes without a heartbeat during the idle timeout. A running
/// control plane updates some subscriptions three times in that time, and closes ended ones itself.
pub fn close_dead(pass: &mut Pass, settings: &ControllerSettings, heartbeats: &mut Heartbeats) {
    let insights: Vec<_> = pass.state().list_kind(DATAPLANE_INSIGHT).cloned().collect();
    for resource in &insights {
        let open = resource.spec::<DataplaneInsight>().map_or(&[][..], |insight| &insight.subscriptions);
        open.iter().filter(|s| s.is_online()).for_each(|open| heartbeats.look(pass, settings, resource, open));
    }
    let former = std::mem::take(&mut heartbeats.generations);
    for resource in &insights {
        let Some(insight) = resource.spec::<DataplaneInsight>() else { continue };
        let mut dead = Vec::new();
        for subscription in insight.subscriptions.iter().filter(|s| s.is_online()) {
            let end = after(heartbeats.last(subscription), settings.dataplane_idle_timeout);
            if end <= pass.now() {
                dead.push(subscription);
            } else {
                pass.wake_at(end.min(after(pass.now(), check_interval(settings))));
                let place = (resource.key.clone(), subscription.id.clone());
                heartbeats.generations.extend(former.get(&place).map(|generation| (place, *generation)));
            }
        }
        close_subscriptions(pass, &resource.key, |open| dead.contains(&open));
    }
}

/// Schedules the next check for proxies that have connected or disconnected since the last pass.
pub fn watch(pass: &mut Pass, settings: &ControllerSettings, heartbeats: &mut Heartbeats) {
    for key in pass.work_set().came.clone() {
        let Some(resource) = pass.state().get(&key).cloned() else { continue };
        let subscriptions = resource.spec::<DataplaneInsight>().map_or(&[][..], |insight| &insight.subscriptions);
        for open in subscriptions.iter().filter(|s| s.is_online()) {
            heartbeats.look(pass, settings, &resource, open);
            pass.wake_at(after(pass.now(), check_interval(settings)));
        }
    }
    if pass.work_set().left {
        pass.wake_at(after(pass.now(), settings.dataplane_cleanup_age));
    }
}

/// Whether the proxy was connected, and no longer is.
pub(crate) fn has_left(insight: &Resource) -> bool {
    let insight = insight.spec::<DataplaneInsight>().filter(|insight| !insight.is_online());
    insight.and_then(|insight| insight.last_subscription()?.disconnect_time).is_some()
}

/// Closes the selected subscriptions of an insight, if they are open.
pub(crate) fn close_subscriptions(pass: &mut Pass, key: &Key, is_selected: impl Fn(&DiscoverySubscription) -> bool) {
    let Some(resource) = pass.state().get(key).cloned() else { return };
    let ends = |subscription: &DiscoverySubscription| subscription.is_online() && is_selected(subscription);
    let affected = resource.spec::<DataplaneInsight>().filter(|it| it.subscriptions.iter().any(ends));
    let Some(mut insight) = affected.cloned() else { return };
    for open in insight.subscriptions.iter_mut().filter(|it| ends(it)) {
        open.disconnect_time = Some(pass.system_time().into());
    }
    match Spec::from_typed(insight) {
        Ok(spec) => pass.put(resource.key.clone(), resource.meta.labels.clone(), spec, None),
        Err(error) => pass.report_error(format!("{}: {error}", resource.key)),
    }
}

/// Deletes dataplanes that have been disconnected for longer than the cleanup age. A dataplane that was
/// never connected was created by a user and is kept, and so is a drained one.
pub fn collect_garbage(pass: &mut Pass, settings: &ControllerSettings, timers: &mut ResourceTimers) {
    let insights: Vec<_> = pass.state().list_kind(DATAPLANE_INSIGHT).filter(|it| has_left(it)).cloned().collect();
    for resource in insights {
        let left = timers.observe(&resource.key, resource.meta.modification_time, pass.now());
        let end = after(left, settings.dataplane_cleanup_age);
        if end <= pass.now() {
            // The proxy can reconnect until it is marked as offline.
            let key = Key::new(DATAPLANE, &resource.key.mesh, &resource.key.name);
            let is_kept = |it: &Resource| Presence::from_dataplane(it) == Presence::Serving || is_drained(it);
            if !pass.state().get(&key).is_some_and(|dataplane| is_kept(dataplane)) {
                pass.delete(&key);
            }
        } else {
            pass.wake_at(end);
        }
    }
}

pub(crate) fn after(at: Timestamp, duration: Duration) -> Timestamp {
    SignedDuration::try_from(duration).ok().and_then(|d| at.checked_add(d).ok()).unwrap_or(Timestamp::MAX)
}
