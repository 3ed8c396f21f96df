//! Resolves host names in the addresses of dataplanes and zone proxies, because Envoy needs IP addresses
//! in endpoints.
//!
//! A resource whose host name has never been resolved is left out of the view. If a lookup fails, the resource keeps the
//! addresses from this replica's last successful lookup, or else gets the addresses that the leader has stored. A
//! MeshZoneAddress gets all addresses of its host name. A Dataplane represents a single proxy, so it gets only the first
//! address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::dataplane::{Dataplane, registering_token};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::ZONE;
use model::{Change, Key, Resource, Spec, registry};

use super::stored_addresses::HostAddresses;
use crate::dns_resolver::{NameOrigin, host_name_of};

/// A host name and its origin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HostName {
    pub(super) origin: NameOrigin,
    pub(super) name: Arc<str>,
}

/// The result of a lookup: the addresses, sorted as text; empty if the lookup failed.
pub(super) type Found = (HostName, Vec<IpAddr>);

#[derive(Debug, Default)]
pub(super) struct ResolvedNames {
    /// The addresses from this replica's last successful lookup of each name.
    known: HostAddresses,
    /// The addresses that the leader has stored. Used for names that this replica has not resolved itself.
    stored: HostAddresses,
    /// Whether `stored` may differ from the current addresses, so that [`Self::find_unsaved`] must compare the two.
    needs_comparison: bool,
    /// The names whose last lookup has failed.
    failing: OrdSet<Arc<str>>,
    /// The host names in use, as of the last [`Self::take_new`].
    hosts: BTreeSet<HostName>,
    /// Stored resources that contain a host name.
    named: OrdMap<Key, Arc<Resource>>,
    /// Whether `named` has changed since the last [`Self::take_new`].
    has_changed: bool,
}

impl ResolvedNames {
    /// The host names in use.
    pub(super) fn hosts(&self) -> &BTreeSet<HostName> {
        &self.hosts
    }

    /// The stored resources that contain a host name.
    pub(super) fn named(&self) -> &OrdMap<Key, Arc<Resource>> {
        &self.named
    }

    /// The names whose last lookup has failed.
    pub(super) fn failing(&self) -> &OrdSet<Arc<str>> {
        &self.failing
    }

    fn addresses(&self, name: &str) -> Option<&Vec<IpAddr>> {
        self.known.get(name).or_else(|| self.stored.get(name))
    }

    /// Loads the addresses from the store, and returns the resources whose addresses changed.
    pub(super) fn load(&mut self, stored: HostAddresses) -> Vec<Change> {
        let previous = std::mem::replace(&mut self.stored, stored);
        self.needs_comparison = true;
        // Keep using the addresses of host names that have disappeared from the store. A name can disappear while it is still
        // in use, when the store is restored from a backup that is older than the name.
        for (name, ips) in previous.iter().filter(|(name, _)| !self.stored.contains_key(*name)) {
            self.known.entry(Arc::clone(name)).or_insert_with(|| ips.clone());
            self.has_changed = true;
        }
        self.changes(|name| !self.known.contains_key(name) && previous.get(name) != self.stored.get(name))
    }

    /// The addresses of all names in use, if they differ from the stored ones.
    pub(super) fn find_unsaved(&mut self) -> Option<HostAddresses> {
        if !self.needs_comparison {
            return None;
        }
        let entry = |HostName { name, .. }: &HostName| Some((Arc::clone(name), self.addresses(name)?.clone()));
        let current = self.hosts.iter().filter_map(entry).collect();
        self.needs_comparison = self.stored != current;
        self.needs_comparison.then_some(current)
    }

