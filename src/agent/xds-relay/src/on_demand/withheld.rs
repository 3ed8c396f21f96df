//! The resources that the control plane has sent, and Envoy has not got.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::Bytes;

use super::fallbacks::Fallbacks;
use super::resources::{Kind, ResourceKey, ServiceListener, list_mentions};
use crate::messages::ResourceId;

/// Each resource is a copy, so that none keeps a whole response in memory.
#[derive(Default)]
pub(super) struct WithheldResources {
    listeners: BTreeMap<String, (ServiceListener, Bytes)>,
    clusters: BTreeMap<String, Bytes>,
    /// The endpoints, filters and routes to which `kuma-dp` subscribes in place of Envoy. When a listener or cluster is loaded,
    /// its parts stay here until Envoy subscribes to them.
    parts: BTreeMap<ResourceKey, PartState>,
    changes: SubscriptionChanges,
    pub(super) fallbacks: Fallbacks,
    /// Whether Envoy rejects the newest version of any service.
    pub(super) has_rejections: bool,
}

/// The last answer of the control plane to the subscription of a part.
pub(super) enum PartState {
    Unanswered,
    Stored(Bytes),
    Removed,
}

/// The changes of a subscription that the control plane has not been told yet.
#[derive(Default)]
pub(super) struct SubscriptionChanges {
    pub(super) added: BTreeSet<ResourceKey>,
    pub(super) removed: BTreeSet<ResourceKey>,
}

impl WithheldResources {
    pub(super) fn insert_listener(&mut self, name: String, listener: ServiceListener, resource: &[u8]) {
        let key = (Kind::Listener, name.clone());
        match self.listeners.remove(&name) {
            Some((previous, encoded)) if previous == listener => {
                self.fallbacks.replace(key, encoded, resource, self.has_rejections);
            }
            Some((previous, _)) => {
                self.fallbacks.take(&key);
                previous.parts.difference(&listener.parts).for_each(|part| self.unsubscribe(part));
            }
            None => {}
        }
        listener.parts.iter().for_each(|part| self.subscribe(part.clone()));
        self.listeners.insert(name, (listener, Bytes::copy_from_slice(resource)));
    }

    pub(super) fn insert_cluster(&mut self, name: String, resource: &[u8]) {
        self.subscribe((Kind::Endpoints, name.clone()));
        if let Some(previous) = self.clusters.insert(name.clone(), Bytes::copy_from_slice(resource)) {
            self.fallbacks.replace((Kind::Cluster, name), previous, resource, self.has_rejections);
        }
    }

    /// Stores a new version of a part, or its removal. Returns `false` if the part is not withheld.
    pub(super) fn update_part(&mut self, part: &ResourceKey, resource: Option<&[u8]>) -> bool {
        let Some(state) = self.parts.get_mut(part) else { return false };
        let next = resource.map_or(PartState::Removed, |resource| PartState::Stored(Bytes::copy_from_slice(resource)));
        match (std::mem::replace(state, next), resource) {
            (PartState::Stored(previous), Some(resource)) if part.0 != Kind::Endpoints => {
                self.fallbacks.replace(part.clone(), previous, resource, self.has_rejections);
            }
            _ => drop(self.fallbacks.take(part)),
        }
        true
    }

    /// Forgets a listener or cluster that the control plane has removed, with its parts.
    pub(super) fn remove(&mut self, kind: Kind, name: &str) {
        self.fallbacks.take(&(kind, name.to_owned()));
        if kind == Kind::Listener {
            let parts = self.take_listener(name).into_iter().flat_map(|(listener, _)| listener.parts);
            parts.for_each(|part| self.unsubscribe(&part));
        } else if self.take_cluster(name).is_some() {
            self.unsubscribe(&(Kind::Endpoints, name.to_owned()));
        }
    }

    pub(super) fn take_listener(&mut self, name: &str) -> Option<(ServiceListener, Bytes)> {
        self.listeners.remove(name)
    }

    pub(super) fn take_cluster(&mut self, name: &str) -> Option<Bytes> {
        self.clusters.remove(name)
    }

    /// Passes the subscription to Envoy. Returns `None` if the part is not withheld.
    pub(super) fn take_part(&mut self, part: &ResourceKey) -> Option<PartState> {
        self.parts.remove(part)
    }

    pub(super) fn has_part(&self, part: &ResourceKey) -> bool {
        self.parts.contains_key(part)
    }

    /// Whether the control plane has sent all that a listener needs. Loading it then waits only for Envoy.
    pub(super) fn is_complete(&self, listener: &str) -> bool {
        let Some((listener, resource)) = self.listeners.get(listener) else { return true };
        let has_endpoints = |resource: &[u8]| {
            let mentions = list_mentions(resource);
            let mut clusters = mentions.iter().flat_map(|text| self.find_clusters(text));
            clusters
                .all(|name| !matches!(self.parts.get(&(Kind::Endpoints, name.to_owned())), Some(PartState::Unanswered)))
        };
        has_endpoints(resource)
            && listener.parts.iter().all(|part| match self.parts.get(part) {
                Some(PartState::Unanswered) => false,
                Some(PartState::Stored(resource)) => has_endpoints(resource),
                Some(PartState::Removed) | None => true,
            })
    }

    pub(super) fn list_listeners(&self) -> impl Iterator<Item = (&String, SocketAddr)> {
        self.listeners.iter().map(|(name, (listener, _))| (name, listener.address))
    }

    pub(super) fn list_clusters(&self) -> impl Iterator<Item = &String> {
        self.clusters.keys()
    }

    /// The clusters with whose name a text begins.
    pub(super) fn find_clusters<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a str> {
        (1..=text.len()).filter_map(|len| text.get(..len)).filter(|name| self.clusters.contains_key(*name))
    }

    /// The names to which a new stream must subscribe.
    pub(super) fn list_subscriptions(&self, kind: Kind) -> impl Iterator<Item = String> {
        self.parts.keys().filter(move |(own, _)| *own == kind).map(|(_, name)| name.clone())
    }

    /// The names and versions that a new stream reports, so that the control plane sends only changes.
    pub(super) fn list_versions(&self, kind: Kind) -> impl Iterator<Item = (String, String)> {
        let resources: Vec<_> = match kind {
            Kind::Listener => self.listeners.values().map(|(_, resource)| resource).collect(),
            Kind::Cluster => self.clusters.values().collect(),
            _ => {
                let states = self.parts.iter().filter(|((own, _), _)| *own == kind).map(|(_, state)| state);
                states
                    .filter_map(|state| if let PartState::Stored(resource) = state { Some(resource) } else { None })
                    .collect()
            }
        };
        resources.into_iter().map(|resource| ResourceId::read(resource)).map(|id| (id.name, id.version))
    }

    pub(super) fn take_changes(&mut self) -> SubscriptionChanges {
        std::mem::take(&mut self.changes)
    }

    fn subscribe(&mut self, part: ResourceKey) {
        if !self.parts.contains_key(&part) {
            self.changes.removed.remove(&part);
            self.changes.added.insert(part.clone());
            self.parts.insert(part, PartState::Unanswered);
        }
    }

    fn unsubscribe(&mut self, part: &ResourceKey) {
        if self.parts.remove(part).is_some() {
            self.fallbacks.take(part);
            self.changes.added.remove(part);
            self.changes.removed.insert(part.clone());
        }
    }
}
