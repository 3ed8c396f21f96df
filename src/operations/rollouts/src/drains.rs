//! Judges the stages of MeshDrains. These move calls on purpose, often during an incident, so only what callers see counts.

use std::collections::BTreeMap;

use call_stats::{CallTally, CallViewpoint, ReportedPort, TrafficThresholds};
use model::Change;
use model::kinds::mesh_drain::DrainConf;
use model::registry::MESH_DRAIN;

use crate::calls::CallRow;

/// Calls to another region may take this much longer without being slow. New connections need several round trips.
const SLOW_MIN_MS: f64 = 1000.0;

/// A stage that only changes MeshDrains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DrainStage {
    /// It moves calls away from the zone that judges it.
    LeavesOwnZone,
    /// It moves calls away from this other zone.
    LeavesZone(String),
    /// It returns calls, or drains instances by their labels.
    Other,
}

impl DrainStage {
    /// `None` if a rollout also changes other policies. `zone` is the zone that judges it.
    pub fn from_changes(changes: &[Change], zone: &str) -> Option<Self> {
        let drained = changes.iter().find_map(|Change { before, after, .. }| {
            let [before, after] = [before, after].map(|policy| DrainConf::from_policy(policy.as_ref()?));
            DrainConf::find_drained_zone(before, after)
        });
        changes.iter().all(|change| change.key.kind == MESH_DRAIN).then(|| match drained {
            Some(drained) if drained == zone => Self::LeavesOwnZone,
            Some(drained) => Self::LeavesZone(drained.to_owned()),
            None => Self::Other,
        })
    }

    /// The calls of the stage that the drained zone has answered, by port. If these are no better than all calls, taking the drain
    /// back would not help.
    pub(crate) fn sum_drained_calls<'a>(
        &self,
        rows: impl Iterator<Item = &'a CallRow<'a>>,
    ) -> BTreeMap<&'a ReportedPort, CallTally> {
        let drained = rows.filter(|row| match self {
            Self::LeavesOwnZone => row.viewpoint == CallViewpoint::Reached,
            Self::LeavesZone(zone) => row.viewpoint == CallViewpoint::ReachedZone && row.group == zone,
            Self::Other => false,
        });
        let mut sums = BTreeMap::<_, CallTally>::new();
        drained.for_each(|row| sums.entry(row.port).or_default().add(&row.calls.staged));
        sums
    }
}

pub(crate) fn allow_distance(thresholds: TrafficThresholds) -> TrafficThresholds {
    TrafficThresholds { slow_min_ms: thresholds.slow_min_ms.max(SLOW_MIN_MS), ..thresholds }
}
