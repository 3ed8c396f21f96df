//! Updates the scopes after a batch of changes, and finds the proxies whose scope has changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_scope::{MeshScope, ScopeMode};
use model::registry::{MESH_SCOPE, MESH_TLS, MESH_TRAFFIC_PERMISSION};
use model::{Key, Kind};
use policy::{Policy, Shadow};

use super::addresses::addresses_of;
use crate::view::{MeshView, ReachableBackends, Touched};

/// The changes of a batch that matter for scopes, besides policies.
#[derive(Debug, Default)]
pub(in crate::view) struct ScopeChanges {
    pub(in crate::view) dataplanes: BTreeSet<Arc<str>>,
    /// Changes of endpoints do not count.
    pub(in crate::view) destinations: BTreeSet<Key>,
    /// Services for which Kubernetes lists other endpoints.
    pub(in crate::view) relisted: BTreeSet<Key>,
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
            let Some(scope) =
                view.dataplane(&name).map(|entry| ReachableBackends::resolve(view, entry, Shadow::Excluded))
            else {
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

        let changed = self.destinations.iter().flat_map(|key| [before, &*view].map(|view| view.destinations.get(key)));
        let changed = changed.flatten().map(|destination| destination.kri.clone()).collect();
        let calling = [before, &*view].map(|view| view.groups_calling(&changed));
        calling.into_iter().flatten().for_each(|id| view.scopes.invalidate(id));
        super::instances::update(&self.affected(&[], &[], view), before, view, touched);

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
                let kinds = [MESH_TLS, MESH_TRAFFIC_PERMISSION];
                let deciding = policies.iter().filter(|policy| kinds.contains(&policy.resource.key.kind));
                let awaiting = deciding.flat_map(|policy| table.awaiting(policy));
                let destinations = awaiting.chain(&self.destinations).chain(&self.relisted).cloned().collect();
                (table, self.affected(policies, &kinds, view), destinations)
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
    let mut scopes = view.list_kind(MESH_SCOPE).filter_map(|scope| scope.spec::<MeshScope>());
    scopes.any(|scope| scope.default.mode == Some(ScopeMode::Permitted))
}

/// Updates the groups that gain or lose a port of one of these destinations.
fn follow_access(destinations: &BTreeSet<Key>, before: &MeshView, view: &mut MeshView, touched: &mut Touched) {
    let mut changed = BTreeSet::new();
    let services = destinations.iter().filter_map(|key| view.destinations.get(key));
    for service in services.filter(|service| !service.vips.is_empty()) {
        let tables = before.access.iter().chain(&view.access);
        let prefixes: BTreeSet<_> = tables.flat_map(|table| table.prefixes(&service.key)).collect();
        for id in prefixes.into_iter().flat_map(|prefix| before.scopes.with_prefix(prefix)) {
            let Some(group) = before.scopes.groups.get(id).filter(|_| !changed.contains(id)) else { continue };
            let ids = &group.scope.spiffe_ids;
            let [old, new] = [&before.access, &view.access]
                .map(|access| access.iter().flat_map(|table| table.permitted_ports(service, ids)));
            if old.ne(new) {
                group.touch(touched);
                changed.insert(*id);
            }
        }
    }
    for id in changed {
        view.scopes.invalidate(id);
        view.vips = Arc::default();
    }
}
