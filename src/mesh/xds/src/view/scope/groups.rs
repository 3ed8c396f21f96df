//! Groups of proxies with the same scope. The members of a group share their list of outbounds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use imbl::{OrdMap, OrdSet};
use model::{Fault, FaultReason, Kri, Labels};
use policy::Shadow;
use policy::label_index::SelectorIndex;
use policy::target_ref::includes;

use super::callers::terminated;
use super::instances::AddressTable;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::vips::{is_headless, vip_outbounds};
use crate::view::{
    DESTINATION_KINDS, DataplaneEntry, Destination, MeshView, Outbounds, Port, ReachableBackends, Touched,
};

/// All dataplanes, grouped by the hash of their scope.
#[derive(Clone, Debug, Default)]
pub(in crate::view) struct ScopeGroups {
    by_dataplane: OrdMap<Arc<str>, InputsHash>,
    pub(super) groups: OrdMap<InputsHash, Group>,
    /// Groups by the labels of the destinations that they may call.
    by_labels: SelectorIndex<InputsHash>,
    /// Groups by each of their [`terminated`] SPIFFE IDs.
    by_id: OrdSet<(Arc<str>, InputsHash)>,
}

#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) scope: Arc<ReachableBackends>,
    members: OrdSet<Arc<str>>,
    /// Computed on first use, and kept until a destination in the scope changes.
    outbounds: Arc<OnceLock<Outbounds>>,
    /// The same, until one of their instances changes too. Unused if the scope has all destinations.
    pub(super) instances: Arc<OnceLock<Arc<AddressTable>>>,
}

impl Group {
    pub(super) fn touch(&self, touched: &mut Touched) {
        self.members.iter().for_each(|name| touched.add(name));
    }

    /// Marks the members that are among `names`.
    pub(super) fn touch_among(&self, names: &OrdSet<Arc<str>>, touched: &mut Touched) {
        let mut sets = [&self.members, names];
        sets.sort_by_key(|set| set.len());
        sets[0].iter().filter(|name| sets[1].contains(*name)).for_each(|name| touched.add(name));
    }
}

/// The label selectors under which a scope is indexed.
fn selectors(scope: &ReachableBackends) -> impl Iterator<Item = &Labels> {
    static ANY: Labels = Labels::new();
    let any = scope.all.then_some(&ANY);
    scope.refs.iter().map(|reference| &reference.labels).chain(any)
}

fn id_entries(scope: &ReachableBackends, group: InputsHash) -> impl Iterator<Item = (Arc<str>, InputsHash)> {
    scope.spiffe_ids.iter().map(move |id| (terminated(id).into(), group))
}

impl ScopeGroups {
    /// The groups with a [`terminated`] SPIFFE ID that starts with this prefix.
    pub(super) fn with_prefix(&self, prefix: String) -> impl Iterator<Item = &InputsHash> {
        let first: (Arc<str>, InputsHash) = (prefix.as_str().into(), 0);
        self.by_id.range(first..).take_while(move |(id, _)| id.starts_with(&prefix)).map(|(_, group)| group)
    }

    /// Sets the scope of a dataplane. Returns whether it had a different one.
    pub(super) fn put(&mut self, name: &Arc<str>, scope: ReachableBackends) -> bool {
        let id = digest(&scope);
        let old = self.by_dataplane.get(name).copied();
        if old == Some(id) {
            return false;
        }
        self.remove(name);
        let group = self.groups.entry(id).or_insert_with(|| {
            selectors(&scope).for_each(|labels| self.by_labels.insert(&id, labels));
            self.by_id.extend(id_entries(&scope, id));
            Group {
                scope: Arc::new(scope),
                members: OrdSet::new(),
                outbounds: Arc::default(),
                instances: Arc::default(),
            }
        });
        group.members.insert(Arc::clone(name));
        self.by_dataplane.insert(Arc::clone(name), id);
        old.is_some()
    }

