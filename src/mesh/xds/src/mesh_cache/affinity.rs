//! Finds the labels of a proxy that affinity tags read. Proxies with the same values share their endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Kri, Labels};
use policy::{ResourceRule, ResourceRules};

use crate::generators::outbound::Endpoint;
use crate::proxy_config::digest::{InputsHash, digest};

/// The load balancing rules of a proxy, with their affinity tags.
#[derive(Debug)]
pub(crate) struct Affinity {
    rules: Arc<ResourceRules>,
    hash: InputsHash,
    tags: BTreeSet<String>,
}

impl Affinity {
    /// `hash` is that of the rules.
    pub(crate) fn new(rules: &Arc<ResourceRules>, hash: InputsHash) -> Self {
        Self {
            rules: Arc::clone(rules),
            hash,
            tags: rules.iter().flat_map(|(_, rule)| tags(rule)).map(str::to_owned).collect(),
        }
    }

    /// Proxies with the same key have the same rules, and the same [`Self::labels_for`] for each destination.
    pub(crate) fn key(&self, proxy: &Labels) -> InputsHash {
        digest((self.hash, self.tags.iter().map(|tag| proxy.get(tag)).collect::<Vec<_>>()))
    }

    /// The only labels of the proxy that policies may read for these endpoints of a port. A label that no endpoint has
    /// makes no difference, so all nodes without an instance of a service share its endpoints.
    pub(crate) fn labels_for(&self, proxy: &Labels, port: &Kri, endpoints: &[Endpoint]) -> Labels {
        let named = self.rules.for_destination(port).into_iter().flat_map(|rule| tags(rule));
        let own = named.filter_map(|tag| proxy.get_key_value(tag));
        let shared = own.filter(|(key, value)| endpoints.iter().any(|endpoint| endpoint.tags.get(*key) == Some(value)));
        shared.map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

fn tags(rule: &ResourceRule) -> impl Iterator<Item = &str> {
    let list = rule.conf.value()["localityAwareness"]["localZone"]["affinityTags"].as_array();
    list.into_iter().flatten().filter_map(|tag| tag["key"].as_str())
}
