//! Filters the delta xDS streams of one Envoy, and sends it withheld resources when it needs them. It does no I/O.

mod requests;
mod responses;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use model::envoy::on_demand::is_service_in_mesh;
use prost::Message;

use super::passthrough::Passthrough;
use super::resources::{Kind, LoadRules, ResourceKey, list_mentions};
use super::withheld::WithheldResources;
use crate::messages::{DiscoveryResponse, ResourceId};

/// Starts the nonces of the responses that the filter makes.
const OWN_NONCE: &str = "on-demand-";
/// Ends the nonce if the response follows previous versions of its resources, so that Envoy may reject it.
const UNPROVEN: &str = "-unproven";

/// The actions that the owner of the filter must take, in this order.
#[derive(Debug)]
pub(crate) enum FilterAction {
    /// Send this `DeltaDiscoveryResponse`.
    ToEnvoy(Bytes),
    /// Send this `DeltaDiscoveryRequest`.
    ToControlPlane(Bytes),
    /// Envoy has rejected a withheld resource for this reason, although it has accepted the sample. End the stream: on the next one,
    /// the control plane sends the resource again, gets the rejection itself, and diagnoses it.
    Reconnect(String),
    /// No service has these addresses any more.
    Forget(BTreeSet<SocketAddr>),
}

/// The state of one Envoy process.
#[derive(Default)]
pub(crate) struct ServiceFilter {
    rules: LoadRules,
    /// The addresses that the workload has used.
    used: BTreeSet<SocketAddr>,
    /// Whether a used service waits for the control plane to send the rest of it.
    has_incomplete: bool,
    /// The address of each listener of a service, withheld or not.
    addresses: BTreeMap<String, SocketAddr>,
    withheld: WithheldResources,
    /// The resources that Envoy has got, each with the texts in it that may name a cluster.
    given: BTreeMap<ResourceKey, BTreeSet<String>>,
    passthrough: Passthrough,
    /// The listeners that are being loaded, by their addresses, each with its resources that have not been sent yet.
    loading: BTreeMap<SocketAddr, BTreeSet<ResourceKey>>,
    has_unloaded_changed: bool,
    stream: StreamState,
    /// The `system_version_info` of the last response.
    revision: String,
    last_nonce: u64,
    actions: Vec<FilterAction>,
}

/// Listeners, filters and routes pass these three queues in order. Other types overtake them, as at the control plane.
#[derive(Default)]
struct StreamState {
    /// Responses that wait until a load has ended. So a change reaches Envoy after the version that it replaces, and Envoy can
    /// keep that if it rejects the change.
    incoming: VecDeque<(Kind, DiscoveryResponse)>,
    /// Responses that wait until `warming` is empty.
    outgoing: VecDeque<(Kind, DiscoveryResponse)>,
    /// The nonces of the sent responses, each with the held addresses if it updates the passthrough.
    unanswered: BTreeMap<String, Option<BTreeSet<SocketAddr>>>,
    /// The resources of services in each unanswered response, by its nonce.
    sent_services: BTreeMap<String, Vec<ResourceKey>>,
    /// The resources of services whose last response Envoy has rejected.
    rejected: BTreeSet<ResourceKey>,
    /// The loaded clusters whose endpoints have not been sent yet.
    warming: BTreeSet<String>,
    /// The types for which the control plane has got a request.
    opened: BTreeSet<Kind>,
    /// The versions that were loaded before the first request of their type. Envoy may have sent that without them.
    early_versions: BTreeMap<Kind, BTreeMap<String, String>>,
}

impl ServiceFilter {
    /// Begins a stream, and loads the services at `used` that were requested meanwhile.
    pub(crate) fn open_stream(&mut self, used: &BTreeSet<SocketAddr>) {
        if !self.stream.sent_services.is_empty() {
            self.withheld.fallbacks.keep_all();
        }
        if std::mem::take(&mut self.stream).unanswered.values().any(Option::is_some) {
            self.passthrough.repeat_update();
        }
        self.actions.clear();
        self.update_passthrough();
        self.mark_used(used);
    }

