//! Indexes for the controllers. They also tell which resources a change can affect.

pub(crate) mod hostname_claims;
pub(crate) mod work_set;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::{MeshService, ProtocolChange, ServiceEndpoints};
use model::kinds::references::is_reserved_for_tokens;
use model::kri::display_name;
use model::labels::{DELETION_GRACE_PERIOD_STARTED_AT, LISTENER_ZONE_INGRESS, WORKLOAD as WORKLOAD_LABEL};
use model::registry::{
    DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH, MESH_IDENTITY, MESH_MULTI_ZONE_SERVICE,
    MESH_OPEN_TELEMETRY_BACKEND, MESH_ROLLOUT, MESH_SERVICE, MESH_SUSPENSION, MESH_TLS, MESH_TRUST, MESH_ZONE_ADDRESS,
    SECRET, WORKLOAD, ZONE,
};
use model::transition::Transition;
use model::{Change, Key, Labels, Resource};
use policy::label_index::{LabelIndex, SelectorIndex, remove_from, replace_names};
use store::State;

use self::hostname_claims::{Generators, HostnameClaims};
use self::work_set::WorkSet;
use super::backend_refs::REFERRING;
use super::selectors::{has_left, workload};
use super::settings::ControllerSettings;
use super::vips::AllocatedVips;

/// Indexes over a state. Clones share the data.
#[derive(Clone, Debug)]
pub struct Index {
    generators: Arc<Generators>,
    meshes: OrdMap<Arc<str>, MeshIndex>,
    allocated: AllocatedVips,
    /// Generated MeshServices without dataplanes.
    retiring: OrdSet<Key>,
}

#[derive(Clone, Debug, Default)]
struct MeshIndex {
    /// How many resources it holds. Without any it is dropped: a zone can name ever new meshes.
    len: usize,
    /// Names of dataplanes by label.
    dataplanes: LabelIndex<Arc<str>>,
    services: LabelIndex<Key>,
    /// Services by their selector.
    selecting: SelectorIndex<Key>,
    /// Services that select one dataplane by name.
    naming: OrdMap<String, OrdSet<Key>>,
    /// Services by the dataplanes that Kubernetes lists for them.
    listing: OrdMap<Arc<str>, OrdSet<Key>>,
    /// MeshMultiZoneServices by their selector.
    multi_zone: SelectorIndex<Key>,
    /// Workloads by display name.
    workloads: OrdMap<String, OrdSet<Key>>,
    claims: HostnameClaims,
}

impl Index {
    /// Indexes a state. Everything in it is added to the work set.
    pub fn from_state(state: &State, settings: &ControllerSettings, work_set: &mut WorkSet) -> Self {
        let generators = Arc::new(Generators::from_state(state, settings));
        let mut index = Self {
            generators,
            meshes: OrdMap::new(),
            allocated: AllocatedVips::new(settings),
            retiring: OrdSet::new(),
        };
        for resource in state.iter() {
            let created = Change { key: resource.key.clone(), before: None, after: Some(Arc::clone(resource)) };
            index.follow(&created, state, work_set);
        }
        index
    }

