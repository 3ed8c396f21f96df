//! Derives the configuration that Envoy runs from the messages of its ADS streams. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::file::{Section, TypeResources};
use crate::messages::{CLUSTERS, DiscoveryRequest, DiscoveryResponse, ENDPOINTS, FILTERS, LISTENERS, ResourceId};

/// Starts the names of the filters with the addresses of instances.
const ADDRESS_TABLE: &str = "self_pod_addresses_";
/// Start the names of the listeners that take calls from other machines. The name of a filter is `LISTENER/…`.
const SERVING_LISTENERS: [&str; 2] = ["self_inbound_", "self_gateway_"];
/// Envoy's error for an address that another program has. That passes without any change, and has its own report.
const BIND_ERROR: &str = ": cannot bind";

/// How soon a change must be on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SaveUrgency {
    /// The previous version is still safe to start from.
    Deferred,
    /// The previous version may have a permission that was removed.
    Immediate,
}

/// A change of the configuration.
pub(crate) enum RecordedChange {
    /// Envoy has every resource that it needs.
    Complete(Vec<Arc<Section>>, SaveUrgency),
    /// Envoy has applied only a part of an urgent change. The text says what it waits for.
    Partial(String),
}

/// The configuration of one Envoy process.
#[derive(Default)]
pub(crate) struct ConfigRecorder {
    types: BTreeMap<String, TypeRecord>,
    unsaved: Option<SaveUrgency>,
    has_listeners: bool,
    /// A stream has ended before Envoy could subscribe to what its last resources refer to.
    is_interrupted: bool,
    /// Whether Envoy has answered a response on the current stream.
    has_answered: bool,
    /// Whether Envoy has had a complete configuration with which it could serve.
    has_served: bool,
}

#[derive(Default)]
struct TypeRecord {
    accepted: BTreeMap<String, Bytes>,
    /// Newer versions without an ACK. Envoy applies the valid resources of a response that it rejects.
    unconfirmed: BTreeMap<String, Bytes>,
    /// The resources that Envoy has rejected without having accepted any version.
    never_accepted: BTreeSet<String>,
    unanswered: Vec<DiscoveryResponse>,
    /// `None` for a wildcard subscription.
    subscribed: Option<BTreeSet<String>>,
    /// Subscribed names that no response has sent or removed.
    missing: BTreeSet<String>,
    /// Whether the current stream has had a request.
    is_open: bool,
    /// `None` after a change.
    section: Option<Arc<Section>>,
}

/// Clusters, endpoints and the address table have no permissions and change often, and Envoy answers clusters only when they are warm.
fn urgency(response: &DiscoveryResponse) -> SaveUrgency {
    let is_shard = |resource: &Bytes| ResourceId::read(resource).name.starts_with(ADDRESS_TABLE);
    let has_only_shards = !response.resources.is_empty() && response.resources.iter().all(is_shard);
    if has_only_shards || [CLUSTERS, ENDPOINTS].contains(&&*response.type_url) {
        SaveUrgency::Deferred
    } else {
        SaveUrgency::Immediate
    }
}

impl ConfigRecorder {
    /// Records a response that Envoy will get.
    pub(crate) fn record_response(&mut self, response: DiscoveryResponse) {
        if let Some(record) = self.types.get_mut(&response.type_url) {
            record.unanswered.push(response);
            record.section = None;
        }
    }

    /// Records a request of Envoy.
    pub(crate) fn record_request(&mut self, request: &DiscoveryRequest) {
        let record = self.types.entry(request.type_url.clone()).or_default();
        if !std::mem::replace(&mut record.is_open, true) {
            record.open(request);
        }
        if let Some(at) = record.unanswered.iter().position(|response| response.nonce == request.nonce) {
            let response = record.unanswered.remove(at);
            let has_changed = !response.resources.is_empty() || !response.removed.is_empty();
            let change = has_changed.then(|| urgency(&response));
            if let Some(error) = &request.error {
                record.note_rejection(&response, &String::from_utf8_lossy(error));
            }
            record.apply(response, request.error.is_none());
            // The file may have been deleted since the last stream.
            let is_first = !std::mem::replace(&mut self.has_answered, true);
            self.unsaved = self.unsaved.max(change).max(is_first.then_some(SaveUrgency::Deferred));
            self.has_listeners |= request.type_url == LISTENERS;
            self.is_interrupted = false;
        }
        record.update_subscription(request);
        self.has_served = self.has_served || self.is_complete() && self.find_blocking_rejection().is_none();
    }

