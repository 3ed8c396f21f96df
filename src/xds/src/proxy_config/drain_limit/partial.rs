//! Builds a configuration between the former and the wanted one.
//!
//! No address that is still wanted loses its listener, because the passthrough would get its calls. Only wanted clusters stay.

use std::collections::{BTreeMap, BTreeSet};

use model::Kri;

use super::changes::{Change, Owner, address};
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint, Listener, Secret};
use crate::proxy_config::{ClosedAddresses, ProxyConfig, TypeConfig, VersionedResource};
use crate::view::ViewSettings;

/// The wanted resources that a proxy does not get yet.
#[derive(Default)]
pub(super) struct Postponed<'a> {
    resources: BTreeSet<(ResourceType, &'a str)>,
    /// The listeners among them that are new or have moved, by name. Calls to their addresses are closed until then.
    at_new_addresses: BTreeMap<&'a str, (Owner, &'a VersionedResource)>,
}

impl<'a> Postponed<'a> {
    pub(super) fn add(&mut self, change: Change<'a>) {
        self.resources.extend(change.types.iter().map(|ty| (*ty, &**change.name)));
        self.at_new_addresses.extend(change.at_new_address.map(|listener| (&**change.name, (change.owner, listener))));
    }

    /// What the passthrough should close while much drains.
    pub(super) fn addresses_to_close(&self, wanted: &ProxyConfig) -> ClosedAddresses {
        let listeners = self.at_new_addresses.values();
        wanted.closed.and(listeners.filter_map(|(owner, listener)| Some((owner.clone()?, &*listener.resource))))
    }

    fn has(&self, entry: &VersionedResource) -> bool {
        self.resources.contains(&(entry.resource.ty, &*entry.resource.name))
    }

    /// One step, with all removals. `None` if that is the wanted configuration.
    pub(super) fn step(&self, former: &ProxyConfig, wanted: &ProxyConfig) -> Option<ProxyConfig> {
        self.resources.first()?;
        let listeners = wanted.of(Listener).filter_map(|new| {
            let is_closed = self.at_new_addresses.contains_key(&*new.resource.name);
            if is_closed { Some(new.closed_listener()) } else { self.current(former, new).cloned() }
        });
        Some(self.assemble(former, wanted, [self.clusters(former, wanted), listeners], &wanted.closed))
    }

    /// A configuration whose passthrough has these `closed` addresses. `None` if that is the wanted one.
    pub(super) fn while_draining(
        &self,
        former: &ProxyConfig,
        wanted: &ProxyConfig,
        closed: &ClosedAddresses,
        settings: &ViewSettings,
    ) -> Option<ProxyConfig> {
        if self.resources.is_empty() && *closed == wanted.closed {
            return None;
        }
        let new =
            wanted.of(Listener).filter_map(|new| (!self.has(new)).then(|| closed.close(&wanted.closed.reopen(new))));
        let is_closed_later = |old: &VersionedResource| {
            wanted.closed.has_address_of(&old.resource) && !closed.has_address_of(&old.resource)
        };
        let successors: BTreeMap<_, _> = wanted.of(Listener).iter().map(|entry| (address(entry), entry)).collect();
        let is_new = |entry: &VersionedResource| new.get(&entry.resource.name).is_some();
        let owner = |entry: &VersionedResource| Kri::parse(&entry.resource.name).map(|kri| settings.owner_of(&kri));
        let kept = |old: &VersionedResource| match successors.get(address(old)) {
            Some(successor) if is_new(successor) => None,
            Some(successor) if successor.resource.name == old.resource.name => Some(old.clone()),
            Some(successor) if is_new(old) => Some(successor.closed_listener()),
            Some(successor) if owner(successor) != owner(old) => Some(old.closed_listener()),
            Some(_) => Some(old.clone()),
            None => is_closed_later(old).then(|| old.closed_listener()),
        };
        let listeners = former.of(Listener).iter().filter_map(kept).chain(new.iter().cloned()).collect();
        Some(self.assemble(former, wanted, [self.clusters(former, wanted), listeners], closed))
    }

    /// The former clusters and listeners.
    pub(super) fn with_new_endpoints(&self, former: &ProxyConfig, wanted: &ProxyConfig) -> ProxyConfig {
        self.assemble(former, wanted, [Cluster, Listener].map(|ty| former.of(ty).clone()), &former.closed)
    }

    fn current<'c>(&self, former: &'c ProxyConfig, new: &'c VersionedResource) -> Option<&'c VersionedResource> {
        if self.has(new) { former.get(new.resource.ty, &new.resource.name) } else { Some(new) }
    }

    fn clusters(&self, former: &ProxyConfig, wanted: &ProxyConfig) -> TypeConfig {
        wanted.of(Cluster).filter_map(|new| self.current(former, new).cloned())
    }

    fn assemble(
        &self,
        former: &ProxyConfig,
        wanted: &ProxyConfig,
        [clusters, listeners]: [TypeConfig; 2],
        closed: &ClosedAddresses,
    ) -> ProxyConfig {
        let endpoints = wanted.of(Endpoint).filter_map(|new| {
            let (cluster, endpoints) = (clusters.get(&new.resource.name)?, self.current(former, new)?);
            Some(VersionedResource { version: endpoints.resource.hash.mix(cluster.resource.hash), ..endpoints.clone() })
        });
        let secrets = former.of(Secret).iter().chain(wanted.of(Secret).iter()).cloned().collect();
        let types = [(Cluster, clusters), (Endpoint, endpoints), (Listener, listeners), (Secret, secrets)];
        ProxyConfig::new(types, wanted.faults.clone()).with_closed(closed.clone())
    }
}