    /// Loads the services at these addresses, and withholds none there until it is deleted.
    pub(crate) fn mark_used(&mut self, addresses: &BTreeSet<SocketAddr>) {
        self.used.extend(addresses);
        self.load_needed();
        self.advance();
    }

    /// Whether Envoy is loading a service. Its stream must then stay open, also without a control plane.
    pub(crate) fn is_loading(&self) -> bool {
        !self.stream.outgoing.is_empty() || self.stream.unanswered.keys().any(|nonce| nonce.starts_with(OWN_NONCE))
    }

    /// Gives up the running loads, so that the stream can end.
    pub(crate) fn stop_waiting(&mut self) {
        self.stream.warming.clear();
        self.stream.unanswered.retain(|nonce, _| !nonce.starts_with(OWN_NONCE));
        self.advance();
    }

    pub(crate) fn take_actions(&mut self) -> Vec<FilterAction> {
        std::mem::take(&mut self.actions)
    }

    /// The addresses whose listeners Envoy does not run yet, if they have changed since the last call.
    pub(crate) fn take_unloaded(&mut self) -> Option<BTreeSet<SocketAddr>> {
        let withheld = self.withheld.list_listeners().map(|(_, address)| address);
        std::mem::take(&mut self.has_unloaded_changed).then(|| withheld.chain(self.loading.keys().copied()).collect())
    }

    fn may_withhold(&self, listener: &str, address: SocketAddr) -> bool {
        self.rules.allow(listener) && !self.used.contains(&address) && self.passthrough.can_hold(address)
    }

    /// Loads what may no longer be withheld.
    fn load_needed(&mut self) {
        self.load_clusters(self.withheld.list_clusters().filter(|name| !self.rules.allow(name)).cloned().collect());
        let needed = self.withheld.list_listeners().filter(|(name, address)| !self.may_withhold(name, *address));
        // An incomplete service would delay all other loads, and its connections are held anyway.
        let (ready, incomplete): (Vec<_>, Vec<_>) = needed.partition(|(name, address)| {
            !self.rules.allow(name) || !self.passthrough.can_hold(*address) || self.withheld.is_complete(name)
        });
        self.has_incomplete = !incomplete.is_empty();
        let names: Vec<_> = ready.into_iter().map(|(name, _)| name.clone()).collect();
        let listeners = names.into_iter().filter_map(|name| self.start_loading(name)).collect();
        self.send_withheld(Kind::Listener, listeners, Vec::new());
    }

    /// Returns the listener, if it was withheld.
    fn start_loading(&mut self, name: String) -> Option<Bytes> {
        let (mut listener, resource) = self.withheld.take_listener(&name)?;
        listener.parts.insert((Kind::Listener, name));
        self.loading.insert(listener.address, listener.parts);
        Some(resource)
    }

    fn load_clusters(&mut self, names: BTreeSet<String>) {
        let clusters = names.iter().filter_map(|name| self.withheld.take_cluster(name)).collect();
        self.stream.warming.extend(names);
        self.send_withheld(Kind::Cluster, clusters, Vec::new());
    }

    /// Sends the passthrough alone, so that a rejection can only concern it.
    fn update_passthrough(&mut self) {
        let listeners = self.passthrough.take_update();
        self.send_own(Kind::Listener, listeners, Vec::new(), "");
    }

    /// Sends resources that were withheld. Those that Envoy may reject follow their previous versions.
    fn send_withheld(&mut self, kind: Kind, mut resources: Vec<Bytes>, removed: Vec<String>) {
        let mut unproven = Vec::new();
        for resource in &mut resources {
            if let Some(previous) = self.withheld.fallbacks.take(&(kind, ResourceId::read(resource).name)) {
                unproven.push(std::mem::replace(resource, previous));
            }
        }
        self.send_own(kind, resources, removed, "");
        self.send_own(kind, unproven, Vec::new(), UNPROVEN);
    }

