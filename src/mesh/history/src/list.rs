//! Lists the history of one control plane, and says what it cannot contain.

use model::registry::{self, MESH};
use model::{Timestamp, labels};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::State;

use super::record::HistoryEntry;
use super::retention::readable;
use crate::response::silent::Silent;
use crate::settings::ApiState;

const ON_KUBERNETES: &str = "Kubernetes does not tell the addresses of authors. Writes that bypass the admission webhook, such \
    as deletions of Secrets, are only in the audit log of Kubernetes.";
pub(super) const IN_ZONE: &str = "Resources from the global control plane have their history there.";

/// Which entries are wanted. `None` matches all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HistoryFilter {
    pub(super) mesh: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) name: Option<String>,
    pub(super) author: Option<String>,
    pub(super) until: Option<Timestamp>,
    /// Whether the user may read the kinds that are for administrators.
    pub(super) with_secrets: bool,
    /// How many of the newest entries are returned.
    pub(super) count: usize,
}

/// Writes of users, newest first.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct HistoryPage {
    /// The number of entries on all pages.
    pub(super) total: usize,
    pub(super) items: Vec<HistoryEntry>,
    /// The URL of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) next: Option<String>,
    /// The zones that did not answer. Their writes are missing.
    pub(super) unknown: Vec<Silent>,
    /// What is not known or not shown, in sentences.
    pub(super) notes: Vec<String>,
}

impl HistoryFilter {
    fn matches(&self, entry: &HistoryEntry, has_namespaces: bool) -> bool {
        let resource = &entry.resource;
        let Some(kind) = registry::by_name(&resource.kind) else { return false };
        let mesh = if kind == MESH { &resource.name } else { &resource.mesh };
        let short_name = resource.name.rsplit_once('.').filter(|_| has_namespaces).map(|(name, _)| name);
        (self.with_secrets || !kind.admin_only)
            && self.kind.as_ref().is_none_or(|wanted| wanted == kind.name)
            && self.mesh.as_ref().is_none_or(|wanted| wanted == mesh)
            && self.name.as_deref().is_none_or(|wanted| wanted == resource.name || Some(wanted) == short_name)
            && (self.author.is_none() || self.author == entry.author)
            && self.until.is_none_or(|until| entry.time <= until)
    }

    /// A note if its mesh or resource does not exist. That is no error, because a deleted one has a history.
    pub(super) fn unknown_name(&self, state: &State) -> Option<String> {
        let named = [(Some(MESH), &self.mesh), (self.kind.as_deref().and_then(registry::by_name), &self.name)];
        named.into_iter().find_map(|(kind, name)| {
            let (kind, name) = kind.zip(name.as_deref())?;
            let names = || state.of_kind(kind).flat_map(|it| [&*it.key.name, model::kri::display_name(it)]);
            let note = || format!("There is no {kind} {name:?}{}.", model::input::hint(name, None, names()));
            names().all(|known| known != name).then(note)
        })
    }

    /// If it names a copy from a zone: that zone, and the name there.
    pub(super) fn original(&self, state: &State) -> Option<(String, String)> {
        let (kind, name) = (registry::by_name(self.kind.as_ref()?)?, self.name.as_ref()?);
        let meshes = state.first_in_each_mesh(kind).map(|first| &*first.mesh);
        let mut meshes = meshes.filter(|mesh| self.mesh.as_ref().is_none_or(|wanted| wanted == mesh));
        let copy = meshes.find_map(|mesh| state.get(&model::Key::new(kind, mesh, name)))?;
        let zone = copy.label(labels::ZONE).filter(|_| copy.label(labels::ORIGIN) == Some(labels::ORIGIN_ZONE))?;
        let namespace = copy.label(labels::NAMESPACE).map(|namespace| format!(".{namespace}")).unwrap_or_default();
        Some((zone.to_owned(), format!("{}{namespace}", copy.label(labels::DISPLAY_NAME)?)))
    }
}

/// The writes that users made at this control plane.
pub(crate) fn own_page(api: &ApiState, state: &State, filter: &HistoryFilter) -> HistoryPage {
    let is_kubernetes = api.store.namespace_of_copies().is_some();
    let entries = readable(&*api.store, state).into_iter().map(|record| record.entry);
    let mut items: Vec<_> = entries.filter(|entry| filter.matches(entry, is_kubernetes)).collect();
    let total = items.len();
    items.truncate(filter.count);
    let notes = Vec::from_iter(is_kubernetes.then(|| ON_KUBERNETES.to_owned()));
    HistoryPage { total, items, notes, ..HistoryPage::default() }
}

impl HistoryEntry {
    /// Marks an entry of a zone, which must not pass for one of another control plane.
    pub(super) fn set_zone(&mut self, zone: &str) {
        (self.zone, self.propagation_revision) = (Some(zone.to_owned()), None);
    }
}

impl HistoryPage {
    /// Merges the entries of a zone by their time. Each control plane keeps its own order, whatever its clocks did.
    pub(super) fn add_zone(&mut self, zone: &str, other: Self) {
        let mut known = std::mem::take(&mut self.items).into_iter().peekable();
        for mut entry in other.items {
            entry.set_zone(zone);
            self.items.extend(std::iter::from_fn(|| known.next_if(|known| known.time >= entry.time)));
            self.items.push(entry);
        }
        self.items.extend(known);
        self.total = self.total.saturating_add(other.total);
        self.notes.extend(other.notes.iter().map(|note| format!("Zone {zone}: {note}")));
    }
}
