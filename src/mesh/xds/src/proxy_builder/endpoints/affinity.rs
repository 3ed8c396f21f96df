//! Finds the labels of a proxy that affinity tags read. Proxies with the same values share their endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::registry::MESH_LOAD_BALANCING_STRATEGY;
use model::{Kri, Labels};
use policy::{ResourceRule, ResourceRules};

use crate::generators::outbound::Endpoint;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::policy_inputs::hash_destination_rules;
use crate::proxy_config::digest::{InputsHash, digest};

/// The load balancing rules of a proxy, with their affinity tags.
#[derive(Debug)]
pub(crate) struct Affinity {
    rules: Arc<ResourceRules>,
    hash: InputsHash,
    tags: BTreeSet<String>,
}

impl Affinity {
    /// `None` without rules for load balancing.
    pub(super) fn for_proxy(proxy: &ProxyContext<'_>) -> Option<Arc<Self>> {
        let rules = &proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY).filter(|rules| !rules.to.is_empty())?.to;
        let hash = hash_destination_rules(rules);
        Some(proxy.shared().affinities.get_or_make(hash, || Self {
            rules: Arc::clone(rules),
            hash,
            tags: rules.iter().flat_map(|(_, rule)| tags(rule)).map(str::to_owned).collect(),
        }))
    }

    /// Proxies with the same key have the same rules, and the same [`Self::labels_for`] for each destination.
    pub(super) fn key(&self, proxy: &ProxyContext<'_>) -> InputsHash {
        digest((self.hash, self.tags.iter().map(|tag| proxy.labels().get(tag)).collect::<Vec<_>>()))
    }

    /// The only labels of the proxy that policies may read for these endpoints of a port. A label that no endpoint has
    /// makes no difference, so all nodes without an instance of a service share its endpoints.
    pub(super) fn labels_for(&self, proxy: &ProxyContext<'_>, port: &Kri, endpoints: &[Endpoint]) -> Labels {
        let named = self.rules.for_destination(port).into_iter().flat_map(|rule| tags(rule));
        let own = named.filter_map(|tag| proxy.labels().get_key_value(tag));
        let shared = own.filter(|(key, value)| endpoints.iter().any(|endpoint| endpoint.tags.get(*key) == Some(value)));
        shared.map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

fn tags(rule: &ResourceRule) -> impl Iterator<Item = &str> {
    let list = rule.conf.value()["localityAwareness"]["localZone"]["affinityTags"].as_array();
    list.into_iter().flatten().filter_map(|tag| tag["key"].as_str())
}
