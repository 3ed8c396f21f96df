//! Reads the records of callers in the store, and parses each version once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use actors::read_traffic_clock;
use call_stats::{CallerHistory, WorkloadPort};
use model::kinds::config::Record;
use model::registry::CONFIG;
use model::{Key, Resource};
use store::State;

pub(crate) const NAME_PREFIX: &str = "kuma-callers-";

/// The records that were read, each with its parsed form.
#[derive(Default)]
pub(crate) struct StoredCallers(Mutex<BTreeMap<Key, (Arc<Resource>, CallerHistory)>>);

impl StoredCallers {
    pub(crate) fn read(&self, state: &State, mesh: &str, is_wanted: &dyn Fn(&WorkloadPort) -> bool) -> CallerHistory {
        let mut all = CallerHistory::default();
        let mut parsed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        parsed.retain(|key, (record, _)| state.get(key).is_some_and(|current| Arc::ptr_eq(current, record)));
        for record in state.list_kind(CONFIG).filter(|it| it.key.name.starts_with(NAME_PREFIX)) {
            let (_, history) = parsed.entry(record.key.clone()).or_insert_with(|| (Arc::clone(record), decode(record)));
            all.merge(copy_mesh(history, mesh, is_wanted));
        }
        all
    }
}

pub(crate) fn copy_mesh(
    history: &CallerHistory,
    mesh: &str,
    is_wanted: &dyn Fn(&WorkloadPort) -> bool,
) -> CallerHistory {
    let ports = history.ports.iter().filter(|(port, _)| port.mesh == mesh && is_wanted(port));
    CallerHistory {
        ports: ports.map(|(port, it)| (port.clone(), it.clone())).collect(),
        lost_until: history.lost_until,
    }
}

/// The callers in an unreadable Config count as lost.
pub(crate) fn decode(resource: &Resource) -> CallerHistory {
    let decoded = Record::<CallerHistory>::parse(resource);
    decoded.unwrap_or_else(|| CallerHistory { lost_until: Some(read_traffic_clock()), ..CallerHistory::default() })
}