    fn send_own(&mut self, kind: Kind, resources: Vec<Bytes>, removed: Vec<String>, suffix: &str) {
        if !resources.is_empty() || !removed.is_empty() {
            if !self.stream.opened.contains(&kind) {
                let versions = resources.iter().map(|it| ResourceId::read(it)).map(|id| (id.name, id.version));
                self.stream.early_versions.entry(kind).or_default().extend(versions);
            }
            self.last_nonce += 1;
            let response = DiscoveryResponse {
                system_version: self.revision.clone(),
                type_url: kind.type_url().to_owned(),
                nonce: format!("{OWN_NONCE}{}{suffix}", self.last_nonce),
                resources,
                removed,
                ..DiscoveryResponse::default()
            };
            self.send(kind, response);
        }
    }

    /// Sends a response after the withheld clusters that it names.
    fn send(&mut self, kind: Kind, response: DiscoveryResponse) {
        let mut clusters = BTreeSet::new();
        for name in &response.removed {
            self.given.remove(&(kind, name.clone()));
        }
        for resource in &response.resources {
            let mentions = if kind.uses_clusters() { list_mentions(resource) } else { BTreeSet::new() };
            clusters.extend(mentions.iter().flat_map(|text| self.withheld.find_clusters(text)).map(str::to_owned));
            self.given.insert((kind, ResourceId::read(resource).name), mentions);
        }
        if kind.uses_clusters() {
            self.load_clusters(clusters);
            self.stream.outgoing.push_back((kind, response));
        } else {
            self.emit(kind, &response);
        }
    }

    fn emit(&mut self, kind: Kind, response: &DiscoveryResponse) {
        let sent = response.resources.iter().map(|resource| ResourceId::read(resource).name);
        let mut has_passthrough = false;
        for name in sent.chain(response.removed.iter().cloned()) {
            has_passthrough |= kind == Kind::Listener && Passthrough::has_name(&name);
            if is_service_in_mesh(&name) && kind != Kind::Endpoints {
                self.stream.sent_services.entry(response.nonce.clone()).or_default().push((kind, name.clone()));
            }
            self.stop_waiting_for(&(kind, name));
        }
        if kind.uses_clusters() {
            let held = has_passthrough.then(|| self.passthrough.list_addresses());
            self.stream.unanswered.insert(response.nonce.clone(), held);
        }
        self.actions.push(FilterAction::ToEnvoy(response.encode_to_vec().into()));
    }

    fn stop_waiting_for(&mut self, resource: &ResourceKey) {
        if resource.0 == Kind::Endpoints {
            self.stream.warming.remove(&resource.1);
        } else {
            self.loading.values_mut().for_each(|unsent| _ = unsent.remove(resource));
        }
    }

    /// Moves the responses through their queues, and ends the loads that are complete.
    fn advance(&mut self) {
        let mut has_retried = false;
        loop {
            if let Some((kind, response)) = self.stream.outgoing.pop_front_if(|_| self.stream.warming.is_empty()) {
                self.emit(kind, &response);
            } else if !self.is_loading()
                && let Some((kind, response)) = self.stream.incoming.pop_front()
            {
                self.filter_response(kind, response);
            } else if self.has_incomplete && !std::mem::replace(&mut has_retried, true) {
                self.load_needed();
            } else {
                break;
            }
        }
        if self.stream.outgoing.is_empty() && self.stream.sent_services.is_empty() && self.stream.rejected.is_empty() {
            self.withheld.fallbacks.forget_unneeded();
        }
        if self.stream.outgoing.is_empty() && self.stream.unanswered.is_empty() {
            self.has_unloaded_changed |= self.loading.extract_if(.., |_, unsent| unsent.is_empty()).count() > 0;
        }
    }
}