    /// A rejected listener or filter of which Envoy has no last good version, if the proxy must not be ready because of it.
    ///
    /// A starting proxy needs all its inbounds and gateway ports, so that it replaces no instance that works. A running proxy needs
    /// only one of them, or a new port could take all instances out of service. A proxy without any needs an HTTP outbound that works.
    pub(crate) fn find_blocking_rejection(&self) -> Option<&str> {
        let listeners = self.types.get(LISTENERS)?;
        let filters = self.types.get(FILTERS);
        let rejected = || listeners.never_accepted.iter().chain(filters.into_iter().flat_map(|it| &it.never_accepted));
        rejected().next()?;
        let is_serving = |name: &&String| SERVING_LISTENERS.iter().any(|prefix| name.starts_with(prefix));
        let is_broken = |listener: &String| rejected().any(|name| name.split('/').next() == Some(listener));
        let serves_calls = listeners.accepted.keys().filter(is_serving).any(|listener| !is_broken(listener));
        if let Some(name) = rejected().find(is_serving) {
            return (!self.has_served || !serves_calls).then_some(name);
        }
        let is_http = |name: &&String| name.rsplit_once('/').is_some_and(|(_, role)| role.starts_with("http"));
        let makes_calls = filters?.accepted.keys().any(|name| is_http(&name));
        rejected().find(is_http).filter(|_| !self.has_served && !serves_calls && !makes_calls).map(String::as_str)
    }

    /// Records the end of a stream. Envoy still applies the responses that it has not answered.
    pub(crate) fn end_stream(&mut self) {
        self.has_answered = false;
        if self.awaits_answer() {
            (self.is_interrupted, self.unsaved) = (true, Some(SaveUrgency::Immediate));
        }
        for record in self.types.values_mut() {
            record.is_open = false;
            std::mem::take(&mut record.unanswered).into_iter().for_each(|response| record.apply(response, false));
        }
    }

    /// Whether Envoy has received its first listeners, which it requests after its clusters.
    pub(crate) fn has_listeners(&self) -> bool {
        self.has_listeners
    }

    /// Whether Envoy has not answered an urgent response yet.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.types.values().flat_map(|record| &record.unanswered).any(|it| urgency(it) == SaveUrgency::Immediate)
    }

    /// Whether Envoy has answered its listeners, and all that they refer to.
    pub(crate) fn is_complete(&self) -> bool {
        self.has_listeners && self.find_missing().is_none() && !self.is_interrupted && !self.awaits_answer()
    }

    /// The shards of the address table that Envoy has accepted.
    pub(crate) fn list_address_shards(&self) -> impl Iterator<Item = &Bytes> {
        let filters =
            self.types.get(FILTERS).into_iter().flat_map(|filters| filters.accepted.range(ADDRESS_TABLE.to_owned()..));
        filters.take_while(|(name, _)| name.starts_with(ADDRESS_TABLE)).map(|(_, shard)| shard)
    }

    fn find_missing(&self) -> Option<&String> {
        let mut required = self.types.iter().filter(|(type_url, _)| *type_url != ENDPOINTS);
        required.find_map(|(_, record)| record.missing.first())
    }

    /// Reports no change until Envoy answers another response.
    pub(crate) fn discard_change(&mut self) {
        self.unsaved = None;
    }

    /// The change since the last complete one. Envoy subscribes to what a resource refers to before it answers that resource.
    pub(crate) fn take_change(&mut self) -> Option<RecordedChange> {
        let urgency = self.unsaved.filter(|_| self.has_listeners)?;
        if !self.is_complete() {
            let what =
                self.find_missing().map_or_else(|| "the rest of a change".to_owned(), |name| format!("{name:?}"));
            return (urgency == SaveUrgency::Immediate).then_some(RecordedChange::Partial(what));
        }
        self.unsaved = None;
        let sections = self.types.iter_mut().map(|(type_url, record)| record.section(type_url));
        Some(RecordedChange::Complete(sections.collect(), urgency))
    }
}

