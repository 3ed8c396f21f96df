//! Restricts a question to some services and proxies. An answer may cover more, so the caller still selects what it shows.

use std::collections::BTreeSet;

use api_types::UnappliedStatus;
use model::kri::display_name;
use model::labels::NAMESPACE;
use model::registry::{DATAPLANE, KINDS};
use model::{FaultReason, Key, Resource};
use serde::{Deserialize, Serialize};
use store::State;

/// The services and proxies that an answer must cover. Its counts and its other items may be incomplete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StatusFilter {
    pub(crate) mesh: String,
    /// Display names, which are the same in all zones.
    services: BTreeSet<String>,
    /// The names that the Dataplanes may have at any control plane.
    pub(crate) proxies: BTreeSet<String>,
}

impl StatusFilter {
    /// For these stored services and Dataplanes of a mesh.
    pub fn new<'a>(mesh: &str, resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut filter = Self { mesh: mesh.to_owned(), ..Self::default() };
        for resource in resources {
            let name = display_name(resource).to_owned();
            if resource.key.kind == DATAPLANE {
                filter.proxies.extend(resource.label(NAMESPACE).map(|namespace| format!("{name}.{namespace}")));
                filter.proxies.extend([name, resource.key.name.to_string()]);
            } else {
                filter.services.insert(name);
            }
        }
        filter
    }

    /// Adds a proxy that may have no Dataplane.
    #[must_use]
    pub fn with_proxy(mut self, name: &str) -> Self {
        self.proxies.insert(name.to_owned());
        self
    }

    pub(crate) fn has_proxy(&self, mesh: &str, name: &str) -> bool {
        self.mesh == mesh && self.proxies.contains(name)
    }

    /// Its resources at this control plane.
    pub(crate) fn list_keys(&self, state: &State) -> Vec<Key> {
        let kinds = KINDS.iter().filter(|kind| kind.is_destination && !self.services.is_empty());
        let services = kinds
            .flat_map(|kind| state.in_mesh(*kind, &self.mesh))
            .filter(|it| self.services.contains(display_name(it)));
        let proxies = self.proxies.iter().map(|name| Key::new(DATAPLANE, &self.mesh, name));
        services.map(|it| it.key.clone()).chain(proxies).collect()
    }

    /// Whether an item may concern them.
    pub(crate) fn matches(&self, state: &State, item: &UnappliedStatus) -> bool {
        let may_be_on_proxy = item.dataplane.is_empty() && !self.proxies.is_empty();
        let mut origins = item.origins.iter().filter(|it| it.mesh == self.mesh).filter_map(|it| it.key());
        let is_service = |key: &Key| state.get(key).is_none_or(|it| self.services.contains(display_name(it)));
        // The state of the services of other zones is unknown then.
        item.reason == FaultReason::ZoneDisconnected
            || self.has_proxy(&item.mesh, &item.dataplane)
            || origins.any(|key| key.kind.is_policy && may_be_on_proxy || key.kind.is_destination && is_service(&key))
    }
}