    pub(super) fn remove(&mut self, name: &str) {
        let Some(id) = self.by_dataplane.remove(name) else { return };
        let Some(group) = self.groups.get_mut(&id) else { return };
        group.members.remove(name);
        if group.members.is_empty() {
            selectors(&group.scope).for_each(|labels| self.by_labels.remove(&id, labels));
            for entry in id_entries(&group.scope, id) {
                self.by_id.remove(&entry);
            }
            self.groups.remove(&id);
        }
    }

    /// Discards the cached outbounds and instances of a group.
    pub(super) fn invalidate(&mut self, id: InputsHash) {
        if let Some(group) = self.groups.get_mut(&id) {
            (group.outbounds, group.instances) = Default::default();
        }
    }

    /// Whether each dataplane has the same scope in both.
    pub(in crate::view) fn is_same(&self, other: &Self) -> bool {
        self.by_dataplane == other.by_dataplane
    }
}

impl MeshView {
    /// The ports that a dataplane can call, in the order of [`MeshView::destinations`].
    pub fn reachable_ports(&self, entry: &DataplaneEntry) -> Vec<(&Destination, &Port)> {
        self.ports_in(&self.group_of(entry, Shadow::Excluded).scope)
    }

    /// Whether a dataplane can call only some destinations.
    pub(crate) fn is_scoped(&self, entry: &DataplaneEntry, shadow: Shadow) -> bool {
        !self.group_of(entry, shadow).scope.all
    }

    /// The warning for a proxy that needs a scope, if it has none.
    pub(crate) fn missing_scope(&self, entry: &DataplaneEntry, shadow: Shadow) -> Option<Fault> {
        const WHY: &str =
            "it can call no service: select it with a MeshScope (spec.default.mode: All), or set its reachableBackends";
        self.group_of(entry, shadow)
            .scope
            .is_missing
            .then(|| Fault::new(&entry.resource.key, FaultReason::NoMatch, WHY))
    }

    /// Whether a proxy is known to need a scope before it connects. The metadata of other proxies can also ask for one.
    pub(crate) fn is_declared_transparent(&self, entry: &DataplaneEntry) -> bool {
        self.is_pod(entry)
            || entry.spec.networking.as_ref().is_some_and(|networking| networking.transparent_proxying.is_some())
    }

    /// The outbounds at the virtual addresses in the scope of a dataplane.
    pub(crate) fn scoped_outbounds(&self, entry: &DataplaneEntry, shadow: Shadow) -> Outbounds {
        let group = self.group_of(entry, shadow);
        let list = || {
            let ports = self.ports_in(&group.scope).into_iter();
            ports.flat_map(|(destination, port)| vip_outbounds(destination, std::slice::from_ref(port))).collect()
        };
        group.outbounds.get_or_init(|| Outbounds::one_for_each_address(&self.destinations, list())).clone()
    }

    /// The outbounds of a proxy that can call every destination.
    pub(crate) fn all_outbounds(&self) -> Outbounds {
        let list = || self.destinations().flat_map(|service| vip_outbounds(service, &service.ports)).collect();
        self.vips.get_or_init(|| Outbounds::one_for_each_address(&self.destinations, list())).clone()
    }

    /// The known addresses of a proxy's machine. Headless services have them too, also the second one of a dual-stack Pod.
    /// An outbound there would take inbound connections of anonymous clients, and give them the identity of the proxy.
    pub(crate) fn own_addresses<'a>(&'a self, entry: &'a DataplaneEntry) -> BTreeSet<&'a str> {
        let Some(networking) = &entry.spec.networking else { return BTreeSet::new() };
        let of_inbounds = networking.inbound.iter().map(|inbound| networking.inbound_address(inbound));
        let headless = self.destinations.list_for_dataplane(entry.name()).filter(|service| is_headless(service));
        let of_services = headless.flat_map(|service| &service.vips).map(String::as_str);
        of_inbounds.chain([entry.spec.address()]).chain(of_services).collect()
    }