    /// Updates [`Self::hosts`], and returns the names that were not in use before; `None` if no resource with a host name
    /// has changed.
    pub(super) fn take_new(&mut self) -> Option<Vec<HostName>> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let mut by_origin: BTreeMap<NameOrigin, BTreeSet<&str>> = BTreeMap::new();
        for resource in self.named.values() {
            let is_of_zone = resource.key.kind == registry::MESH_ZONE_ADDRESS;
            let origin = match is_of_zone {
                true => NameOrigin::Zone(resource.label(ZONE).unwrap_or_default().into()),
                false => NameOrigin::Dataplane(registering_token(resource).map(Arc::from)),
            };
            by_origin.entry(origin).or_default().extend(host_name_of(resource));
        }
        let used: BTreeSet<_> = by_origin.values().flatten().copied().collect();
        self.known.retain(|name, _| used.contains(&**name));
        self.failing = self.failing.iter().filter(|name| used.contains(&***name)).cloned().collect();
        self.needs_comparison = true;
        let hosts = by_origin.into_iter().flat_map(|(origin, names)| {
            names.into_iter().map(move |name| HostName { origin: origin.clone(), name: name.into() })
        });
        let previous = std::mem::replace(&mut self.hosts, hosts.collect());
        Some(self.hosts.difference(&previous).cloned().collect())
    }

    /// Replaces the tracked resources with the resources of a snapshot.
    pub(super) fn begin<'a>(&mut self, resources: impl Iterator<Item = &'a Arc<Resource>>) {
        let named = resources.filter(|resource| host_name_of(resource).is_some());
        self.named = named.map(|resource| (resource.key.clone(), Arc::clone(resource))).collect();
        self.has_changed = true;
    }

    /// The resource with its host name, if it has one, replaced by IP addresses; `None` if the host name has never been
    /// resolved.
    pub(super) fn resolved(&self, resource: &Arc<Resource>) -> Option<Arc<Resource>> {
        match host_name_of(resource) {
            None => Some(Arc::clone(resource)),
            Some(name) => self.addresses(name).and_then(|ips| with_addresses(resource, ips)).map(Arc::new),
        }
    }

    /// The changes with IP addresses in place of host names; `None` if no change involves a host name.
    pub(super) fn translated(&mut self, changes: &[Change]) -> Option<Vec<Change>> {
        let has_name = |change: &Change| change.after.as_deref().and_then(host_name_of).is_some();
        if !changes.iter().any(|change| has_name(change) || self.named.contains_key(&change.key)) {
            return None;
        }
        self.has_changed = true;
        for change in changes {
            match change.after.as_ref().filter(|_| has_name(change)) {
                Some(after) => self.named.insert(change.key.clone(), Arc::clone(after)),
                None => self.named.remove(&change.key),
            };
        }
        let translated = |change: &Change| Change {
            after: change.after.as_ref().and_then(|after| self.resolved(after)),
            ..change.clone()
        };
        Some(changes.iter().map(translated).collect())
    }

    /// Stores the results of lookups, and returns the resources whose addresses changed.
    pub(super) fn learn(&mut self, found: &[Found]) -> Vec<Change> {
        let mut moved = BTreeSet::new();
        for (HostName { name, .. }, ips) in found.iter().filter(|(host, _)| self.hosts.contains(host)) {
            if ips.is_empty() {
                if self.failing.insert(Arc::clone(name)).is_none() {
                    tracing::warn!(name = &**name, "could not resolve the host name of a dataplane or zone proxy");
                }
                continue;
            }
            self.failing.remove(name);
            if self.known.insert(Arc::clone(name), ips.clone()).as_ref() != Some(ips) {
                moved.insert(&**name);
            }
        }
        if moved.is_empty() {
            return Vec::new();
        }
        self.needs_comparison = true;
        self.changes(|name| moved.contains(name))
    }

    /// Returns a change for each resource whose host name satisfies `has_moved`. The change contains the resource with its
    /// current addresses.
    fn changes(&self, has_moved: impl Fn(&str) -> bool) -> Vec<Change> {
        let moved = self.named.values().filter(|resource| host_name_of(resource).is_some_and(&has_moved));
        moved
            .map(|resource| Change { key: resource.key.clone(), before: None, after: self.resolved(resource) })
            .collect()
    }
}

fn with_addresses(resource: &Resource, ips: &[IpAddr]) -> Option<Resource> {
    let spec = if resource.key.kind == registry::DATAPLANE {
        let mut spec = resource.spec::<Dataplane>()?.clone();
        spec.networking.as_mut()?.address = ips.first()?.to_string();
        Spec::from_typed(spec)
    } else {
        Spec::from_typed(resource.spec::<MeshZoneAddress>()?.resolved(ips))
    };
    Some(Resource { spec: spec.ok()?, ..resource.clone() })
}

#[cfg(test)]
mod tests {
    use model::Meta;
    use serde_json::json;

    use super::*;

    fn dataplane(name: &str, address: &str) -> Arc<Resource> {
        let spec = json!({"networking": {"address": address, "inbound": [{"port": 80}]}});
        let key = Key::new(registry::DATAPLANE, "default", name);
        let spec = key.kind.codec.admit(spec).unwrap();
        Arc::new(Resource { key, meta: Meta::new(model::Timestamp::UNIX_EPOCH), spec, status: None })
    }

    fn put(resource: &Arc<Resource>) -> Change {
        Change { key: resource.key.clone(), before: None, after: Some(Arc::clone(resource)) }
    }

    fn addresses(changes: &[Change]) -> Vec<Option<String>> {
        let address = |resource: &Arc<Resource>| resource.spec::<Dataplane>()?.networking.clone().map(|n| n.address);
        changes.iter().map(|change| change.after.as_ref().and_then(address)).collect()
    }

    #[test]
    fn names_are_replaced_when_they_are_found_and_keep_their_last_address() {
        let mut names = ResolvedNames::default();
        let numbered = dataplane("a", "10.0.0.1");
        let named = dataplane("b", "b.example");
        assert_eq!(names.translated(&[put(&numbered)]), None, "nothing to do");

        let absent = names.translated(&[put(&numbered), put(&named)]).unwrap();
        assert_eq!(addresses(&absent), [Some("10.0.0.1".to_owned()), None]);
        let host = HostName { origin: NameOrigin::Dataplane(None), name: "b.example".into() };
        assert_eq!(names.take_new(), Some(vec![host.clone()]));
        assert_eq!(names.take_new(), None, "names are new once");

        let found = |ip: &str| [(host.clone(), ip.parse().into_iter().collect())];
        assert_eq!(addresses(&names.learn(&found("10.0.0.2"))), [Some("10.0.0.2".to_owned())]);
        assert!(names.learn(&found("10.0.0.2")).is_empty(), "the same again moves nobody");
        assert!(names.learn(&found("")).is_empty(), "a name that is not found keeps its address");
        assert_eq!(addresses(&names.translated(&[put(&named)]).unwrap()), [Some("10.0.0.2".to_owned())]);
        assert_eq!(addresses(&names.learn(&found("fd00::1"))), [Some("fd00::1".to_owned())]);

        let gone = Change { key: named.key.clone(), before: None, after: None };
        assert_eq!(addresses(&names.translated(&[gone]).unwrap()), [None]);
        assert_eq!(names.take_new(), Some(Vec::new()));
        assert!(names.hosts().is_empty());
        assert!(names.learn(&found("10.0.0.3")).is_empty());
    }
}
