//! Takes the resources that Envoy does not need out of the responses of the control plane.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::envoy::on_demand::is_service_in_mesh;
use prost::Message;

use super::{FilterAction, ServiceFilter};
use crate::messages::{DiscoveryRequest, DiscoveryResponse, RUNTIME, ResourceId};
use crate::on_demand::resources::{Kind, LoadRules, ServiceListener, is_ready_with_endpoints};

impl ServiceFilter {
    /// Takes a `DeltaDiscoveryResponse` of the control plane or the cache.
    pub(crate) fn read_response(&mut self, encoded: Bytes) {
        let response = DiscoveryResponse::decode(encoded.clone()).unwrap_or_default();
        self.revision.clone_from(&response.system_version);
        match Kind::parse(&response.type_url) {
            Some(kind) if kind.uses_clusters() => self.stream.incoming.push_back((kind, response)),
            Some(kind) => self.filter_response(kind, response),
            None => {
                self.actions.push(FilterAction::ToEnvoy(encoded));
                if let Some(layer) = response.resources.first().filter(|_| response.type_url == RUNTIME) {
                    self.rules = LoadRules::read(layer);
                    self.load_needed();
                }
            }
        }
        self.advance();
    }

    pub(super) fn filter_response(&mut self, kind: Kind, mut response: DiscoveryResponse) {
        match kind {
            Kind::Cluster => self.filter_clusters(&mut response),
            Kind::Listener => {
                // The services that a new passthrough cannot hold are loaded before it.
                self.passthrough.take_listeners(&mut response.resources, &response.removed);
                self.load_needed();
                if self.is_loading() {
                    return self.stream.incoming.push_front((kind, response));
                }
                self.filter_listeners(&mut response);
            }
            Kind::Endpoints | Kind::Filter | Kind::Routes => {
                if self.filter_parts(kind, &mut response) {
                    let ack =
                        DiscoveryRequest { type_url: response.type_url, nonce: response.nonce, ..Default::default() };
                    return self.actions.push(FilterAction::ToControlPlane(ack.encode_to_vec().into()));
                }
            }
        }
        // As Envoy does, the filter subscribes to the parts of a resource before that is answered.
        self.send_subscription_changes();
        self.send(kind, response);
    }

    fn filter_clusters(&mut self, response: &mut DiscoveryResponse) {
        response.removed.iter().for_each(|name| self.withheld.remove(Kind::Cluster, name));
        let mentions: BTreeSet<&str> = self.given.values().flatten().map(String::as_str).collect();
        response.resources.retain(|resource| {
            let name = ResourceId::read(resource).name;
            let is_needed = !self.rules.allow(&name)
                || [Kind::Cluster, Kind::Endpoints].iter().any(|kind| self.given.contains_key(&(*kind, name.clone())))
                || mentions.range(name.as_str()..).next().is_some_and(|text| text.starts_with(&name))
                || !is_ready_with_endpoints(resource);
            if is_needed {
                self.withheld.take_cluster(&name);
                self.withheld.fallbacks.take(&(Kind::Cluster, name));
            } else {
                self.withheld.insert_cluster(name, resource);
            }
            is_needed
        });
    }

    fn filter_listeners(&mut self, response: &mut DiscoveryResponse) {
        self.forget_removed(response);
        for name in &response.removed {
            self.withheld.remove(Kind::Listener, name);
            self.passthrough.remove_address(name);
            self.loading.retain(|_, unsent| !unsent.iter().any(|(_, part)| part.split('/').next() == Some(name)));
        }
        response.resources.retain(|resource| {
            let name = ResourceId::read(resource).name;
            let Some(listener) = self.read_unneeded_listener(&name, resource) else {
                self.withheld.remove(Kind::Listener, &name);
                self.passthrough.remove_former_address(&name, resource);
                return true;
            };
            self.passthrough.add_address(name.clone(), listener.address);
            self.withheld.insert_listener(name, listener, resource);
            false
        });
        response.resources.splice(..0, self.passthrough.take_update());
        self.has_unloaded_changed = true;
    }

    /// Forgets the use of the addresses that no service has after this response.
    fn forget_removed(&mut self, response: &DiscoveryResponse) {
        let mut freed = BTreeSet::from_iter(response.removed.iter().filter_map(|name| self.addresses.remove(name)));
        for resource in &response.resources {
            let name = ResourceId::read(resource).name;
            if let Some(listener) = is_service_in_mesh(&name).then(|| ServiceListener::read(resource)).flatten() {
                freed.extend(self.addresses.insert(name, listener.address));
            }
        }
        freed.retain(|address| self.used.contains(address) && !self.addresses.values().any(|other| other == address));
        freed.iter().for_each(|address| _ = self.used.remove(address));
        if !freed.is_empty() {
            self.actions.push(FilterAction::Forget(freed));
        }
    }

    /// A removed listener of the same name may still drain, and must get changes of its parts.
    fn read_unneeded_listener(&self, name: &str, resource: &[u8]) -> Option<ServiceListener> {
        if !self.rules.allow(name) || self.given.contains_key(&(Kind::Listener, name.to_owned())) {
            return None;
        }
        let listener = ServiceListener::read(resource)?;
        let is_draining = listener.parts.iter().any(|part| self.given.contains_key(part));
        (!is_draining && self.may_withhold(name, listener.address)).then_some(listener)
    }

    /// Returns whether it has taken everything out of the response.
    fn filter_parts(&mut self, kind: Kind, response: &mut DiscoveryResponse) -> bool {
        let len = response.resources.len() + response.removed.len();
        response.removed.retain(|name| !self.withheld.update_part(&(kind, name.clone()), None));
        response.resources.retain(|it| !self.withheld.update_part(&(kind, ResourceId::read(it).name), Some(it)));
        len > 0 && response.resources.is_empty() && response.removed.is_empty()
    }
}
