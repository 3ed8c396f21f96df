//! Builds a configuration between the former and the wanted one.
//!
//! No address that is still wanted loses its listener, because the passthrough would get its calls. Only wanted clusters stay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Kri;

use super::changes::{Change, address, may_wait};
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint, Listener, Secret};
use crate::proxy_config::{ClosedAddresses, ProxyConfig, TypeConfig, VersionedResource};
use crate::view::ViewSettings;

/// The wanted resources that a proxy does not get yet.
#[derive(Default)]
pub(super) struct Postponed<'a> {
    resources: BTreeSet<(ResourceType, &'a str)>,
    /// Listeners among them whose addresses are closed until then.
    closed: BTreeSet<&'a str>,
}

impl<'a> Postponed<'a> {
    pub(super) fn add(&mut self, change: &Change<'a>) {
        self.resources.extend(change.types.iter().map(|ty| (*ty, &**change.name)));
    }

    pub(super) fn close_meanwhile(&mut self, change: &Change<'a>) {
        self.closed.extend(change.at_new_address.map(|listener| &*listener.resource.name));
    }

    fn has(&self, entry: &VersionedResource) -> bool {
        self.resources.contains(&(entry.resource.ty, &*entry.resource.name))
    }

    /// One step, with all removals. `None` if that is the wanted configuration.
    pub(super) fn step(&self, former: &ProxyConfig, wanted: &ProxyConfig) -> Option<ProxyConfig> {
        self.resources.first()?;
        let listener = |new| self.new_listener(new).or_else(|| former.get(Listener, &new.resource.name).cloned());
        let listeners = wanted.of(Listener).filter_map(listener);
        Some(self.assemble(former, wanted, [self.clusters(former, wanted), listeners], &wanted.closed))
    }

    /// A configuration whose passthrough closes the former addresses. So it keeps the listeners of services that are left out now.
    /// `None` if nothing needs to wait.
    pub(super) fn while_draining(
        &self,
        former: &ProxyConfig,
        wanted: &ProxyConfig,
        settings: &ViewSettings,
    ) -> Option<ProxyConfig> {
        if self.resources.is_empty() && former.closed == wanted.closed {
            return None;
        }
        let listener = |new| Some(former.closed.close(&wanted.closed.reopen(&self.new_listener(new)?)));
        let new = wanted.of(Listener).filter_map(listener);
        let successors: BTreeMap<_, _> = wanted.of(Listener).iter().map(|entry| (address(entry), entry)).collect();
        let is_new = |entry: &VersionedResource| new.get(&entry.resource.name).is_some();
        let owner = |entry: &VersionedResource| Kri::parse(&entry.resource.name).map(|kri| settings.owner_of(&kri));
        let kept = |old: &VersionedResource| match successors.get(address(old)) {
            Some(successor) if is_new(successor) => None,
            Some(successor) if successor.resource.name == old.resource.name => Some(old.clone()),
            Some(successor) if is_new(old) => Some(successor.closed_listener()),
            Some(successor) if owner(successor) != owner(old) => Some(old.closed_listener()),
            Some(_) | None => may_wait(Listener, &old.resource.name).then(|| old.clone()),
        };
        let listeners = former.of(Listener).iter().filter_map(kept).chain(new.iter().cloned()).collect();
        Some(self.assemble(former, wanted, [self.clusters(former, wanted), listeners], &former.closed))
    }

    /// The former clusters and listeners.
    pub(super) fn with_new_endpoints(&self, former: &ProxyConfig, wanted: &ProxyConfig) -> ProxyConfig {
        self.assemble(former, wanted, [Cluster, Listener].map(|ty| former.of(ty).clone()), &former.closed)
    }

    /// What the proxy gets now of a wanted listener.
    fn new_listener(&self, wanted: &VersionedResource) -> Option<VersionedResource> {
        if self.closed.contains(&*wanted.resource.name) {
            return Some(wanted.closed_listener());
        }
        (!self.has(wanted)).then(|| wanted.clone())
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
            Some(VersionedResource::endpoints(Arc::clone(&endpoints.resource), cluster.resource.hash))
        });
        let secrets = former.of(Secret).iter().chain(wanted.of(Secret).iter()).cloned().collect();
        let types = [(Cluster, clusters), (Endpoint, endpoints), (Listener, listeners), (Secret, secrets)];
        ProxyConfig::new(types, wanted.faults.clone()).with_closed(closed.clone())
    }
}
