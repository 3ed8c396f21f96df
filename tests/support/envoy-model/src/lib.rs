//! A model of Envoy's delta xDS client. It covers when Envoy responds, which resources it subscribes to, and which it
//! rejects.
//!
//! Tests and the load tool run control planes against this model. It behaves like Envoy 1.40:
//!
//! - After startup, Envoy holds back all its requests about clusters, including ACKs, while any cluster is warming. A new or
//!   changed cluster warms until it has received its endpoints, even unchanged ones, and its secrets.
//! - Envoy subscribes to endpoints, secrets, routes and filters before it acknowledges the response that refers to them. Each
//!   filter has its own request.
//! - Envoy subscribes to listeners when all its initial clusters are warm.
//! - Envoy applies the valid clusters or listeners of a response, and sends a NACK for the rest. A response with a malformed
//!   resource changes nothing.
//! - A listener is rejected while another listener has its address. The removals in a response are applied first.
//!
//! `clusters`, `listeners` and `parts` (filters, routes and the runtime layer) hold the resources, and `references` counts
//! the references between them. `subscriptions` tracks the sent and pending requests, `message` has the messages without
//! protobuf, and `wire` converts them.

mod clusters;
mod listeners;
mod message;
mod parts;
mod references;
mod subscriptions;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clusters::Clusters;
use listeners::Listeners;
pub use message::{Content, RefusalReason, Request, Response, Type, XdsResource};
use parts::Parts;
use references::References;
use subscriptions::Subscriptions;
pub use wire::list_parts;

/// One Envoy; it outlives its streams.
#[derive(Debug, Default)]
pub struct Envoy {
    clusters: Clusters,
    listeners: Listeners,
    /// Endpoints that it has, by version.
    endpoints: BTreeMap<Arc<str>, u64>,
    /// Secrets that it has, by version.
    secrets: BTreeMap<Arc<str>, u64>,
    parts: Parts,
    references: References,
    subscriptions: Subscriptions,
    has_heard_of_clusters: bool,
    /// Whether all first clusters were warm once.
    is_started: bool,
    asks_for_listeners_at_once: bool,
}

impl Envoy {
    /// An Envoy that starts.
    pub fn new() -> Self {
        Self::default()
    }

    /// An Envoy that asks for listeners as soon as for clusters. Real ones wait for the clusters: this one
    /// spares a load test the round trip.
    pub fn impatient() -> Self {
        Self { asks_for_listeners_at_once: true, ..Self::default() }
    }

    /// The same Envoy with a runtime layer.
    #[must_use]
    pub fn with_runtime(mut self, layer: &str) -> Self {
        self.subscriptions.subscribe(Type::Runtime, layer.into());
        self
    }

    /// A stream was opened: the first requests. What was said on a former one is forgotten.
    pub fn connect(&mut self) -> Vec<Request> {
        self.subscriptions.reset();
        self.subscriptions.want_all(Type::Cluster);
        if self.is_started || self.asks_for_listeners_at_once {
            self.subscriptions.want_all(Type::Listener);
        }
        self.requests()
    }

    /// Takes a response; what it says to that, in order.
    pub fn receive(&mut self, response: &Response) -> Vec<Request> {
        let error = self.apply(response).err();
        if error.is_none() {
            self.subscriptions.note_versions(response);
        } else if matches!(response.ty, Type::Filter | Type::Route) {
            self.parts.stop_waiting(response.ty, self.subscriptions.names(response.ty));
        }
        self.warm();
        let mut requests = self.requests();
        self.subscriptions.answer(response, error);
        requests.extend(self.requests());
        requests
    }

    /// Clusters that warm for reasons of their own, like health checks, are done with that.
    pub fn finish_slow_clusters(&mut self) -> Vec<Request> {
        self.clusters.finish_slow();
        self.warm();
        self.requests()
    }

    /// Asks again for an endpoint or a secret that it wants.
    pub fn ask_again(&mut self, ty: Type, nth: usize) -> Vec<Request> {
        let wanted = self.wanted(ty);
        if let Some(name) = wanted.iter().nth(nth % wanted.len().max(1)).cloned() {
            self.subscriptions.ask_again(ty, &name);
        }
        self.requests()
    }

    /// Versions by name of what it accepted last and did not drop.
    pub fn has(&self, ty: Type) -> BTreeMap<Arc<str>, u64> {
        match ty {
            Type::Cluster => self.clusters.versions(),
            Type::Endpoint => self.endpoints.clone(),
            Type::Listener => self.listeners.versions(),
            Type::Secret => self.secrets.clone(),
            Type::Filter | Type::Route | Type::Runtime => self.parts.versions(ty),
        }
    }

    /// The newest version of a resource that it accepted and did not drop.
    pub fn version(&self, ty: Type, name: &str) -> Option<u64> {
        match ty {
            Type::Cluster => self.clusters.version(name),
            Type::Endpoint => self.endpoints.get(name).copied(),
            Type::Listener => self.listeners.version(name),
            Type::Secret => self.secrets.get(name).copied(),
            Type::Filter | Type::Route | Type::Runtime => self.parts.get(ty, name).map(|part| part.version),
        }
    }

