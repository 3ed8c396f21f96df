//! Counts the ready and the expected instances of the members of MeshMultiZoneServices, and decides when other zones learn them.
//!
//! An instance that is starting or leaving is not expected to be ready, so a deployment sends no calls to other zones. Other
//! zones learn only lasting changes, so a restart changes none of their proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_service::{MeshService, MeshServiceStatus, ServiceCapacity, ServiceEndpoints};
use model::{Key, Resource, Timestamp};

use crate::pass::Pass;
use crate::selectors::{is_drained, serves_all_ports};
use crate::stale_insights::after;

/// Other zones learn after this time that a third of the instances or more has come or gone.
const LARGE_CHANGE_DELAY: Duration = Duration::from_secs(15);
/// The delay for smaller changes.
const SMALL_CHANGE_DELAY: Duration = Duration::from_secs(300);

/// The services whose capacity differs from the published one.
#[derive(Clone, Debug, Default)]
pub struct CapacityTimers(BTreeMap<Key, Difference>);

#[derive(Clone, Copy, Debug)]
struct Difference {
    since: Timestamp,
    /// Since when the difference has been large.
    large_since: Option<Timestamp>,
}

impl Difference {
    fn due_time(self) -> Timestamp {
        let large = self.large_since.map(|since| after(since, LARGE_CHANGE_DELAY));
        large.unwrap_or(Timestamp::MAX).min(after(self.since, SMALL_CHANGE_DELAY))
    }
}

impl CapacityTimers {
    /// Adds the services that are due to the work set.
    pub(crate) fn begin_pass(&mut self, pass: &mut Pass) {
        self.0.retain(|key, _| pass.state().get(key).is_some());
        for (key, difference) in &self.0 {
            if difference.due_time() <= pass.now() {
                pass.recount(key.clone());
            } else {
                pass.wake_at(difference.due_time());
            }
        }
    }

    /// The capacity that other zones should know now.
    pub(super) fn publish(
        &mut self,
        pass: &mut Pass,
        key: &Key,
        status: &MeshServiceStatus,
    ) -> Option<ServiceCapacity> {
        let published = status.published_capacity.filter(|it| it.ready > 0 && Some(*it) != status.capacity);
        let Some((published, current)) = published.zip(status.capacity) else {
            self.0.remove(key);
            return status.capacity;
        };
        let now = pass.now();
        let differ_much = |old: u32, new: u32| 3 * u64::from(old.abs_diff(new)) >= u64::from(old.max(new)).max(1);
        let is_large = differ_much(published.ready, current.ready) || differ_much(published.expected, current.expected);
        let difference = self.0.entry(key.clone()).or_insert(Difference { since: now, large_since: None });
        difference.large_since = is_large.then(|| difference.large_since.unwrap_or(now));
        // The timer stays until the write has been seen, because the write may fail.
        if difference.due_time() <= now {
            return Some(current);
        }
        pass.wake_at(difference.due_time());
        Some(published)
    }
}

/// The capacity of a service with `ready` of these Dataplanes; `None` unless it is part of a MeshMultiZoneService.
pub(super) fn count_capacity(
    pass: &Pass,
    service: &Resource,
    dataplanes: &[Arc<Resource>],
    ready: u32,
) -> Option<ServiceCapacity> {
    let spec =
        service.spec::<MeshService>().filter(|_| pass.index().is_in_multi_zone_service(pass.state(), service))?;
    let staying = match ServiceEndpoints::from_service(service).filter(|listed| !listed.partial) {
        Some(listed) => {
            let staying = listed.pods.iter().filter(|pod| !pod.without_sidecar && !pod.terminating);
            BTreeSet::from_iter(staying.map(|pod| &pod.name)).len()
        }
        None => dataplanes.iter().filter(|dataplane| !has_left_service(pass, spec, dataplane)).count(),
    };
    let previous = ServiceCapacity::from_service(service).unwrap_or_default();
    Some(ServiceCapacity {
        ready,
        expected: previous.expected.min(u32::try_from(staying).unwrap_or(u32::MAX)).max(ready),
    })
}

/// Whether an operator has drained or stopped an instance. A machine that fails cannot mark its inbounds as not ready.
fn has_left_service(pass: &Pass, service: &MeshService, dataplane: &Resource) -> bool {
    let is_ready = dataplane.spec::<Dataplane>().is_some_and(|spec| serves_all_ports(service, spec));
    is_drained(dataplane) || !is_ready && !pass.state().is_proxy_online(&dataplane.key)
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_SERVICE;
    use store::State;

    use super::*;
    use crate::{ControllerSettings, Index, WorkSet};

    #[test]
    fn other_zones_learn_only_lasting_changes() {
        let mut timers = CapacityTimers::default();
        let mut status = MeshServiceStatus::default();
        for (case, second, ready, published) in [
            ("the first number", 0, 10, 10),
            ("a restart", 10, 9, 10),
            ("its end", 200, 10, 10),
            ("another restart", 210, 9, 10),
            ("a slow one", 400, 9, 10),
            ("a crash of many", 410, 3, 10),
            ("that lasts", 425, 3, 3),
            ("its write is seen", 425, 3, 3),
            ("one returns", 430, 4, 3),
            ("and stays", 730, 4, 4),
        ] {
            let index = Index::from_state(&State::new(), &ControllerSettings::default(), &mut WorkSet::default());
            let now = Timestamp::from_second(second).unwrap();
            let mut pass = Pass::new(Arc::new(State::new()), index, WorkSet::default(), now);
            status.capacity = Some(ServiceCapacity { ready, expected: 10 });
            status.published_capacity = timers.publish(&mut pass, &Key::new(MESH_SERVICE, "m", "web"), &status);
            assert_eq!(status.published_capacity.map(|it| it.ready), Some(published), "{case}");
        }
    }
}
