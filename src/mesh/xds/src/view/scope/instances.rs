//! The instances that a proxy can call by their addresses: all, or those of the services in its scope.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use model::Timestamp;
use model::kinds::dataplane::RedirectState;
use model::kinds::mesh_identity::{accepted_id, selects};

use super::groups::Group;
use crate::policies::instance_addresses::table::{MeshedInstance, MeshedPorts, SHARDS, collect_ids, shard_of};
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::identities::has_provider;
use crate::view::{DataplaneEntry, Destination, Details, MeshView, Port, Touched};

/// All instances that accept mTLS.
#[derive(Clone, Debug, Default)]
pub(in crate::view) struct MeshedInstances {
    pub(in crate::view) by_dataplane: OrdMap<Arc<str>, InstanceEntry>,
    /// The same entries, so that a change leaves the other shards of the table alone.
    by_shard: Arc<[ShardEntries; SHARDS]>,
    /// Computed on first use.
    table: Arc<OnceLock<Arc<AddressTable>>>,
}

#[derive(Clone, Debug, Default)]
struct ShardEntries {
    /// The key is the address and the name of the Dataplane.
    by_address: OrdMap<(IpAddr, Arc<str>), InstanceEntry>,
    /// Computed on first use.
    shard: OnceLock<Shard>,
}

/// Instances, ordered by their addresses, and a hash of them.
type Shard = (Arc<[Arc<MeshedInstance>]>, InputsHash);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::view) struct InstanceEntry {
    instance: Arc<MeshedInstance>,
    hash: InputsHash,
    shard: usize,
    creation_time: Timestamp,
}

/// The instances of one scope.
#[derive(Debug)]
pub(crate) struct AddressTable {
    pub(crate) shards: [Shard; SHARDS],
    /// A hash of all shards.
    pub(crate) hash: InputsHash,
}

impl AddressTable {
    fn new(shards: [Shard; SHARDS]) -> Arc<Self> {
        Arc::new(Self { hash: digest(shards.each_ref().map(|(_, hash)| *hash)), shards })
    }
}

/// Of two Pods with one address, the older one has released it. The proxies of a machine share theirs.
fn build_shard<'a>(entries: impl IntoIterator<Item = &'a InstanceEntry>) -> Shard {
    let mut owners = BTreeMap::new();
    for entry in entries {
        let name = match &entry.instance.ports {
            MeshedPorts::Pod { .. } => None,
            MeshedPorts::Machine { name, .. } => Some(name),
        };
        let owner = owners.entry((entry.instance.address, name)).or_insert(entry);
        if entry.creation_time > owner.creation_time {
            *owner = entry;
        }
    }
    let (instances, hashes): (Vec<_>, Vec<_>) = owners.values().map(|it| (Arc::clone(&it.instance), it.hash)).unzip();
    (instances.into(), digest(hashes))
}

impl MeshedInstances {
    fn replace(&mut self, dataplane: &Arc<str>, entry: Option<InstanceEntry>) {
        let shards = Arc::make_mut(&mut self.by_shard);
        if let Some(old) = self.by_dataplane.remove(dataplane) {
            shards[old.shard].shard.take();
            shards[old.shard].by_address.remove(&(old.instance.address, Arc::clone(dataplane)));
        }
        if let Some(new) = entry {
            shards[new.shard].shard.take();
            shards[new.shard].by_address.insert((new.instance.address, Arc::clone(dataplane)), new.clone());
            self.by_dataplane.insert(Arc::clone(dataplane), new);
        }
        self.table = Arc::default();
    }
}

impl MeshView {
    /// The SPIFFE IDs that the table of a caller has for an address; `None` if it lacks the instance, or the port bypasses its
    /// sidecar.
    pub fn find_ids_at(&self, caller: &DataplaneEntry, address: IpAddr, port: u16) -> Option<BTreeSet<String>> {
        let has_table = self.is_pod(caller) || caller.secures_instance_addresses();
        let table = has_table.then(|| self.reachable_instances(caller, policy::Shadow::Excluded))?;
        let mut groups = table.shards[shard_of(address)].0.chunk_by(|a, b| a.address == b.address);
        collect_ids(groups.find(|group| group[0].address == address)?, port)
    }