    /// Applies a change, and adds what it can affect to the work set.
    pub fn follow(&mut self, change: &Change, state: &State, work_set: &mut WorkSet) {
        let key = &change.key;
        let kind = change.key.kind;
        work_set.token_secrets |= (kind == SECRET || kind == GLOBAL_SECRET) && is_reserved_for_tokens(&key.name);
        if kind == DATAPLANE {
            work_set.presences.insert(key.clone());
            self.dataplane(change, work_set);
        } else if kind == DATAPLANE_INSIGHT {
            self.insight(change, state, work_set);
        } else if kind.is_destination {
            self.destination(change, work_set);
        } else if kind == MESH_ZONE_ADDRESS {
            work_set.zone_addresses.insert(Arc::clone(&key.mesh));
        } else if kind == WORKLOAD {
            self.workload(change, work_set);
        } else if kind == MESH_IDENTITY || kind == MESH_TRUST {
            work_set.identities.insert(Arc::clone(&key.mesh));
            work_set.services.extend(self.services(&key.mesh, &Labels::new()));
        } else if let Some(mesh) = Transition::find_any_mesh(key) {
            work_set.identities.insert(mesh.into());
            work_set.services.extend(self.services(mesh, &Labels::new()));
        } else if [MESH_TLS, MESH_SUSPENSION, MESH_ROLLOUT].contains(&kind) {
            work_set.transitions.insert(Arc::clone(&key.mesh));
        } else if kind == MESH {
            work_set.transitions.insert(Arc::clone(&key.name));
        } else if kind == ZONE {
            work_set.identities.extend(state.list_kind(MESH).map(|mesh| Arc::clone(&mesh.key.name)));
        } else if kind == SECRET {
            work_set.identities.insert(Arc::clone(&key.mesh));
        } else if (kind == MESH_OPEN_TELEMETRY_BACKEND || REFERRING.contains(&kind)) && change.alters_content() {
            work_set.backend_refs.insert(Arc::clone(&key.mesh));
        }
        if kind == DATAPLANE || kind.is_destination || kind == WORKLOAD {
            self.count(change);
        }
    }

    fn count(&mut self, change: &Change) {
        let own = self.mesh(&change.key.mesh);
        own.len = (own.len + usize::from(change.after.is_some())).saturating_sub(usize::from(change.before.is_some()));
        if own.len == 0 {
            self.meshes.remove(&change.key.mesh);
        }
    }

    /// Names of the dataplanes with all these labels.
    pub fn dataplanes(&self, mesh: &str, labels: &Labels) -> OrdSet<Arc<str>> {
        self.meshes.get(mesh).map(|own| own.dataplanes.select(labels)).unwrap_or_default()
    }

    pub fn services(&self, mesh: &str, labels: &Labels) -> OrdSet<Key> {
        self.meshes.get(mesh).map(|own| own.services.select(labels)).unwrap_or_default()
    }

    /// Whether a MeshMultiZoneService selects this MeshService.
    pub(crate) fn is_in_multi_zone_service(&self, state: &State, service: &Resource) -> bool {
        let labels = &service.meta.labels;
        let candidates =
            self.meshes.get(&service.key.mesh).into_iter().flat_map(|own| own.multi_zone.candidates(labels));
        let mut specs = candidates.filter_map(|key| state.get(key)?.spec::<MeshMultiZoneService>());
        specs.any(|spec| spec.selector.mesh_service.matches(labels))
    }

    /// The services that can select one of these dataplanes.
    pub(crate) fn services_of(&self, dataplanes: &[Arc<Resource>]) -> BTreeSet<Key> {
        let mut found = WorkSet::default();
        for dataplane in dataplanes {
            if let Some(own) = self.meshes.get(&dataplane.key.mesh) {
                own.selectors_of(dataplane, &mut found);
            }
        }
        found.services
    }

    /// Virtual addresses in use, and destinations that have none.
    pub fn allocated(&self) -> &AllocatedVips {
        &self.allocated
    }

    /// Generated MeshServices without dataplanes.
    pub fn retiring(&self) -> impl Iterator<Item = &Key> {
        self.retiring.iter()
    }

    pub fn generators(&self) -> &Arc<Generators> {
        &self.generators
    }

    pub fn claims(&self, mesh: &str) -> Option<&HostnameClaims> {
        self.meshes.get(mesh).map(|own| &own.claims)
    }

    fn mesh(&mut self, mesh: &Arc<str>) -> &mut MeshIndex {
        self.meshes.entry(Arc::clone(mesh)).or_default()
    }

