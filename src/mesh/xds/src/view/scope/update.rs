//! Updates the scopes after a batch of changes, and finds the proxies whose scope has changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_scope::{MeshScope, ScopeMode};
use model::registry::{MESH_SCOPE, MESH_TLS, MESH_TRAFFIC_PERMISSION};
use model::{Key, Kind};
use policy::{Policy, Shadow};

use super::addresses::addresses_of;
use crate::view::{MeshView, Touched};

/// The changes of a batch that matter for scopes, besides policies.
#[derive(Debug, Default)]
pub(in crate::view) struct ScopeChanges {
    pub(in crate::view) dataplanes: BTreeSet<Arc<str>>,
    /// Changes of endpoints do not count.
    pub(in crate::view) destinations: BTreeSet<Key>,
    /// Whether a MeshIdentity has changed.
    pub(in crate::view) identities: bool,
}

impl ScopeChanges {
    /// Updates the scopes in `view`, which is otherwise complete. `policies` has the old and new versions of changed policies.
    pub(in crate::view) fn apply(
        &self,
        policies: &[Arc<Policy>],
        before: &MeshView,
        view: &mut MeshView,
        touched: &mut Touched,
    ) {
        for name in self.affected(policies, &[MESH_SCOPE], view) {
            let Some(scope) = view.dataplane(&name).map(|entry| view.resolve_scope(entry, Shadow::Excluded)) else {
                view.scopes.remove(&name);
                continue;
            };
            if view.scopes.put(&name, scope) {
                touched.add(&name);
                view.vips = Arc::default();
            }
        }
        let with_other_callers = self.update_access(policies, before, view);
        follow_access(&with_other_callers, before, view, touched);

        let calling = [before, &*view].map(|view| {
            let changed = self.destinations.iter().filter_map(|key| view.destinations.get(key));
            view.groups_calling(&changed.map(AsRef::as_ref).collect::<Vec<_>>())
        });
        calling.into_iter().flatten().for_each(|id| view.scopes.invalidate(id));

        if self.destinations.iter().any(|key| addresses_of(before, key) != addresses_of(view, key)) {
            view.service_addresses = Arc::default();
            view.scopes.groups.values().filter(|group| !group.scope.all).for_each(|group| group.touch(touched));
        }
    }

    /// The dataplanes that have changed, or whose identity or policies of these kinds may have.
    fn affected(&self, policies: &[Arc<Policy>], kinds: &[Kind], view: &MeshView) -> BTreeSet<Arc<str>> {
        let mut selected = if self.identities { Touched::All } else { Touched::None };
        for policy in policies.iter().filter(|policy| kinds.contains(&policy.resource.key.kind)) {
            view.dataplanes.touch_selected(policy, &mut selected);
        }
        match selected {
            Touched::None => self.dataplanes.clone(),
            Touched::Some(names) => &names | &self.dataplanes,
            Touched::All => &all_dataplanes(view) | &self.dataplanes,
        }
    }

    /// Returns the destinations whose callers may have changed.
    fn update_access(&self, policies: &[Arc<Policy>], before: &MeshView, view: &mut MeshView) -> BTreeSet<Key> {
        let has_new_scopes = policies.iter().any(|policy| policy.resource.key.kind == MESH_SCOPE);
        let is_needed = if has_new_scopes { uses_permissions(view) } else { view.access.is_some() };
        let (mut table, dataplanes, destinations) = match view.access.take() {
            _ if !is_needed => return BTreeSet::new(),
            Some(table) => {
                (table, self.affected(policies, &[MESH_TLS, MESH_TRAFFIC_PERMISSION], view), self.destinations.clone())
            }
            None => (
                Default::default(),
                all_dataplanes(view),
                view.destinations().map(|service| service.key.clone()).collect(),
            ),
        };
        let changed = table.update(before, view, &dataplanes, destinations);
        view.access = Some(table);
        changed
    }
}

fn all_dataplanes(view: &MeshView) -> BTreeSet<Arc<str>> {
    view.dataplanes().map(|entry| Arc::clone(entry.name())).collect()
}

fn uses_permissions(view: &MeshView) -> bool {
    let mut scopes = view.of_kind(MESH_SCOPE).filter_map(|scope| scope.spec::<MeshScope>());
    scopes.any(|scope| scope.default.mode == Some(ScopeMode::Permitted))
}

/// Updates the groups that gain or lose a port of one of these destinations.
fn follow_access(destinations: &BTreeSet<Key>, before: &MeshView, view: &mut MeshView, touched: &mut Touched) {
    let services: Vec<_> = destinations.iter().filter_map(|key| view.destinations.get(key)).cloned().collect();
    if services.is_empty() {
        return;
    }
    for (id, group) in before.scopes.groups.iter().filter(|(_, group)| !group.scope.spiffe_ids.is_empty()) {
        let ids = &group.scope.spiffe_ids;
        if services.iter().any(|service| before.permitted_ports(service, ids).ne(view.permitted_ports(service, ids))) {
            group.touch(touched);
            view.scopes.invalidate(*id);
            view.vips = Arc::default();
        }
    }
}
