//! Answers Envoy's subscriptions to withheld parts, and adds the withheld resources to its requests.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;

use super::{FilterAction, OWN_NONCE, ServiceFilter, UNPROVEN};
use crate::messages::{DiscoveryRequest, DiscoveryResponse};
use crate::on_demand::resources::{Kind, ResourceKey};
use crate::on_demand::withheld::PartState;

impl ServiceFilter {
    /// Takes a `DeltaDiscoveryRequest` of Envoy. The control plane ignores the nonces that are not its own.
    pub(crate) fn read_request(&mut self, encoded: Bytes) {
        let mut request = DiscoveryRequest::decode(encoded.clone()).unwrap_or_default();
        let Some(kind) = Kind::parse(&request.type_url) else {
            return self.actions.push(FilterAction::ToControlPlane(encoded));
        };
        let is_first = !self.stream.opened.contains(&kind);
        if Kind::PARTS.contains(&kind) {
            self.answer_subscriptions(kind, &mut request, is_first);
        }
        self.read_answer(&request);
        self.send_request(kind, request);
        if is_first && kind == Kind::Listener {
            self.open_unused_types();
        }
        self.advance();
    }

    fn answer_subscriptions(&mut self, kind: Kind, request: &mut DiscoveryRequest, is_first: bool) {
        if is_first {
            let subscribed: BTreeSet<_> = request.subscribe.iter().collect();
            self.given.retain(|(own, name), _| *own != kind || subscribed.contains(name));
        }
        for name in &request.unsubscribe {
            self.given.remove(&(kind, name.clone()));
            self.stream.rejected.remove(&(kind, name.clone()));
            self.stop_waiting_for(&(kind, name.clone()));
        }
        request.unsubscribe.retain(|name| !self.withheld.has_part(&(kind, name.clone())));
        let mut response = DiscoveryResponse::default();
        request.subscribe.retain(|name| {
            match self.withheld.take_part(&(kind, name.clone())) {
                None => return true,
                Some(PartState::Unanswered) => {}
                Some(PartState::Removed) => response.removed.push(name.clone()),
                Some(PartState::Stored(resource)) => response.resources.push(resource),
            }
            // The control plane would answer a repeated subscription with the same resource.
            is_first
        });
        self.send_withheld(kind, response.resources, response.removed);
    }

    fn read_answer(&mut self, request: &DiscoveryRequest) {
        self.track_rejections(request);
        let held = self.stream.unanswered.remove(&request.nonce).flatten();
        match (held, request.rejection(), request.nonce.starts_with(OWN_NONCE)) {
            (Some(addresses), None, _) => self.passthrough.accept(addresses),
            (Some(_), Some(_), false) => {
                self.passthrough.repeat_update();
                self.update_passthrough();
            }
            (Some(_), Some(_), true) => {
                self.passthrough.reject();
                self.load_needed();
            }
            (None, Some(why), true) if !request.nonce.ends_with(UNPROVEN) => {
                self.actions.push(FilterAction::Reconnect(why))
            }
            (None, ..) => {}
        }
    }

    fn track_rejections(&mut self, answer: &DiscoveryRequest) {
        let Some(resources) = self.stream.sent_services.remove(&answer.nonce) else { return };
        let rejected = &mut self.stream.rejected;
        if answer.error.is_some() {
            rejected.extend(resources);
            self.withheld.fallbacks.keep_all();
        } else {
            resources.iter().for_each(|resource| _ = rejected.remove(resource));
        }
        self.withheld.has_rejections = !rejected.is_empty();
    }

    /// Tells the control plane which parts the filter has begun or ceased to need.
    pub(super) fn send_subscription_changes(&mut self) {
        let changes = self.withheld.take_changes();
        for kind in Kind::PARTS {
            let select = |parts: &BTreeSet<ResourceKey>| -> Vec<_> {
                parts.iter().filter(|(own, _)| *own == kind).map(|(_, name)| name.clone()).collect()
            };
            let subscribe = select(&changes.added);
            let unsubscribe = select(&changes.removed);
            let type_url = kind.type_url().to_owned();
            if !self.stream.opened.contains(&kind) {
                if !subscribe.is_empty() {
                    self.send_request(kind, DiscoveryRequest { type_url, ..Default::default() });
                }
            } else if !subscribe.is_empty() || !unsubscribe.is_empty() {
                self.send_request(kind, DiscoveryRequest { type_url, subscribe, unsubscribe, ..Default::default() });
            }
        }
    }

    /// Envoy sends no request for a type of which it has no resource.
    fn open_unused_types(&mut self) {
        for kind in Kind::PARTS {
            let is_unused = !self.stream.opened.contains(&kind) && !self.given.keys().any(|(own, _)| *own == kind);
            if is_unused && self.withheld.list_subscriptions(kind).next().is_some() {
                self.send_request(
                    kind,
                    DiscoveryRequest { type_url: kind.type_url().to_owned(), ..Default::default() },
                );
            }
        }
    }

    /// The first request for a type has all subscriptions and versions.
    fn send_request(&mut self, kind: Kind, mut request: DiscoveryRequest) {
        if self.stream.opened.insert(kind) {
            request.subscribe.extend(self.withheld.list_subscriptions(kind));
            request.initial_versions.extend(self.withheld.list_versions(kind));
            request.initial_versions.extend(self.stream.early_versions.remove(&kind).into_iter().flatten());
        }
        self.actions.push(FilterAction::ToControlPlane(request.encode_to_vec().into()));
    }
}
