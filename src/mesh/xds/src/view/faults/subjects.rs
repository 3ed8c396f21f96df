//! Selects the Dataplanes, services and policies to check. Resources of other kinds are few, and always checked.
//!
//! A check that starts to read another resource needs a rule here. A test compares the result with that for the whole mesh.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_service::MeshService;
use model::labels::WORKLOAD;
use model::registry::{
    DATAPLANE, MESH_DRAIN, MESH_EXTERNAL_SERVICE, MESH_LOAD_BALANCING_STRATEGY, MESH_REQUEST_AUTHENTICATION, MESH_SCOPE,
};
use model::{Key, Kind, Labels, Resource};
use policy::backend::list_in_policy;
use policy::outbound::targets::targets_of;
use policy::selection::matches_labels;
use policy::selection::protection::is_protecting;
use policy::warnings::depends_on_zones;
use policy::{Policy, PolicyTargets, Shadow};

use super::policies::read_workloads;
use crate::view::reachable_backends::select_for_outbound;
use crate::view::{BackendSelector, DataplaneEntry, Destination, MeshView, Touched};

/// Beyond this number of changes, checking everything is cheaper than searching.
const CHANGES_MAX: usize = 64;

/// What is checked.
pub(super) enum Subjects {
    All,
    Only(BTreeSet<Key>),
}

impl Subjects {
    /// These resources, and the policies that select the Dataplanes among them.
    pub(super) fn for_resources(view: &MeshView, keys: &[Key]) -> Self {
        let entries = keys.iter().filter(|key| key.kind == DATAPLANE).filter_map(|key| view.dataplane(&key.name));
        let policies = entries.flat_map(|entry| list_selecting(view, entry));
        Self::Only(keys.iter().cloned().chain(policies).collect()).complete_zones(view)
    }

    /// The changed resources, and those whose checks may read them.
    pub(super) fn for_changes(views: [&MeshView; 2], changed: &BTreeSet<&Key>) -> Self {
        if changed.len() > CHANGES_MAX || changed.iter().any(|key| affects_all(views, key)) {
            return Self::All;
        }
        let mut keys: BTreeSet<_> = changed.iter().copied().cloned().collect();
        let mut may_change_workloads = false;
        for key in changed {
            let [old, new] = views.map(|view| Some(&view.resource(key)?.spec::<MeshService>()?.identities));
            may_change_workloads |= old != new;
            if key.kind == DATAPLANE {
                add_for_endpoints(views, &key.name, &mut keys);
                if !is_selected_alike(views, &key.name) {
                    add_for_selection(views, &key.name, &mut keys);
                    may_change_workloads = true;
                }
            }
        }
        for [view, other] in [views, [views[1], views[0]]] {
            let targets = changed.iter().filter(|key| PolicyTargets::holds(key.kind)).filter(|key| {
                view.destinations.get(key) != other.destinations.get(key)
                    || view.resource(key).is_some_and(|it| !other.policies.destinations().has_equivalent(it))
            });
            add_referring(view, &Vec::from_iter(targets.filter_map(|key| view.resource(key))), &mut keys);
        }
        // The checks of these policies read the zones of all services, and the other load balancing policies.
        if changed.iter().any(|key| key.kind == MESH_LOAD_BALANCING_STRATEGY || key.kind.is_destination) {
            let policies =
                [MESH_DRAIN, MESH_LOAD_BALANCING_STRATEGY].into_iter().flat_map(|kind| views[1].list_kind(kind));
            keys.extend(policies.filter(|it| depends_on_zones(it)).map(|policy| policy.key.clone()));
        }
        // A new workload can turn any SPIFFE ID into a likely typo.
        if may_change_workloads && read_workloads(views[0]) != read_workloads(views[1]) {
            keys.extend(list_all_policies(views[1]).map(|policy| policy.resource.key.clone()));
        }
        views.into_iter().fold(Self::Only(keys), Self::complete_zones)
    }

    /// A problem of another zone is reported for the first of its services, so these are checked together.
    fn complete_zones(mut self, view: &MeshView) -> Self {
        let zones: BTreeSet<_> =
            self.list_services(view).into_iter().filter(|it| !it.is_local).map(|it| &it.kri.zone).collect();
        if let Self::Only(keys) = &mut self {
            keys.extend(zones.into_iter().flat_map(|zone| view.destinations.list_for_zone(zone)).cloned());
        }
        self
    }

    pub(super) fn unite(self, other: impl FnOnce() -> Self) -> Self {
        let Self::Only(own) = self else { return Self::All };
        let Self::Only(others) = other() else { return Self::All };
        Self::Only(&own | &others)
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        match self {
            Self::All => true,
            Self::Only(keys) => keys.contains(key),
        }
    }

    pub(super) fn contains_kind(&self, kind: Kind) -> bool {
        match self {
            Self::All => true,
            Self::Only(keys) => keys.iter().any(|key| key.kind == kind),
        }
    }

    pub(super) fn list_dataplanes<'a>(&self, view: &'a MeshView) -> Vec<&'a Arc<DataplaneEntry>> {
        let Self::Only(keys) = self else { return view.dataplanes().collect() };
        keys.iter().filter(|key| key.kind == DATAPLANE).filter_map(|key| view.dataplane(&key.name)).collect()
    }

    pub(super) fn list_services<'a>(&self, view: &'a MeshView) -> Vec<&'a Arc<Destination>> {
        let Self::Only(keys) = self else { return view.destinations().collect() };
        keys.iter().filter_map(|key| view.destinations.get(key)).collect()
    }

    pub(super) fn list_policies<'a>(&self, view: &'a MeshView) -> Vec<&'a Arc<Policy>> {
        let Self::Only(keys) = self else { return list_all_policies(view).collect() };
        let kinds: BTreeSet<_> = keys.iter().map(|key| key.kind).collect();
        let sets = kinds.into_iter().filter_map(|kind| view.policies.for_kind(kind));
        sets.flat_map(|set| set.policies()).filter(|policy| keys.contains(&policy.resource.key)).collect()
    }
}

