//! Selects entries of the history.

use api_types::HistoryEntry;
use model::registry::{self, MESH};
use model::{Timestamp, labels};
use rbac::ReadFilter;
use serde::{Deserialize, Serialize};
use store::State;

/// Which entries are wanted. `None` matches all. A global control plane sends it to its zones as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HistoryFilter {
    pub mesh: Option<String>,
    pub kind: Option<String>,
    pub name: Option<String>,
    pub author: Option<String>,
    pub until: Option<Timestamp>,
    /// Whether writes of Secrets and GlobalSecrets are wanted.
    pub with_secrets: bool,
    /// What the user may read.
    pub readable: ReadFilter,
    /// How many of the newest entries are returned.
    pub count: usize,
}

impl HistoryFilter {
    pub(crate) fn matches(&self, entry: &HistoryEntry, has_namespaces: bool) -> bool {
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
            && self.readable.admits(resource)
    }

    /// A note if its mesh or resource does not exist. That is no error, because a deleted one has a history.
    pub fn describe_unknown_name(&self, state: &State) -> Option<String> {
        let named = [(Some(MESH), &self.mesh), (self.kind.as_deref().and_then(registry::by_name), &self.name)];
        named.into_iter().find_map(|(kind, name)| {
            let (kind, name) = kind.zip(name.as_deref())?;
            let readable = || state.list_kind(kind).filter(|it| self.readable.admits(&(&it.key).into()));
            let names = || readable().flat_map(|it| [&*it.key.name, model::kri::display_name(it)]);
            let note = || format!("There is no {kind} {name:?}{}.", model::input::hint(name, None, names()));
            names().all(|known| known != name).then(note)
        })
    }

    /// If it names a copy from a zone: that zone, and the name there.
    pub fn find_original(&self, state: &State) -> Option<(String, String)> {
        let kind = registry::by_name(self.kind.as_ref()?)?;
        let name = self.name.as_ref()?;
        let meshes = state.first_in_each_mesh(kind).map(|first| &*first.mesh);
        let mut meshes = meshes.filter(|mesh| self.mesh.as_ref().is_none_or(|wanted| wanted == mesh));
        let copy = meshes.find_map(|mesh| state.get(&model::Key::new(kind, mesh, name)))?;
        let zone = copy.label(labels::ZONE).filter(|_| copy.label(labels::ORIGIN) == Some(labels::ORIGIN_ZONE))?;
        let namespace = copy.label(labels::NAMESPACE).map(|namespace| format!(".{namespace}")).unwrap_or_default();
        Some((zone.to_owned(), format!("{}{namespace}", copy.label(labels::DISPLAY_NAME)?)))
    }
}