    /// The version of a resource that calls use. That of a cluster or listener is not the newest while that warms.
    pub fn version_in_use(&self, ty: Type, name: &str) -> Option<u64> {
        match ty {
            Type::Cluster => self.clusters.active_version(name),
            Type::Listener => self.listeners.active().find(|it| *it.name == *name).map(|it| it.version),
            Type::Endpoint | Type::Secret | Type::Filter | Type::Route | Type::Runtime => self.version(ty, name),
        }
    }

    /// The names of the listeners that accept connections.
    pub fn list_active_listeners(&self) -> impl Iterator<Item = &str> {
        self.listeners.active().map(|listener| &*listener.name)
    }

    /// Whether it has listeners, and all that they and its clusters need.
    pub fn is_complete(&self) -> bool {
        !self.listeners.is_empty()
            && self.listeners.warming().next().is_none()
            && self.endpoints.len() == self.wanted(Type::Endpoint).len()
            && self.secrets.len() == self.wanted(Type::Secret).len()
    }

    /// The names of this type that it asks for one by one.
    pub fn wanted(&self, ty: Type) -> &BTreeSet<Arc<str>> {
        self.subscriptions.names(ty)
    }

    /// Clusters and listeners that are not in use yet in their newest version.
    pub fn warming(&self) -> Vec<Arc<str>> {
        self.clusters.warming().chain(self.listeners.warming()).cloned().collect()
    }

    /// Whether a cluster warms for reasons of its own.
    pub fn has_slow_clusters(&self) -> bool {
        self.clusters.has_slow()
    }

    /// Listeners in use, each with a part that it lacks, or a cluster to which it leads and that cannot be used.
    pub fn dead_ends(&self) -> Vec<(Arc<str>, Arc<str>)> {
        let mut dead = Vec::new();
        for listener in self.listeners.active() {
            let parts = listener.content.parts.iter().map(|(ty, name)| (name, self.parts.get(*ty, name)));
            let missing = parts.clone().filter(|(_, part)| part.is_none()).map(|(name, _)| name);
            let clusters = parts.filter_map(|(_, part)| part).chain([listener]).flat_map(|it| &it.content.clusters);
            let names = missing.chain(clusters.filter(|cluster| !self.clusters.is_active(cluster)));
            dead.extend(names.map(|name| (Arc::clone(&listener.name), Arc::clone(name))));
        }
        dead
    }

    fn apply(&mut self, response: &Response) -> Result<(), String> {
        // A refused response starts it as well.
        self.has_heard_of_clusters |= response.ty == Type::Cluster;
        if let Some(bad) = response.resources.iter().find(|r| r.content.fault == Some(RefusalReason::Malformed)) {
            return Err(format!("Proto constraint validation failed: {}", bad.content.complaint));
        }
        match response.ty {
            Type::Cluster => self.clusters.apply(&mut self.references, response),
            Type::Listener => self.listeners.apply(&mut self.references, response, &self.secrets, &self.parts),
            Type::Filter | Type::Route | Type::Runtime => {
                self.parts.apply(response, self.subscriptions.names(response.ty))
            }
            Type::Endpoint => {
                take(&mut self.endpoints, self.subscriptions.names(Type::Endpoint), response);
                self.clusters.endpoints_came(response);
                Ok(())
            }
            Type::Secret => {
                take(&mut self.secrets, self.subscriptions.names(Type::Secret), response);
                Ok(())
            }
        }
    }

    /// Puts into use what has all that it needs.
    fn warm(&mut self) {
        self.clusters.warm(&mut self.references, &self.secrets);
        self.listeners.warm(&mut self.references, &self.secrets, &self.parts);
        if !self.is_started && self.has_heard_of_clusters && self.clusters.warming().next().is_none() {
            self.is_started = true;
            self.subscriptions.want_all(Type::Listener);
        }
    }

    /// Asks for what clusters and listeners need now, and drops what they do not need any more.
    fn follow_interest(&mut self) {
        while let Some((ty, name, is_used)) = self.references.pop_changed() {
            if is_used {
                self.subscriptions.subscribe(ty, name);
            } else {
                match ty {
                    Type::Secret => drop(self.secrets.remove(&name)),
                    Type::Endpoint => drop(self.endpoints.remove(&name)),
                    _ => self.parts.remove(ty, &name),
                }
                self.subscriptions.unsubscribe(ty, name);
            }
        }
    }

    fn requests(&mut self) -> Vec<Request> {
        self.follow_interest();
        let withholds_clusters = self.is_started && self.clusters.warming().next().is_some();
        self.subscriptions.requests(withholds_clusters)
    }
}

/// Notes the resources that are wanted, and forgets those that are gone.
fn take(has: &mut BTreeMap<Arc<str>, u64>, wanted: &BTreeSet<Arc<str>>, response: &Response) {
    let resources = response.resources.iter().filter(|resource| wanted.contains(&resource.name));
    has.extend(resources.map(|resource| (Arc::clone(&resource.name), resource.version)));
    for name in &response.removed {
        has.remove(name);
    }
}

#[cfg(test)]
mod tests;
