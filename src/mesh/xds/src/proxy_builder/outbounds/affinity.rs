//! Finds the labels of a proxy that affinity tags read. Proxies with the same values share their endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::registry::MESH_LOAD_BALANCING_STRATEGY;
use model::{Kri, Labels};
use policy::{ResourceRule, ResourceRules};

use crate::proxy_builder::context::ProxyContext;

/// The affinity tags in the rules of a proxy.
#[derive(Debug)]
pub(crate) struct Affinity {
    rules: Arc<ResourceRules>,
    tags: BTreeSet<String>,
}

impl Affinity {
    /// `None` without policies for load balancing.
    pub(super) fn of(proxy: &ProxyContext<'_>) -> Option<Arc<Self>> {
        let rules = &proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY)?.to;
        Some(proxy.view.cache.affinity(Arc::as_ptr(rules) as usize, || Self {
            rules: Arc::clone(rules),
            tags: rules.iter().flat_map(|(_, rule)| tags(rule)).map(str::to_owned).collect(),
        }))
    }

    /// Proxies with the same key have the same [`Self::labels_for`] for each destination.
    pub(super) fn key<'a>(&self, proxy: &'a ProxyContext<'_>) -> Vec<Option<&'a str>> {
        self.tags.iter().map(|tag| proxy.tag(tag)).collect()
    }

    /// The only labels of the proxy that policies may read for the endpoints of a destination.
    pub(super) fn labels_for(&self, proxy: &ProxyContext<'_>, port: &Kri) -> Labels {
        let named = self.rules.for_destination(port).into_iter().flat_map(|rule| tags(rule));
        named.filter_map(|tag| Some((tag.to_owned(), proxy.tag(tag)?.to_owned()))).collect()
    }
}

impl ProxyContext<'_> {
    fn tag(&self, key: &str) -> Option<&str> {
        self.entry.resource.meta.labels.get(key).map(String::as_str)
    }
}

fn tags(rule: &ResourceRule) -> impl Iterator<Item = &str> {
    let list = rule.conf.value()["localityAwareness"]["localZone"]["affinityTags"].as_array();
    list.into_iter().flatten().filter_map(|tag| tag["key"].as_str())
}
