//! Closes subscriptions whose control plane has crashed, and deletes dataplanes that have been offline
//! for too long.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::SignedDuration;
use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::{DataplaneInsight, DiscoverySubscription};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use model::{Key, Resource, Spec, Timestamp};

use super::pass::Pass;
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
    fn look(&mut self, insight: &Resource, open: &DiscoverySubscription, now: Timestamp) {
        let place = (insight.key.clone(), open.id.clone());
        let at = match self.generations.insert(place, open.generation) {
            Some(known) if known == open.generation => return,
            Some(_) => insight.meta.modification_time.min(now),
            None => now,
        };
        self.seen.insert(open.control_plane_instance_id.clone(), at.max(self.last(open)));
    }

    /// Last heartbeat of the control plane that holds the subscription.
    fn last(&self, open: &DiscoverySubscription) -> Timestamp {
        self.seen.get(&open.control_plane_instance_id).copied().unwrap_or(Timestamp::MIN)
    }
}

/// Closes the subscriptions of control planes without a heartbeat during the idle timeout. A running
/// control plane updates some subscriptions three times in that time, and closes ended ones itself.
pub fn close_dead(pass: &mut Pass, settings: &ControllerSettings, heartbeats: &mut Heartbeats) {
    let insights: Vec<_> = pass.state().list_kind(DATAPLANE_INSIGHT).cloned().collect();
    for resource in &insights {
        let open = resource.spec::<DataplaneInsight>().map_or(&[][..], |insight| &insight.subscriptions);
        open.iter().filter(|s| s.is_online()).for_each(|open| heartbeats.look(resource, open, pass.now()));
    }
    let former = std::mem::take(&mut heartbeats.generations);
    for resource in &insights {
        let Some(insight) = resource.spec::<DataplaneInsight>() else { continue };
        let mut closed = None;
        for (index, subscription) in insight.subscriptions.iter().enumerate().filter(|(_, s)| s.is_online()) {
            let end = after(heartbeats.last(subscription), settings.dataplane_idle_timeout);
            if end <= pass.now() {
                closed.get_or_insert_with(|| insight.clone()).subscriptions[index].disconnect_time =
                    Some(pass.now().into());
            } else {
                pass.wake_at(end);
                let place = (resource.key.clone(), subscription.id.clone());
                heartbeats.generations.extend(former.get(&place).map(|generation| (place, *generation)));
            }
        }
        if let Some(closed) = closed {
            write(pass, resource, closed);
        }
    }
}

/// Schedules the next check for proxies that have connected or disconnected since the last pass.
pub fn watch(pass: &mut Pass, settings: &ControllerSettings, heartbeats: &mut Heartbeats) {
    for key in pass.work_set().came.clone() {
        let Some(resource) = pass.state().get(&key).cloned() else { continue };
        let subscriptions = resource.spec::<DataplaneInsight>().map_or(&[][..], |insight| &insight.subscriptions);
        for open in subscriptions.iter().filter(|s| s.is_online()) {
            heartbeats.look(&resource, open, pass.now());
            pass.wake_at(after(pass.now(), settings.dataplane_idle_timeout));
        }
    }
    if let Some(left) = pass.work_set().left {
        pass.wake_at(after(left, settings.dataplane_cleanup_age));
    }
}

/// When the proxy disconnected; `None` while it is connected, or if it never was.
pub(crate) fn left_at(insight: &Resource) -> Option<Timestamp> {
    let insight = insight.spec::<DataplaneInsight>().filter(|insight| !insight.is_online())?;
    Some(insight.last_subscription()?.disconnect_time?.0)
}

/// Closes the open subscriptions of an insight.
pub(crate) fn close_all(pass: &mut Pass, key: &Key) {
    let Some(resource) = pass.state().get(key).cloned() else { return };
    let Some(mut insight) = resource.spec::<DataplaneInsight>().filter(|it| it.is_online()).cloned() else { return };
    for open in insight.subscriptions.iter_mut().filter(|it| it.is_online()) {
        open.disconnect_time = Some(pass.now().into());
    }
    write(pass, &resource, insight);
}

fn write(pass: &mut Pass, resource: &Resource, insight: DataplaneInsight) {
    match Spec::from_typed(insight) {
        Ok(spec) => pass.put(resource.key.clone(), resource.meta.labels.clone(), spec, None),
        Err(error) => pass.report_error(format!("{}: {error}", resource.key)),
    }
}

/// Deletes dataplanes that have been disconnected for longer than the cleanup age. A dataplane that was
/// never connected was created by a user and is kept.
pub fn collect_garbage(pass: &mut Pass, settings: &ControllerSettings) {
    let insights: Vec<_> = pass.state().list_kind(DATAPLANE_INSIGHT).cloned().collect();
    for resource in insights {
        let Some(left) = left_at(&resource) else { continue };
        let end = after(left, settings.dataplane_cleanup_age);
        if end <= pass.now() {
            // There may have been no control plane all that time. The proxy can reconnect until it is marked as offline.
            let key = Key::new(DATAPLANE, &resource.key.mesh, &resource.key.name);
            if pass.state().get(&key).is_none_or(|dataplane| Presence::from_dataplane(dataplane) != Presence::Serving) {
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
