//! The Pods that a proxy can call by their addresses: all, or those of the services in its scope.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use model::Timestamp;
use model::kinds::mesh_identity::{accepted_id, selects};

use crate::policies::pod_addresses::table::{MeshedPod, SHARDS, shard_of};
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::identities::has_provider;
use crate::view::{DataplaneEntry, Destination, Details, MeshView, Touched};

/// All Pods that accept mTLS. It is empty outside Kubernetes, where proxies choose their own addresses and may share one.
#[derive(Clone, Debug, Default)]
pub(in crate::view) struct MeshedPods {
    pub(in crate::view) by_dataplane: OrdMap<Arc<str>, PodEntry>,
    /// The same entries, so that a change leaves the other shards of the table alone.
    by_shard: Arc<[ShardEntries; SHARDS]>,
    /// Computed on first use.
    table: Arc<OnceLock<Arc<PodTable>>>,
}

#[derive(Clone, Debug, Default)]
struct ShardEntries {
    by_dataplane: OrdMap<Arc<str>, PodEntry>,
    /// Computed on first use.
    shard: OnceLock<Shard>,
}

/// Pods, ordered by their unique addresses, and a hash of them.
type Shard = (Arc<[Arc<MeshedPod>]>, InputsHash);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::view) struct PodEntry {
    pod: Arc<MeshedPod>,
    hash: InputsHash,
    shard: usize,
    creation_time: Timestamp,
}

/// The Pods of one scope.
#[derive(Debug)]
pub(crate) struct PodTable {
    pub(crate) shards: [Shard; SHARDS],
    /// A hash of all shards.
    pub(crate) hash: InputsHash,
}

impl PodTable {
    fn new(shards: [Shard; SHARDS]) -> Arc<Self> {
        Arc::new(Self { hash: digest(shards.each_ref().map(|(_, hash)| *hash)), shards })
    }
}

/// Of two Pods with one address, the older one has released it.
fn build_shard<'a>(entries: impl IntoIterator<Item = &'a PodEntry>) -> Shard {
    let mut owners = BTreeMap::new();
    for entry in entries {
        let owner = owners.entry(entry.pod.address).or_insert(entry);
        if entry.creation_time > owner.creation_time {
            *owner = entry;
        }
    }
    let (pods, hashes): (Vec<_>, Vec<_>) = owners.values().map(|it| (Arc::clone(&it.pod), it.hash)).unzip();
    (pods.into(), digest(hashes))
}

impl MeshedPods {
    fn replace(&mut self, dataplane: &Arc<str>, pod: Option<PodEntry>) {
        let shards = Arc::make_mut(&mut self.by_shard);
        if let Some(old) = self.by_dataplane.remove(dataplane) {
            shards[old.shard].shard.take();
            shards[old.shard].by_dataplane.remove(dataplane);
        }
        if let Some(new) = pod {
            shards[new.shard].shard.take();
            shards[new.shard].by_dataplane.insert(Arc::clone(dataplane), new.clone());
            self.by_dataplane.insert(Arc::clone(dataplane), new);
        }
        self.table = Arc::default();
    }
}

impl MeshView {
    /// The SPIFFE IDs that the table of a caller has for an address; `None` if it lacks the Pod, or the port bypasses its sidecar.
    pub fn ids_of_pod(&self, caller: &DataplaneEntry, address: IpAddr, port: u16) -> Option<BTreeSet<String>> {
        let table = self.reachable_pods(caller, policy::Shadow::Excluded);
        let pod = table.shards[shard_of(address)].0.iter().find(|pod| pod.address == address)?;
        (!pod.excluded_ports.contains(&port)).then(|| pod.spiffe_ids.clone())
    }

    pub(super) fn table_of_all_pods(&self) -> Arc<PodTable> {
        let shard = |it: &ShardEntries| it.shard.get_or_init(|| build_shard(it.by_dataplane.values())).clone();
        Arc::clone(self.pods.table.get_or_init(|| PodTable::new(self.pods.by_shard.each_ref().map(shard))))
    }