impl TypeRecord {
    /// The first request of a stream has all subscriptions, and the versions that Envoy has accepted.
    fn open(&mut self, request: &DiscoveryRequest) {
        self.section = None;
        for (name, resource) in std::mem::take(&mut self.unconfirmed) {
            let is_accepted = request.initial_versions.get(&name) == Some(&ResourceId::read(&resource).version);
            self.insert(name, resource, is_accepted);
        }
        if !request.subscribe.is_empty() {
            let names: BTreeSet<_> = request.subscribe.iter().collect();
            let previous = self.subscribed.get_or_insert_default().clone();
            previous.iter().filter(|name| !names.contains(name)).for_each(|name| self.unsubscribe(name));
        }
    }

    fn update_subscription(&mut self, request: &DiscoveryRequest) {
        let Some(subscribed) = &mut self.subscribed else { return };
        self.missing.extend(request.subscribe.iter().filter(|name| subscribed.insert((*name).clone())).cloned());
        request.unsubscribe.iter().for_each(|name| self.unsubscribe(name));
    }

    fn unsubscribe(&mut self, name: &str) {
        if let Some(subscribed) = &mut self.subscribed {
            subscribed.remove(name);
        }
        self.remove(name);
    }

    fn remove(&mut self, name: &str) {
        self.section = None;
        self.accepted.remove(name);
        self.unconfirmed.remove(name);
        self.never_accepted.remove(name);
        self.missing.remove(name);
    }

    fn note_rejection(&mut self, response: &DiscoveryResponse, error: &str) {
        for name in response.resources.iter().map(|resource| ResourceId::read(resource).name) {
            if error.contains(&format!("{name}{BIND_ERROR}")) {
                self.never_accepted.remove(&name);
            } else if self.subscribed.as_ref().is_none_or(|all| all.contains(&name))
                && !self.accepted.contains_key(&name)
            {
                self.never_accepted.insert(name);
            }
        }
    }

    fn apply(&mut self, response: DiscoveryResponse, is_accepted: bool) {
        self.section = None;
        response.removed.iter().for_each(|name| self.remove(name));
        for resource in response.resources {
            let name = ResourceId::read(&resource).name;
            if self.subscribed.as_ref().is_none_or(|names| names.contains(&name)) {
                self.missing.remove(&name);
                self.unconfirmed.remove(&name);
                self.insert(name, resource, is_accepted);
            }
        }
    }

    fn insert(&mut self, name: String, resource: Bytes, is_accepted: bool) {
        if is_accepted {
            self.never_accepted.remove(&name);
            self.accepted.insert(name, resource);
        } else {
            self.unconfirmed.insert(name, resource);
        }
    }

    fn section(&mut self, type_url: &str) -> Arc<Section> {
        Arc::clone(self.section.get_or_insert_with(|| {
            // Listeners may already refer to clusters that are still warming.
            let mut unconfirmed = self.unconfirmed.clone();
            let unanswered = self.unanswered.iter().flat_map(|response| &response.resources);
            unconfirmed.extend(unanswered.map(|resource| (ResourceId::read(resource).name, resource.clone())));
            Arc::new(Section::new(TypeResources {
                type_url: type_url.to_owned(),
                accepted: self.accepted.values().cloned().collect(),
                unconfirmed: unconfirmed.into_values().collect(),
            }))
        }))
    }
}