    /// The instances whose addresses a dataplane calls with mTLS.
    pub(crate) fn reachable_instances(&self, entry: &DataplaneEntry, shadow: Shadow) -> Arc<AddressTable> {
        let group = self.group_of(entry, shadow);
        if group.scope.all {
            return self.table_of_all_instances();
        }
        let table = || self.table_of_services(self.ports_in(&group.scope).into_iter().map(|(service, _)| service));
        Arc::clone(group.instances.get_or_init(table))
    }

    /// With shadow policies, a dataplane gets a temporary group.
    fn group_of(&self, entry: &DataplaneEntry, shadow: Shadow) -> Group {
        let id = self.scopes.by_dataplane.get(entry.name()).filter(|_| shadow == Shadow::Excluded);
        id.and_then(|id| self.scopes.groups.get(id)).cloned().unwrap_or_else(|| Group {
            scope: Arc::new(ReachableBackends::resolve(self, entry, shadow)),
            members: OrdSet::new(),
            outbounds: Arc::default(),
            instances: Arc::default(),
        })
    }

    fn ports_in<'a>(&'a self, scope: &ReachableBackends) -> Vec<(&'a Destination, &'a Port)> {
        let mut found = BTreeMap::new();
        let mut add = |destination: &'a Destination, port: &'a Port| {
            let kind = DESTINATION_KINDS.iter().position(|kind| *kind == destination.key.kind);
            found.insert((kind, &destination.key.name, port.number), (destination, port));
        };
        if scope.all {
            self.destinations().for_each(|service| service.ports.iter().for_each(|port| add(service, port)));
        } else if let Some(table) = &self.access {
            for service in table.candidates(&scope.spiffe_ids).iter().filter_map(|key| self.destinations.get(key)) {
                table.permitted_ports(service, &scope.spiffe_ids).for_each(|port| add(service, port));
            }
        }
        for reference in &scope.refs {
            let selected = self.policies.destinations().select(reference.kind, &reference.labels);
            for service in selected.iter().filter_map(|target| self.destinations.get(&target.resource.key)) {
                reference.ports(service).iter().for_each(|port| add(service, port));
            }
        }
        found.into_values().collect()
    }

    /// The groups that can call one of these destinations. Without a virtual address, it must be named in an outbound.
    pub(super) fn groups_calling(&self, destinations: &BTreeSet<Kri>) -> BTreeSet<InputsHash> {
        let mut found = BTreeSet::new();
        for destination in destinations.iter().flat_map(|kri| self.destinations.all_by_kri(kri)) {
            let has_address = !destination.vips.is_empty();
            let calls = |Group { scope, .. }: &Group| {
                has_address && scope.all
                    || scope
                        .refs
                        .iter()
                        .any(|r| r.kind == destination.key.kind && includes(&destination.labels, &r.labels))
                    || has_address
                        && !scope.spiffe_ids.is_empty()
                        && self
                            .access
                            .as_ref()
                            .is_some_and(|table| table.permitted_ports(destination, &scope.spiffe_ids).next().is_some())
            };
            let prefixes =
                self.access.iter().filter(|_| has_address).flat_map(|table| table.prefixes(&destination.key));
            let permitted = prefixes.flat_map(|prefix| self.scopes.with_prefix(prefix));
            for id in self.scopes.by_labels.candidates(&destination.labels).chain(permitted) {
                if !found.contains(id) && self.scopes.groups.get(id).is_some_and(calls) {
                    found.insert(*id);
                }
            }
        }
        found
    }

    /// Marks all dataplanes that can call one of these destinations.
    pub(in crate::view) fn touch_callers(&self, destinations: &BTreeSet<Kri>, touched: &mut Touched) {
        if *touched == Touched::All {
            return;
        }
        for group in self.groups_calling(destinations).iter().filter_map(|id| self.scopes.groups.get(id)) {
            if group.scope.all && self.scopes.groups.len() == 1 {
                *touched = Touched::All;
            } else {
                group.touch(touched);
            }
        }
    }
}
