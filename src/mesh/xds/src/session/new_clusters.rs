//! Keeps back the listeners, filters and routes that name a cluster which the proxy cannot use yet. They would fail calls.
//!
//! No timer ends this wait. Envoy itself limits how long a cluster warms, and then answers.

use std::sync::Arc;

use memchr::memmem::Finder;

use super::{Offer, SMALL_LEN_MAX, Session};
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint};

impl Session {
    /// Whether the next response of this type has to wait. Permissions never do.
    pub(super) fn would_overtake_cluster(&mut self, ty: ResourceType, offer: &Offer) -> bool {
        if !ty.is_part_of_listeners() || !self.type_state(ty).has_upserts(offer.resources(ty)) {
            return false;
        }
        // An Envoy that reconnects while clusters warm says which it has only afterwards.
        if self.is_resumed && !self.type_state(Cluster).is_opened() {
            return true;
        }
        let names = self.list_unusable_clusters(offer);
        if names.is_empty() || names.len() > SMALL_LEN_MAX {
            return !names.is_empty();
        }
        let finders = Vec::from_iter(names.iter().map(|name| Finder::new(name.as_bytes())));
        let due = self.type_state(ty).difference(offer.resources(ty));
        let mut bodies = due.replacements.iter().chain(&due.others).map(|entry| entry.resource.body.bytes());
        bodies.any(|body| finders.iter().any(|name| name.find(&body).is_some()))
    }

    /// The wanted clusters of which the proxy has acknowledged no version, and those whose first endpoints are unsent. Envoy
    /// acknowledges a cluster without endpoints if these take too long.
    fn list_unusable_clusters(&mut self, offer: &Offer) -> Vec<Arc<str>> {
        let mut names = Vec::from_iter(self.type_state(Cluster).in_flight().list_new().cloned());
        names.retain(|name| offer.resources(Cluster).get(name).is_some());
        for ty in [Cluster, Endpoint] {
            let state = self.type_state(ty);
            let others = &state.difference(offer.resources(ty)).others;
            let due = Vec::from_iter(others.iter().map(|entry| Arc::clone(&entry.resource.name)));
            names.extend(due.into_iter().filter(|name| state.version(name).is_none()));
        }
        names
    }
}