    /// The port of the service whose instance has a ready inbound with mTLS at this address. Of several services, it is the one with
    /// the name of the workload.
    pub fn find_ready_service(&self, address: SocketAddr) -> Option<(&Destination, &Port)> {
        let shard = &self.instances.by_shard[shard_of(address.ip())];
        let from_address = shard.by_address.range((address.ip(), Arc::<str>::default())..);
        let mut owners = Vec::from_iter(from_address.take_while(|((ip, _), _)| *ip == address.ip()));
        // Of two Pods with one address, the older one has released it.
        owners.sort_by_key(|(_, entry)| Reverse(entry.creation_time));
        owners.into_iter().find_map(|((_, name), _)| {
            let entry = self.dataplane(name)?;
            let workload = entry.labels.get(model::labels::WORKLOAD).map(String::as_str);
            let inbound =
                entry.spec.inbounds().iter().find(|it| it.port == u32::from(address.port()) && it.is_ready())?;
            let served = self.list_served_ports(entry).into_iter().filter(|(.., port)| *port == inbound.port);
            let (service, port, _) = served.min_by_key(|(service, ..)| workload != Some(&*service.kri.name))?;
            Some((service, port))
        })
    }

    pub(super) fn table_of_all_instances(&self) -> Arc<AddressTable> {
        let shard = |it: &ShardEntries| it.shard.get_or_init(|| build_shard(it.by_address.values())).clone();
        Arc::clone(
            self.instances.table.get_or_init(|| AddressTable::new(self.instances.by_shard.each_ref().map(shard))),
        )
    }

    /// The instances that these destinations select, ready or not.
    pub(super) fn table_of_services<'a>(&self, services: impl Iterator<Item = &'a Destination>) -> Arc<AddressTable> {
        let local = services.filter(|service| service.is_local && !service.vips.is_empty());
        let selected = local.flat_map(|service| match &service.details {
            Details::Service { selector, .. } => self.selected_dataplanes(selector),
            Details::External(_) | Details::MultiZone(_) => Vec::new(),
        });
        let mut shards: [Vec<_>; SHARDS] = Default::default();
        for entry in selected.filter_map(|entry| self.instances.by_dataplane.get(entry.name())) {
            shards[entry.shard].push(entry);
        }
        AddressTable::new(shards.map(build_shard))
    }

    fn read_instance(&self, entry: &DataplaneEntry) -> Option<InstanceEntry> {
        // A proxy keeps its certificate while a better match is not ready.
        let identities = || self.identities().filter(|identity| selects(identity, &entry.labels));
        let former = || self.transition.former_identities.iter().filter(|identity| selects(identity, &entry.labels));
        let has_identity = identities().any(has_provider) || former().next().is_some();
        if entry.spec.is_zone_proxy()
            || !has_identity
            || self.transition.is_called_with_mtls(&entry.labels) == Some(false)
        {
            return None;
        }
        let address = entry.spec.address().parse().ok()?;
        let ports = self.find_meshed_ports(entry, address)?;
        let ids = identities()
            .chain(former())
            .filter_map(|it| accepted_id(it, &entry.resource, &entry.labels, &self.settings.zone));
        let instance = Arc::new(MeshedInstance { address, spiffe_ids: ids.collect(), ports });
        let creation_time = entry.resource.meta.creation_time;
        Some(InstanceEntry { hash: digest(&instance), shard: shard_of(address), creation_time, instance })
    }

    /// `None` if no port accepts mTLS. A machine chooses its own address, which must not take over local or virtual ones.
    fn find_meshed_ports(&self, entry: &DataplaneEntry, address: IpAddr) -> Option<MeshedPorts> {
        if self.is_pod(entry) {
            let excluded = entry.spec.redirection().map(|it| it.excluded_inbound_ports.clone()).unwrap_or_default();
            return (!excluded.contains(&0)).then_some(MeshedPorts::Pod { excluded });
        }
        if entry.spec.redirection().is_some_and(|it| it.state == Some(RedirectState::Pending)) {
            return None;
        }
        let inbounds =
            entry.spec.inbounds().iter().filter(|it| it.address.is_empty() || it.address == entry.spec.address());
        let declared: Vec<_> = inbounds.filter_map(|inbound| inbound.port.try_into().ok()).collect();
        (!declared.is_empty() && self.settings.is_remote(address))
            .then(|| MeshedPorts::Machine { name: Arc::clone(entry.name()), declared })
    }
}

