//! Which labels of a proxy decide its endpoints. With affinity tags, the control plane keeps the endpoints of a service once for each
//! combination of their values. So the owner of a service must not be able to make them differ for all proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::Arc;

use model::Kri;
use model::registry::MESH_LOAD_BALANCING_STRATEGY;
use policy::{Policy, ResourceRule, ResourceRules};
use serde_json::Value;

use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::PolicyFault;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::{EndpointSet, MeshView};

/// For all copies of the endpoints that the affinity tags of one namespace, or of another zone, can cause.
const COPIES_BYTES_MAX: usize = 64 << 20;
/// What an encoded endpoint and an encoded tag need beside their texts.
const ENDPOINT_BYTES: usize = 96;
const TAG_BYTES: usize = 8;

/// For each tag, the values that endpoints have.
type Values = BTreeMap<String, BTreeSet<String>>;

/// The affinity tags in the rules of a proxy, for one view.
#[derive(Debug, Default)]
pub(crate) struct Affinity {
    rules: Arc<ResourceRules>,
    /// The tags that the operator and the namespace of the proxy have named.
    trusted_tags: BTreeSet<String>,
    /// The ports whose tags a producer has named. Other values match no endpoint, so they are as good as none.
    ports: BTreeMap<Kri, Values>,
    /// The same for all these ports together, and its hash.
    all: Values,
    hash: InputsHash,
    pub(super) faults: BTreeSet<PolicyFault>,
}

impl Affinity {
    /// `None` without policies for load balancing.
    pub(super) fn of(proxy: &ProxyContext<'_>) -> Option<Arc<Self>> {
        let rules = &proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY)?.to;
        Some(proxy.view.cache.affinity(Arc::as_ptr(rules) as usize, || Self::new(proxy.view, rules)))
    }

    fn new(view: &MeshView, rules: &Arc<ResourceRules>) -> Self {
        let (mut made, mut used) = (Self { rules: Arc::clone(rules), ..Self::default() }, BTreeMap::new());
        for (_, rule) in rules.iter() {
            let producer = producer_of_tags(rule).filter(|_| !view.settings().trusts_producers);
            let Some((policy, service)) = producer.zip(view.endpoints_of(&rule.resource.key)) else {
                made.trusted_tags.extend(tags(rule.conf.value()).map(str::to_owned));
                continue;
            };
            let is_own = |port: &Kri| rules.for_destination(port).is_some_and(|own| Arc::ptr_eq(own, rule));
            for port in service.ports.iter().filter(|port| is_own(&port.port.kri)) {
                let of_owner = used.entry(view.settings().owner_of(&policy.kri)).or_default();
                let values = fitting_values(rule, &port.endpoints, of_owner);
                made.faults.extend(values.is_none().then(|| fault(policy)));
                made.ports.insert(port.port.kri.clone(), values.unwrap_or_default());
            }
        }
        for (tag, values) in made.ports.values().flatten() {
            made.all.entry(tag.clone()).or_default().extend(values.iter().cloned());
        }
        Self { hash: digest(&made.all), ..made }
    }

    /// Proxies with the same key have the same [`Self::labels_for`] for each destination, in each view that has this key.
    pub(super) fn key(&self, proxy: &ProxyContext<'_>) -> impl Hash {
        let trusted: Vec<_> = self.trusted_tags.iter().map(|tag| proxy.tag(tag)).collect();
        let matching: Vec<_> =
            self.all.keys().map(|tag| proxy.tag(tag).filter(|value| has(&self.all, tag, value))).collect();
        (self.hash, trusted, matching)
    }

    /// The only labels of the proxy that policies may read for the endpoints of a destination.
    pub(super) fn labels_for(&self, proxy: &ProxyContext<'_>, port: &Kri) -> model::Labels {
        let named = self.rules.for_destination(port).into_iter().flat_map(|rule| tags(rule.conf.value()));
        let counts = |(tag, value): &(&str, &str)| {
            self.ports.get(port).map_or_else(|| self.trusted_tags.contains(*tag), |values| has(values, tag, value))
        };
        named
            .filter_map(|tag| Some((tag, proxy.tag(tag)?)))
            .filter(counts)
            .map(|(tag, value)| (tag.to_owned(), value.to_owned()))
            .collect()
    }
}

impl ProxyContext<'_> {
    fn tag(&self, key: &str) -> Option<&str> {
        self.entry.resource.meta.labels.get(key).map(String::as_str)
    }
}

fn has(values: &Values, tag: &str, value: &str) -> bool {
    values.get(tag).is_some_and(|values| values.contains(value))
}

fn tags(conf: &Value) -> impl Iterator<Item = &str> {
    let list = conf["localityAwareness"]["localZone"]["affinityTags"].as_array();
    list.into_iter().flatten().filter_map(|tag| tag["key"].as_str())
}

/// The policy that the affinity tags of a rule come from, if it is that of a producer.
fn producer_of_tags(rule: &ResourceRule) -> Option<&Policy> {
    let item = rule.origin.iter().rfind(|item| tags(&item.policy.spec.to[item.rule_index].conf).next().is_some())?;
    item.policy.producer().map(|_| &*item.policy)
}

/// The values of the affinity tags in a set; `None` if a copy for each combination does not fit beside the `used` bytes.
fn fitting_values(rule: &ResourceRule, set: &EndpointSet, used: &mut usize) -> Option<Values> {
    if *used > COPIES_BYTES_MAX {
        return None;
    }
    let of_tag = |tag| set.endpoints.iter().filter_map(|endpoint| endpoint.tags.get(tag)).cloned().collect();
    let values: Values = tags(rule.conf.value()).map(|tag| (tag.to_owned(), of_tag(tag))).collect();
    let all_tags = set.endpoints.iter().flat_map(|endpoint| endpoint.tags.iter());
    // Each tag is in two namespaces of the metadata.
    let of_tags: usize = all_tags.map(|(tag, value)| 2 * (TAG_BYTES + tag.len() + value.len())).sum();
    // A proxy has one of the values of each tag, or none. The copy without any exists anyway.
    let copies = values.values().map(|values| values.len() + 1).fold(1, usize::saturating_mul) - 1;
    *used = used.saturating_add(copies.saturating_mul(of_tags + ENDPOINT_BYTES * set.endpoints.len()));
    (*used <= COPIES_BYTES_MAX).then_some(values)
}

fn fault(policy: &Policy) -> PolicyFault {
    let message = format!(
        "its affinity tags are left out for some ports: the endpoints are copied for each combination of their values, and the owner of \
         services may have {} MiB of such copies. Use tags with fewer values, or write it in the namespace of the control plane",
        COPIES_BYTES_MAX >> 20
    );
    PolicyFault { key: policy.resource.key.clone(), message }
}