    /// The Pods that these destinations select, ready or not.
    pub(super) fn table_of_services<'a>(&self, services: impl Iterator<Item = &'a Destination>) -> Arc<PodTable> {
        let local = services.filter(|service| service.is_local && !service.vips.is_empty());
        let selected = local.flat_map(|service| match &service.details {
            Details::Service { selector, .. } => self.selected_dataplanes(selector),
            Details::External(_) | Details::MultiZone(_) => Vec::new(),
        });
        let mut shards: [Vec<_>; SHARDS] = Default::default();
        for entry in selected.filter_map(|entry| self.pods.by_dataplane.get(entry.name())) {
            shards[entry.shard].push(entry);
        }
        PodTable::new(shards.map(build_shard))
    }

    fn pod_entry(&self, entry: &DataplaneEntry) -> Option<PodEntry> {
        let redirection = entry.spec.networking.as_ref()?.transparent_proxying.as_ref();
        let excluded_ports = redirection.map(|it| it.excluded_inbound_ports.clone()).unwrap_or_default();
        // A proxy keeps its certificate while a better match is not ready.
        let identities = || self.identities().filter(|identity| selects(identity, &entry.labels));
        if entry.spec.is_zone_proxy() || excluded_ports.contains(&0) || !identities().any(has_provider) {
            return None;
        }
        let ids = identities().filter_map(|it| accepted_id(it, &entry.resource, &entry.labels, &self.settings.zone));
        let pod = MeshedPod { address: entry.spec.address().parse().ok()?, spiffe_ids: ids.collect(), excluded_ports };
        let creation_time = entry.resource.meta.creation_time;
        Some(PodEntry { hash: digest(&pod), shard: shard_of(pod.address), creation_time, pod: Arc::new(pod) })
    }
}

/// Reads these dataplanes again, and marks the proxies whose table changes. Readiness changes no table.
pub(super) fn update(dataplanes: &BTreeSet<Arc<str>>, before: &MeshView, view: &mut MeshView, touched: &mut Touched) {
    let (mut services, mut has_changed) = (BTreeSet::new(), false);
    for name in dataplanes {
        let pod = view.dataplane(name).and_then(|entry| view.pod_entry(entry));
        let is_same = pod.as_ref() == before.pods.by_dataplane.get(name);
        let labels = [before, &*view].map(|view| view.dataplane(name).map(|entry| &entry.labels));
        if is_same && (pod.is_none() || labels[0] == labels[1]) {
            continue;
        }
        let selecting = labels.into_iter().flatten().flat_map(|labels| view.destinations.candidates(name, labels));
        services.extend(selecting.filter_map(|key| view.destinations.get(key)).map(|service| service.kri.clone()));
        if !is_same {
            has_changed = true;
            view.pods.replace(name, pod);
        }
    }
    for id in view.groups_calling(&services) {
        if let Some(group) = view.scopes.groups.get_mut(&id).filter(|group| !group.scope.all) {
            group.pods = Arc::default();
            group.touch(touched);
        }
    }
    if has_changed {
        let groups = &view.scopes.groups;
        if groups.values().all(|group| group.scope.all) {
            *touched = Touched::All;
        } else {
            groups.values().filter(|group| group.scope.all).for_each(|group| group.touch(touched));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_mesh::{World, dataplane, identity, trust};
    use crate::view::ViewSettings;

    #[test]
    fn a_pod_that_moves_rebuilds_two_shards() {
        let pods = (0..60).map(|number| dataplane(&format!("pod-{number}"), &format!("10.0.0.{number}")));
        let all: Vec<_> = pods.chain([identity(), trust("ca")]).collect();
        let mut world = World::with_settings(&all, ViewSettings { kubernetes: true, ..Default::default() });
        let before = world.view.table_of_all_pods();
        world.put(&dataplane("pod-1", "10.0.1.2"));
        let after = world.view.table_of_all_pods();
        let rebuilt = (0..SHARDS).filter(|index| !Arc::ptr_eq(&before.shards[*index].0, &after.shards[*index].0));
        assert_eq!(Vec::from_iter(rebuilt.map(|index| (index, after.shards[index].0.len()))), [(1, 1), (2, 3)]);
    }
}