fn affects_all(views: [&MeshView; 2], key: &Key) -> bool {
    if key.kind != DATAPLANE {
        return !key.kind.is_policy && !key.kind.is_destination
            || [MESH_EXTERNAL_SERVICE, MESH_REQUEST_AUTHENTICATION, MESH_SCOPE].contains(&key.kind);
    }
    views
        .iter()
        .any(|view| view.count_dataplanes() == 0 || view.dataplane(&key.name).is_some_and(|it| it.spec.is_zone_proxy()))
}

/// Whether the checks of policies see no difference between the versions of a Dataplane.
fn is_selected_alike(views: [&MeshView; 2], name: &str) -> bool {
    let [old, new] = views
        .map(|view| view.dataplane(name).map(|it| (&it.labels, it.spec.inbounds(), it.spec.redirects_mesh_only())));
    old.is_some() && old == new
}

fn add_for_endpoints(views: [&MeshView; 2], name: &str, keys: &mut BTreeSet<Key>) {
    for view in views {
        let Some(entry) = view.dataplane(name) else { continue };
        keys.extend(view.destinations.candidates(name, &entry.labels).cloned());
        keys.extend(view.destinations.with_plaintext_at(entry.spec.address()).cloned());
    }
}

/// Adds what selects a Dataplane by its labels, or may suggest one of these instead of a typo.
fn add_for_selection([before, after]: [&MeshView; 2], name: &str, keys: &mut BTreeSet<Key>) {
    for [view, other] in [[before, after], [after, before]] {
        let Some(entry) = view.dataplane(name) else { continue };
        keys.extend(list_selecting(view, entry));
        let unique = Vec::from_iter(
            entry.labels.iter().filter(|(key, value)| other.dataplanes.select(&to_selector(key, value)).is_empty()),
        );
        let hinting = list_all_policies(view).filter(|policy| {
            policy
                .spec
                .target_ref
                .labels
                .as_ref()
                .is_some_and(|wanted| unique.iter().any(|(key, _)| wanted.contains_key(*key)))
        });
        keys.extend(hinting.map(|policy| policy.resource.key.clone()));
    }
    let mut direct = Touched::None;
    after.dataplanes.touch_direct_access(&mut direct);
    keys.extend(after.list_touched(&direct).iter().map(|entry| entry.resource.key.clone()));
}

/// Adds the policies and Dataplanes that may refer to these services and routes.
fn add_referring(view: &MeshView, resources: &[&Arc<Resource>], keys: &mut BTreeSet<Key>) {
    if resources.is_empty() {
        return;
    }
    let targets = PolicyTargets::new(resources.iter().copied());
    let selects = |labels: &Labels| resources.iter().any(|it| !targets.select(it.key.kind, labels).is_empty());
    let policies = list_all_policies(view).filter(|policy| {
        let mut called = policy.spec.to.iter().filter_map(|item| targets_of(policy, &item.target_ref, &targets));
        called.any(|found| !found.is_empty())
            || list_in_policy(policy).any(|it| selects(&it.target.labels.unwrap_or_default()))
    });
    keys.extend(policies.map(|policy| &policy.resource).chain(view.list_kind(MESH_SCOPE)).map(|it| it.key.clone()));
    let is_changed = |backend: &BackendSelector| !targets.select(backend.kind, &backend.labels).is_empty();
    let callers = view.dataplanes.with_backends().filter(|entry| {
        let mut outbounds =
            entry.spec.outbounds().iter().filter_map(|it| select_for_outbound(it.backend_ref.as_ref()?, &entry.labels));
        entry.own_backends.iter().flat_map(|own| &own.refs).any(is_changed) || outbounds.any(|it| is_changed(&it))
    });
    keys.extend(callers.map(|entry| entry.resource.key.clone()));
    // A workload expects a MeshService with its name.
    let instances = resources.iter().flat_map(|it| view.dataplanes.select(&to_selector(WORKLOAD, &it.key.name)));
    keys.extend(instances.map(|name| Key::new(DATAPLANE, view.mesh(), &name)));
}

fn to_selector(key: &str, value: &str) -> Labels {
    Labels::from_iter([(key.to_owned(), value.to_owned())])
}

fn list_all_policies(view: &MeshView) -> impl Iterator<Item = &Arc<Policy>> {
    view.policies.kinds().filter_map(|kind| view.policies.for_kind(kind)).flat_map(|set| set.policies())
}

fn list_selecting(view: &MeshView, entry: &DataplaneEntry) -> Vec<Key> {
    let all = view.policies.kinds().filter_map(|kind| view.policies.rules_for(kind));
    let policies = all.flat_map(|rules| rules.rules(&entry.subject, Shadow::Included).policies.to_vec());
    let selecting = policies.map(|policy| policy.resource.key.clone());
    // A policy that names a port also reports the Dataplanes that lack it.
    let naming_port = list_all_policies(view).filter(|policy| policy.spec.target_ref.section().is_some());
    let protecting = naming_port.filter(|policy| matches_labels(policy, &entry.subject) && is_protecting(policy));
    selecting.chain(protecting.map(|policy| policy.resource.key.clone())).collect()
}