    fn dataplane(&mut self, change: &Change, work_set: &mut WorkSet) {
        let key = &change.key;
        let own = self.mesh(&key.mesh);
        if !has_same_labels(change) {
            work_set.transitions.insert(Arc::clone(&key.mesh));
            if let Some(before) = &change.before {
                own.dataplanes.remove(&key.name, &before.meta.labels);
            }
            if let Some(after) = &change.after {
                own.dataplanes.insert(&key.name, &after.meta.labels);
            }
        }
        for dataplane in [&change.before, &change.after].into_iter().flatten() {
            own.selectors_of(dataplane, work_set);
            if dataplane.label(LISTENER_ZONE_INGRESS).is_some() {
                work_set.zone_addresses.insert(Arc::clone(&key.mesh));
            }
            if let Some(name) = workload(dataplane) {
                work_set.workloads.insert((Arc::clone(&key.mesh), name.to_owned()));
            }
        }
    }

    /// Only connects and disconnects matter, not other updates of an insight.
    fn insight(&mut self, change: &Change, state: &State, work_set: &mut WorkSet) {
        let online = |resource: &Option<Arc<Resource>>| {
            resource.as_ref().and_then(|r| r.spec::<DataplaneInsight>()).is_some_and(DataplaneInsight::is_online)
        };
        let was = online(&change.before);
        let is = online(&change.after);
        if is && !was {
            work_set.came.insert(change.key.clone());
        } else if change.after.as_deref().is_some_and(has_left) {
            work_set.left = true;
        }
        let key = Key { kind: DATAPLANE, ..change.key.clone() };
        if !is {
            work_set.presences.insert(key.clone());
        }
        if let (true, Some(dataplane)) = (was != is, state.get(&key)) {
            self.mesh(&key.mesh).selectors_of(dataplane, work_set);
        }
    }

    fn destination(&mut self, change: &Change, work_set: &mut WorkSet) {
        let key = &change.key;
        self.allocated.follow(change);
        work_set.addresses |= !self.allocated.without(key.kind).is_empty();
        let generators = Arc::clone(&self.generators);
        self.mesh(&key.mesh).claims.follow(change, &generators, work_set);
        if key.kind == MESH_SERVICE {
            self.service(change, work_set);
        } else if key.kind == MESH_MULTI_ZONE_SERVICE {
            self.multi_zone(change, work_set);
        }
    }

    fn service(&mut self, change: &Change, work_set: &mut WorkSet) {
        let key = &change.key;
        work_set.services.insert(key.clone());
        self.mesh(&key.mesh).relist(change);
        if !change.alters_content() && change.after.as_deref().and_then(ProtocolChange::list).is_none() {
            return;
        }
        work_set.workloads.insert((Arc::clone(&key.mesh), key.name.to_string()));
        let retires = |r: &Arc<Resource>| r.label(DELETION_GRACE_PERIOD_STARTED_AT).is_some();
        if change.after.as_ref().is_some_and(retires) {
            self.retiring.insert(key.clone());
        } else {
            self.retiring.remove(key);
        }
        let own = self.mesh(&key.mesh);
        if let Some(before) = &change.before {
            own.services.remove(key, &before.meta.labels);
            own.unselect(key, before);
        }
        if let Some(after) = &change.after {
            own.services.insert(key, &after.meta.labels);
            own.select(key, after);
        }
        if !has_same_labels(change) {
            for service in [&change.before, &change.after].into_iter().flatten() {
                work_set.multi_zone.extend(own.multi_zone.candidates(&service.meta.labels).cloned());
            }
        }
    }

    fn multi_zone(&mut self, change: &Change, work_set: &mut WorkSet) {
        let key = &change.key;
        let own = self.mesh(&key.mesh);
        let wanted = |r: &Arc<Resource>| {
            let spec = r.spec::<MeshMultiZoneService>();
            spec.and_then(|spec| spec.selector.mesh_service.match_labels.clone()).unwrap_or_default()
        };
        if let Some(before) = &change.before {
            own.multi_zone.remove(key, &wanted(before));
        }
        if let Some(after) = &change.after {
            own.multi_zone.insert(key, &wanted(after));
            work_set.multi_zone.insert(key.clone());
        }
    }

