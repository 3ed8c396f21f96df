//! Completes and shortens the items of findings.

use api_types::CheckItem;
use api_types::checks::{CheckReport, codes};
use model::Timestamp;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, ZONE};

pub(super) type Report = CheckReport<CheckItem>;

/// Adds since when zones and proxies are offline.
pub(super) fn add_disconnect_times(report: &mut Report, state: &store::State) {
    let offline = [codes::ZONE_OFFLINE, codes::PROXY_OFFLINE, codes::ALL_PROXIES_OFFLINE, codes::SIDECAR_DISCONNECTED];
    for finding in report.findings.iter_mut().filter(|it| offline.iter().any(|code| code.name == it.code)) {
        finding.items.iter_mut().for_each(|item| item.since = find_disconnect_time(item, state));
    }
}

/// Keeps the newest `len_max` items. Those of proxies with the same causes become one, with the earliest time.
pub(super) fn shorten(items: &mut Vec<CheckItem>, len_max: usize) {
    let mut by_causes = std::collections::BTreeMap::new();
    items.sort_by_key(|item| item.since);
    for item in std::mem::take(items) {
        let mut index = items.len();
        if !item.dataplane.is_empty() && !item.origins.is_empty() {
            index = *by_causes.entry(item.origins.clone()).or_insert(index);
        }
        match items.get_mut(index) {
            Some(first) => *first.similar.get_or_insert(0) += 1,
            None => items.push(item),
        }
    }
    items.sort_by_key(|item| std::cmp::Reverse(item.since));
    items.truncate(len_max);
}

/// When the zone or proxy that an item names lost its connection.
fn find_disconnect_time(item: &CheckItem, state: &store::State) -> Option<Timestamp> {
    let key = item.origins.first()?.key()?;
    if key.kind == ZONE {
        let insight: &ZoneInsight = state.spec(&ZoneInsight::key(&key.name))?;
        return Some(insight.last_subscription()?.disconnect_time?.0);
    }
    let key = (key.kind == DATAPLANE).then(|| model::Key::new(DATAPLANE_INSIGHT, &key.mesh, &key.name))?;
    let insight: &DataplaneInsight = state.spec(&key)?;
    Some(insight.last_subscription()?.disconnect_time?.0)
}
