//! Keeps the failures from before a rollout. Replicas forget them in a restart, and the change would then be blamed for them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use call_stats::{CallTally, CallViewpoint, ReportedPort, StageTraffic};
use model::Timestamp;
use model::kinds::config::Record;
use serde::{Deserialize, Serialize};

use crate::calls::{REFERENCE_CALLS_MIN, list_rows};

/// The rows with the most failures are kept. That bounds the size of the record.
const ROWS_MAX: usize = 200;

/// The port, the viewpoint and the group.
type RowName = (ReportedPort, CallViewpoint, Arc<str>);

/// The calls before the last rollout of a mesh in this zone, as far as some of them failed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutBaseline {
    /// When that rollout was created.
    pub creation_time: Timestamp,
    rows: Vec<(RowName, CallTally)>,
}

impl RolloutBaseline {
    pub fn record(mesh: &str) -> Record<Self> {
        Record::named(format!("kuma-rollout-baseline.{mesh}"))
    }

    /// `traffic` is that of all proxies that the rollout will change.
    pub fn new(creation_time: Timestamp, traffic: &StageTraffic) -> Self {
        let failing = list_rows(traffic).into_values().flatten().filter(|row| row.calls.before.failed(|_| true) > 0.0);
        let mut rows = Vec::from_iter(
            failing.map(|it| ((it.port.clone(), it.viewpoint, it.group.into()), it.calls.before.clone())),
        );
        rows.sort_by_key(|(_, before)| Reverse(before.failed(|_| true) as u64));
        rows.truncate(ROWS_MAX);
        Self { creation_time, rows }
    }

    /// Puts the kept calls where the replicas have too few.
    pub fn restore(self, traffic: &mut StageTraffic) {
        let mut ports = BTreeMap::from_iter(traffic.ports.iter_mut().map(|(port, groups)| (Arc::clone(port), groups)));
        for ((port, viewpoint, group), before) in self.rows {
            let calls = ports.get_mut(&port).and_then(|it| it.get_mut(&viewpoint)?.get_mut(&group));
            if let Some(calls) = calls.filter(|it| it.before.calls() < REFERENCE_CALLS_MIN) {
                calls.before = before;
            }
        }
    }
}