    fn workload(&mut self, change: &Change, work_set: &mut WorkSet) {
        let key = &change.key;
        if change.after.is_some() {
            work_set.counts.insert(key.clone());
        }
        if !change.alters_content() {
            return;
        }
        let own = self.mesh(&key.mesh);
        if let Some(before) = &change.before {
            remove_from(&mut own.workloads, display_name(before), key);
        }
        if let Some(after) = &change.after {
            own.workloads.entry(display_name(after).to_owned()).or_default().insert(key.clone());
        }
        work_set.workloads.insert((Arc::clone(&key.mesh), key.name.to_string()));
    }
}

impl MeshIndex {
    /// Adds the services and Workloads that can select the dataplane.
    fn selectors_of(&self, dataplane: &Resource, work_set: &mut WorkSet) {
        let labels = &dataplane.meta.labels;
        work_set.services.extend(self.selecting.candidates(labels).cloned());
        work_set.services.extend(self.naming.get(&*dataplane.key.name).into_iter().flatten().cloned());
        work_set.services.extend(self.listing.get(&*dataplane.key.name).into_iter().flatten().cloned());
        if let Some(name) = dataplane.label(WORKLOAD_LABEL) {
            work_set.counts.extend(self.workloads.get(name).into_iter().flatten().cloned());
        }
    }

    fn relist(&mut self, Change { key, before, after }: &Change) {
        let [old, new] =
            [before, after].map(|it| it.as_deref().map(ServiceEndpoints::dataplanes_of).unwrap_or_default());
        replace_names(&mut self.listing, key, &old, &new);
    }

    fn select(&mut self, key: &Key, service: &Resource) {
        let Some(spec) = service.spec::<MeshService>() else { return };
        if let Some(reference) = &spec.selector.dataplane_ref {
            self.naming.entry(reference.name.clone()).or_default().insert(key.clone());
        } else if let Some(labels) = &spec.selector.dataplane_labels {
            self.selecting.insert(key, labels.match_labels.as_ref().unwrap_or(&Labels::new()));
        }
    }

    fn unselect(&mut self, key: &Key, service: &Resource) {
        let Some(spec) = service.spec::<MeshService>() else { return };
        if let Some(reference) = &spec.selector.dataplane_ref {
            remove_from(&mut self.naming, &reference.name, key);
        } else if let Some(labels) = &spec.selector.dataplane_labels {
            self.selecting.remove(key, labels.match_labels.as_ref().unwrap_or(&Labels::new()));
        }
    }
}

/// Whether the resource exists before and after the change, with the same labels.
fn has_same_labels(change: &Change) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return false };
    before.meta.labels == after.meta.labels
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use serde_json::json;
    use store::Txn;

    use super::*;

    #[test]
    fn nothing_stays_of_a_mesh_without_resources() {
        let mut state = State::new();
        let mut work_set = WorkSet::default();
        let mut index = Index::from_state(&state, &ControllerSettings::default(), &mut work_set);
        let mut meshes_after = |txn: Txn| {
            let batch = state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            batch.changes.iter().for_each(|change| index.follow(change, &state, &mut work_set));
            index.meshes.len()
        };
        let specs = [
            (DATAPLANE, json!({"networking": {"address": "10.0.0.1"}})),
            (MESH_SERVICE, json!({"ports": [{"port": 80}]})),
            (WORKLOAD, json!({})),
        ];
        for (kind, spec) in &specs {
            let spec = kind.codec.admit(spec.clone()).unwrap();
            assert_eq!(meshes_after(Txn::new().put(Key::new(*kind, "made-up", "a"), Labels::new(), spec)), 1);
        }
        let left = specs.map(|(kind, _)| meshes_after(Txn::new().delete(Key::new(kind, "made-up", "a"))));
        assert_eq!(left, [1, 1, 0]);
    }
}
