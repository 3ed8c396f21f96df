//! The changes between two configurations that may wait, with their owners and sizes.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Kri, registry};

use super::partial::Postponed;
use super::size;
use crate::encode::listener_address;
use crate::names::{DIRECT_ACCESS, DYNAMIC_CONFIG, PASSTHROUGH_OUTBOUND, ZONE_INGRESS};
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint, Listener};
use crate::proxy_config::{ProxyConfig, VersionedResource};
use crate::view::{Namespace, ViewSettings};

/// A namespace or zone; `None` for listeners that list the services of all, as that of a zone ingress does.
pub(super) type Owner = Option<Namespace>;

/// Either the listener and the cluster with one name, or endpoints that grow.
pub(super) struct Change<'a> {
    pub(super) name: &'a Arc<str>,
    pub(super) types: Vec<ResourceType>,
    /// Without the port.
    pub(super) service: Option<Kri>,
    pub(super) owner: Owner,
    /// What Envoy needs in addition, until the former resources are gone.
    pub(super) bytes: usize,
    /// The size of those former resources.
    pub(super) former_bytes: usize,
    /// Its listener, if that is new or has moved.
    pub(super) at_new_address: Option<&'a VersionedResource>,
    /// Whether the passthrough would take calls to that address.
    pub(super) is_open: bool,
}

impl<'a> Change<'a> {
    fn empty(name: &'a Arc<str>, settings: &ViewSettings) -> Self {
        let service = Kri::parse(name).map(|port| port.with_section(""));
        let owner = service.as_ref().map(|service| settings.owner_of(service));
        Self {
            name,
            types: Vec::new(),
            service,
            owner,
            bytes: 0,
            former_bytes: 0,
            at_new_address: None,
            is_open: false,
        }
    }
}

/// Whether owners of services can change a resource: those of their services, and the listeners that list services. Of the
/// passthrough only its closed addresses wait.
pub(super) fn may_wait(ty: ResourceType, name: &str) -> bool {
    match Kri::short_kind_of(name) {
        Some(kind) => kind == registry::MESH_SERVICE.short || kind == registry::MESH_MULTI_ZONE_SERVICE.short,
        None => {
            let lists = [DYNAMIC_CONFIG, ZONE_INGRESS, DIRECT_ACCESS, PASSTHROUGH_OUTBOUND];
            ty == Listener && lists.iter().any(|prefix| name.starts_with(prefix))
        }
    }
}

/// What `wanted` adds or replaces, except the passthrough.
pub(super) fn between<'a>(former: &ProxyConfig, wanted: &'a ProxyConfig, settings: &ViewSettings) -> Vec<Change<'a>> {
    let mut by_name = BTreeMap::new();
    for ty in [Cluster, Listener] {
        for (old, new) in upserts(ty, former, wanted) {
            let name = &new.resource.name;
            let change = by_name.entry(name).or_insert_with(|| Change::empty(name, settings));
            let endpoints = |config: &ProxyConfig| size(config.get(Endpoint, name).filter(|_| ty == Cluster));
            change.types.push(ty);
            change.bytes += new.resource.envoy_bytes + endpoints(wanted);
            change.former_bytes += size(old) + endpoints(former);
            if ty == Listener && old.is_none_or(|old| address(old) != address(new)) {
                (change.at_new_address, change.is_open) = (Some(new), !former.closed.has_address_of(&new.resource));
            }
        }
    }
    by_name.into_values().chain(of_endpoints(former, wanted, settings)).collect()
}

/// The lists of endpoints of former clusters that need more memory now. Other lists never wait.
pub(super) fn of_endpoints<'a>(
    former: &ProxyConfig,
    wanted: &'a ProxyConfig,
    settings: &ViewSettings,
) -> Vec<Change<'a>> {
    let growth = |(old, new): Upsert<'_, 'a>| {
        let bytes = new.resource.envoy_bytes.saturating_sub(old?.resource.envoy_bytes);
        (bytes > 0).then(|| Change { types: vec![Endpoint], bytes, ..Change::empty(&new.resource.name, settings) })
    };
    upserts(Endpoint, former, wanted).filter_map(growth).collect()
}

/// A former resource, if there is one, and the wanted one of its name.
type Upsert<'f, 'w> = (Option<&'f VersionedResource>, &'w VersionedResource);

fn upserts<'f, 'w>(
    ty: ResourceType,
    former: &'f ProxyConfig,
    wanted: &'w ProxyConfig,
) -> impl Iterator<Item = Upsert<'f, 'w>> {
    let (mut old, mut new) = (former.of(ty).get_in_order(), wanted.of(ty).get_in_order());
    let names = wanted.of(ty).listed_differently(former.of(ty)).into_iter();
    let names = names.filter(|name| may_wait(ty, name) && !name.starts_with(PASSTHROUGH_OUTBOUND));
    let pairs: Vec<_> = names.filter_map(|name| Some((old(name), new(name)?))).collect();
    pairs.into_iter().filter(|(old, new)| old.is_none_or(|old| old.version != new.version))
}

/// The encoded address of a listener.
pub(super) fn address(listener: &VersionedResource) -> &[u8] {
    listener_address(listener.resource.body.start())
}

/// What is left for later steps, after one of about `room` bytes. Owners take turns, so one with few changes gets all of them.
pub(super) fn beyond_step(mut changes: Vec<Change<'_>>, mut room: usize) -> Postponed<'_> {
    // What frees memory comes first, or the former and the wanted resources of an owner would add up.
    changes.sort_by_key(|change| change.bytes as i128 - change.former_bytes as i128);
    let mut used = BTreeMap::<Owner, usize>::new();
    let mut in_turns = Vec::new();
    for change in changes {
        let of_owner = used.entry(change.owner.clone()).or_default();
        *of_owner += change.bytes;
        in_turns.push((*of_owner, change));
    }
    in_turns.sort_by_key(|(turn, _)| *turn);
    let mut postponed = Postponed::default();
    for (_, change) in in_turns {
        if room == 0 {
            postponed.add(change);
        } else {
            room = room.saturating_sub(change.bytes);
        }
    }
    postponed
}
