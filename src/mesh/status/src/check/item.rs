//! One occurrence of a problem.

use checks::{CheckReport, codes};
use model::Timestamp;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, ZONE};
use schemars::JsonSchema;
use serde::Serialize;

use crate::control_plane::{NamedResource, UnappliedStatus};

pub(super) type Report = CheckReport<CheckItem>;

/// Where a problem occurs.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[serde(default)]
pub(super) struct CheckItem {
    /// The zone; only set by a global control plane.
    #[serde(skip_serializing_if = "String::is_empty")]
    zone: String,
    /// The mesh of the resources.
    #[serde(skip_serializing_if = "String::is_empty")]
    mesh: String,
    /// The proxy on which the resources are not in effect.
    #[serde(skip_serializing_if = "String::is_empty")]
    dataplane: String,
    /// The resources; empty for a problem of a control plane.
    origins: Vec<NamedResource>,
    /// The problem, for people.
    message: String,
    /// When it began, in RFC 3339; absent if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    since: Option<Timestamp>,
    /// With `items`: how many more occurrences have the same causes, on any proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    similar: Option<usize>,
}

impl CheckItem {
    pub(super) fn new(zone: &str, message: impl Into<String>) -> Self {
        Self { zone: zone.to_owned(), message: message.into(), ..Self::default() }
    }

    pub(super) fn about(self, kind: model::Kind, mesh: &str, name: &str) -> Self {
        let origin = NamedResource { kind: kind.name.to_owned(), mesh: mesh.to_owned(), name: name.to_owned() };
        Self { mesh: mesh.to_owned(), origins: vec![origin], ..self }
    }

    pub(super) fn since(self, since: Option<Timestamp>) -> Self {
        Self { since, ..self }
    }

    /// When the zone or proxy that it names lost its connection.
    fn disconnect_time(&self, state: &store::State) -> Option<Timestamp> {
        let key = self.origins.first()?.key()?;
        if key.kind == ZONE {
            let insight: &ZoneInsight = state.spec(&ZoneInsight::key(&key.name))?;
            return Some(insight.last_subscription()?.disconnect_time?.0);
        }
        let key = (key.kind == DATAPLANE).then(|| model::Key::new(DATAPLANE_INSIGHT, &key.mesh, &key.name))?;
        let insight: &DataplaneInsight = state.spec(&key)?;
        Some(insight.last_subscription()?.disconnect_time?.0)
    }
}

impl From<UnappliedStatus> for CheckItem {
    fn from(UnappliedStatus { zone, mesh, dataplane, origins, message, since, .. }: UnappliedStatus) -> Self {
        Self { zone, mesh, dataplane, origins, message, since, similar: None }
    }
}

/// Adds since when zones and proxies are offline.
pub(super) fn add_disconnect_times(report: &mut Report, state: &store::State) {
    let offline = [codes::ZONE_OFFLINE, codes::PROXY_OFFLINE, codes::ALL_PROXIES_OFFLINE, codes::SIDECAR_DISCONNECTED];
    for finding in report.findings.iter_mut().filter(|it| offline.iter().any(|code| code.name == it.code)) {
        finding.items.iter_mut().for_each(|item| item.since = item.disconnect_time(state));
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
