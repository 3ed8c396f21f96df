//! The policies of a mesh and their rules.

mod caller_settings;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use model::{Key, Kind, Labels, Resource, registry};
use policy::backend::list_in_policy;
use policy::label_index::SelectorIndex;
use policy::target_ref::includes;
use policy::{MeshRules, Policy, PolicySet, PolicyTargets};

use self::caller_settings::TextsByService;

/// Changed policies of one kind; `None` for a deleted one.
pub(super) type PolicyChanges = BTreeMap<Key, Option<Arc<Resource>>>;

/// A route or a MeshExternalAuthorization, with the labels of each of its backends.
type Route = (Arc<Policy>, Arc<[Labels]>);

/// All policies of a mesh and everything that they can refer to. It is immutable: while two views share
/// it, unchanged dataplanes have the same rules in both.
#[derive(Clone, Debug, Default)]
pub struct Policies {
    sets: OrdMap<Kind, Arc<PolicySet>>,
    destinations: Arc<PolicyTargets>,
    /// Made when first asked for; shared by views in which neither a kind's policies nor what they
    /// refer to differ.
    rules_by_kind: BTreeMap<Kind, Arc<OnceLock<MeshRules>>>,
    routes: OrdMap<Key, Route>,
    /// Routes, by the labels of their backends.
    by_backend: SelectorIndex<Key>,
    /// See [`Self::checked_paths`]. It is made when first asked for.
    checked_paths: Arc<OnceLock<TextsByService>>,
    /// The same for [`Self::route_hosts`].
    route_hosts: Arc<OnceLock<TextsByService>>,
}

impl Policies {
    /// The same policies with other destinations. `changed` has the old and the new versions of those that differ.
    pub(super) fn with_destinations(&self, destinations: PolicyTargets, changed: &[PolicyTargets]) -> Self {
        let mut next = Self { destinations: Arc::new(destinations), ..self.clone() };
        (next.checked_paths, next.route_hosts) = Default::default();
        for (kind, set) in &self.sets {
            if changed.iter().any(|targets| set.refers_to(targets)) {
                next.rules_by_kind.insert(*kind, Arc::default());
            }
        }
        next
    }

    /// The same policies, whose rules are built again.
    pub(super) fn without_rules(&self) -> Self {
        Self { rules_by_kind: self.sets.keys().map(|kind| (*kind, Arc::default())).collect(), ..self.clone() }
    }

    /// The policies after changes of some of one kind, and these policies as they were and are.
    pub(super) fn with(&self, kind: Kind, changes: &PolicyChanges) -> (Self, Vec<Arc<Policy>>) {
        let changed = |set: &PolicySet| -> Vec<_> {
            set.policies().iter().filter(|policy| changes.contains_key(&policy.resource.key)).cloned().collect()
        };
        let (set, before) = match self.sets.get(&kind) {
            Some(set) => (set.with(changes), changed(set)),
            None => (PolicySet::new(kind, changes.values().flatten()), Vec::new()),
        };
        let after = changed(&set);
        let mut next = self.clone();
        if [registry::MESH_HEALTH_CHECK, registry::MESH_HTTP_ROUTE].contains(&kind) {
            (next.checked_paths, next.route_hosts) = Default::default();
        }
        for (route, backends) in changes.keys().filter_map(|key| next.routes.remove(key)) {
            backends.iter().for_each(|labels| next.by_backend.remove(&route.resource.key, labels));
        }
        for route in
            after.iter().filter(|_| registry::ROUTES.contains(&kind) || kind == registry::MESH_EXTERNAL_AUTHORIZATION)
        {
            let backends = backends_of(route);
            backends.iter().for_each(|labels| next.by_backend.insert(&route.resource.key, labels));
            next.routes.insert(route.resource.key.clone(), (Arc::clone(route), backends));
        }
        if set.policies().is_empty() && set.invalid().is_empty() {
            next.sets.remove(&kind);
            next.rules_by_kind.remove(&kind);
        } else {
            next.sets.insert(kind, Arc::new(set));
            next.rules_by_kind.insert(kind, Arc::default());
        }
        (next, [before, after].concat())
    }

    /// See [`MeshRules::should_evict`].
    pub(super) fn should_evict(&self) -> bool {
        self.rules_by_kind.values().filter_map(|kind_rules| kind_rules.get()).any(MeshRules::should_evict)
    }

    /// Whether both share the same destinations.
    pub(crate) fn has_same_destinations(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.destinations, &other.destinations)
    }

    /// For each kind, a pointer that stays the same while unchanged dataplanes have the same rules of that kind.
    pub(crate) fn rule_versions(&self) -> &BTreeMap<Kind, Arc<OnceLock<MeshRules>>> {
        &self.rules_by_kind
    }

    /// The policies of a kind; `None` when there are none.
    pub fn for_kind(&self, kind: Kind) -> Option<&Arc<PolicySet>> {
        self.sets.get(&kind)
    }

    /// Policies that cannot be read, and so have no effect on anyone.
    pub fn invalid(&self) -> impl Iterator<Item = &policy::InvalidPolicy> {
        self.sets.values().flat_map(|set| set.invalid())
    }

    /// The kinds that have policies.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.sets.keys().copied()
    }

    /// The rules of a kind, for all dataplanes; `None` when there are no policies of that kind.
    pub fn rules_for(&self, kind: Kind) -> Option<&MeshRules> {
        let kind_rules = self.rules_by_kind.get(&kind)?;
        let set = self.sets.get(&kind)?;
        Some(kind_rules.get_or_init(|| MeshRules::new(Arc::clone(set), Arc::clone(&self.destinations))))
    }

    /// The destinations that policies and backends can refer to.
    pub fn destinations(&self) -> &Arc<PolicyTargets> {
        &self.destinations
    }

    pub fn get(&self, key: &Key) -> Option<&Arc<Policy>> {
        self.sets.get(&key.kind)?.policies().iter().find(|policy| policy.resource.key == *key)
    }

    /// The paths that health checks request.
    pub(crate) fn checked_paths(&self) -> &TextsByService {
        let policies = self.list_kind(registry::MESH_HEALTH_CHECK);
        self.checked_paths.get_or_init(|| TextsByService::collect_checked_paths(policies, &self.destinations))
    }

    /// The values of `Host` that routes set for external services.
    pub(crate) fn route_hosts(&self) -> &TextsByService {
        let policies = self.list_kind(registry::MESH_HTTP_ROUTE);
        self.route_hosts.get_or_init(|| TextsByService::collect_route_hosts(policies, &self.destinations))
    }

    /// All policies of a kind.
    pub fn list_kind(&self, kind: Kind) -> &[Arc<Policy>] {
        self.sets.get(&kind).map_or(&[], |set| set.policies())
    }

    /// Routes that may send traffic to a destination with these labels.
    pub(super) fn routes_to<'a>(&'a self, labels: &'a Labels) -> impl Iterator<Item = &'a Arc<Policy>> {
        let candidates = self.by_backend.candidates(labels).filter_map(|key| self.routes.get(key));
        candidates
            .filter(|(_, backends)| backends.iter().any(|wanted| includes(labels, wanted)))
            .map(|(route, _)| route)
    }
}

/// The labels of all backends of a route.
fn backends_of(route: &Policy) -> Arc<[Labels]> {
    list_in_policy(route).map(|backend| backend.target.labels.unwrap_or_default()).collect()
}
