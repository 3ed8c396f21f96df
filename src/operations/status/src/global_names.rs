//! The names that the resources of a zone have at its global control plane.

use api_types::{NamedResource, UnappliedStatus};
use model::labels::Site;
use model::{Key, Resource, registry};
use store::State;

/// The name that a resource of this zone has at the global control plane.
pub fn name_at_global(site: &Site, resource: &Resource) -> String {
    zones::flow::name_at_global(resource, site.zone().unwrap_or_default())
}

/// Replaces names of the zone by those at the global control plane. Resources that were deleted meanwhile keep theirs.
pub struct GlobalNames<'a> {
    pub state: &'a State,
    pub site: &'a Site,
}

impl GlobalNames<'_> {
    /// Replaces the names of the proxy and of the origins.
    pub fn replace_item(&self, mut item: UnappliedStatus) -> UnappliedStatus {
        self.replace_proxy(&item.mesh, &mut item.dataplane);
        item.origins.iter_mut().for_each(|origin| self.replace_origin(origin));
        item
    }

    /// The key in this zone of a resource of the global control plane, also if it was deleted recently.
    pub(crate) fn find_copy(&self, key: &Key) -> Option<Key> {
        let changes = self.state.recent_batches().flat_map(|batch| batch.changes.iter());
        let former = changes.filter(|it| it.key.kind == key.kind && it.key.mesh == key.mesh).flat_map(|it| &it.before);
        let mut all = self.state.in_mesh(key.kind, &key.mesh).chain(former);
        all.find(|it| name_at_global(self.site, it) == *key.name).map(|it| it.key.clone())
    }

    pub(crate) fn replace_proxy(&self, mesh: &str, name: &mut String) {
        self.replace(&Key::new(registry::DATAPLANE, mesh, name), name);
    }

    pub(crate) fn replace_origin(&self, origin: &mut NamedResource) {
        if let Some(kind) = registry::by_name(&origin.kind) {
            self.replace(&Key::new(kind, &origin.mesh, &origin.name), &mut origin.name);
        }
    }

    fn replace(&self, key: &Key, name: &mut String) {
        if let Some(resource) = self.state.get(key).filter(|_| key.kind != registry::ZONE) {
            *name = name_at_global(self.site, resource);
        }
    }
}