/// Reads these dataplanes again, and marks the proxies whose table changes. Readiness changes no table.
pub(super) fn update(dataplanes: &BTreeSet<Arc<str>>, before: &MeshView, view: &mut MeshView, touched: &mut Touched) {
    let mut services = BTreeSet::new();
    let mut has_changed = false;
    for name in dataplanes {
        let instance = view.dataplane(name).and_then(|entry| view.read_instance(entry));
        let is_same = instance.as_ref() == before.instances.by_dataplane.get(name);
        let labels = [before, &*view].map(|view| view.dataplane(name).map(|entry| &entry.labels));
        if is_same && (instance.is_none() || labels[0] == labels[1]) {
            continue;
        }
        let selecting = labels.into_iter().flatten().flat_map(|labels| view.destinations.candidates(name, labels));
        services.extend(selecting.filter_map(|key| view.destinations.get(key)).map(|service| service.kri.clone()));
        if !is_same {
            has_changed = true;
            view.instances.replace(name, instance);
        }
    }
    // In a cluster, every sidecar has a table.
    let callers = (!view.settings.kubernetes).then(|| view.dataplanes.address_callers.clone());
    let touch = |group: &Group, touched: &mut Touched| match &callers {
        Some(callers) => group.touch_among(callers, touched),
        None => group.touch(touched),
    };
    for id in view.groups_calling(&services) {
        if let Some(group) = view.scopes.groups.get_mut(&id).filter(|group| !group.scope.all) {
            group.instances = Arc::default();
            touch(group, touched);
        }
    }
    if has_changed {
        let groups = &view.scopes.groups;
        if callers.is_none() && groups.values().all(|group| group.scope.all) {
            *touched = Touched::All;
        } else {
            groups.values().filter(|group| group.scope.all).for_each(|group| touch(group, touched));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_mesh::{World, dataplane, identity, service, trust};
    use crate::view::ViewSettings;

    #[test]
    fn an_address_belongs_to_the_service_with_the_name_of_its_workload() {
        let services = [service("all", "db", "241.0.0.1"), service("db", "db", "241.0.0.2")];
        let mut starting = dataplane("db-2", "10.0.0.2");
        starting["labels"]["app"] = "db".into();
        starting["spec"]["networking"]["inbound"][0]["state"] = "NotReady".into();
        let all = [&services[..], &[dataplane("db", "10.0.0.1"), starting, identity(), trust("ca")]].concat();
        let world = World::with_settings(&all, ViewSettings::default());
        for (address, expected) in [("10.0.0.1:8080", Some(("db", 80))), ("10.0.0.1:80", None), ("10.0.0.2:8080", None)]
        {
            let found = world.view.find_ready_service(address.parse().unwrap());
            assert_eq!(found.map(|(service, port)| (&*service.kri.name, port.number)), expected, "{address}");
        }
    }

    #[test]
    fn a_pod_that_moves_rebuilds_two_shards() {
        let pods = (0..60).map(|number| dataplane(&format!("pod-{number}"), &format!("10.0.0.{number}")));
        let all: Vec<_> = pods.chain([identity(), trust("ca")]).collect();
        let mut world = World::with_settings(&all, ViewSettings { kubernetes: true, ..Default::default() });
        let before = world.view.table_of_all_instances();
        world.put(&dataplane("pod-1", "10.0.1.2"));
        let after = world.view.table_of_all_instances();
        let rebuilt = (0..SHARDS).filter(|index| !Arc::ptr_eq(&before.shards[*index].0, &after.shards[*index].0));
        assert_eq!(Vec::from_iter(rebuilt.map(|index| (index, after.shards[index].0.len()))), [(1, 1), (2, 3)]);
    }
}
