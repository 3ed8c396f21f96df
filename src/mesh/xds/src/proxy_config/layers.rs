//! Lists of resources in layers: shared lists and those of one proxy are combined without copying, and
//! shared lists are skipped when two configurations are compared.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::{ProxyResource, ProxyValues, VersionedResource, memory};

/// An immutable list of resources of one type, ordered by unique name. Clones share the data.
///
/// Most lists are empty. These are `None`: all threads would compete for the reference count of an empty `Arc`.
#[derive(Clone, Debug, Default)]
pub struct Layer(Option<Arc<LayerData>>);

#[derive(Debug, PartialEq, Eq)]
struct LayerData {
    /// The sum for all entries, computed once for all proxies that share them.
    estimated_memory: usize,
    entries: Box<[VersionedResource]>,
}

impl Layer {
    /// The entries must be ordered by their unique names.
    pub(crate) fn from_ordered(entries: Vec<VersionedResource>) -> Self {
        let estimated_memory = entries.iter().map(|entry| memory::estimate(&entry.resource)).sum();
        Self((!entries.is_empty()).then(|| Arc::new(LayerData { estimated_memory, entries: entries.into() })))
    }

    pub fn entries(&self) -> &[VersionedResource] {
        self.0.as_ref().map_or(&[], |data| &data.entries)
    }

    /// The resource of this name.
    pub fn get(&self, name: &str) -> Option<&VersionedResource> {
        let at = self.entries().binary_search_by(|entry| (*entry.resource.name).cmp(name)).ok()?;
        self.entries().get(at)
    }

    /// Whether both are the same list, or both are empty. Does not compare resources.
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    /// Replaces the list by `former` if both are equal, so that later comparisons are cheap.
    fn reuse(&mut self, former: &Self) {
        if !self.is_same(former) && self.0 == former.0 {
            self.clone_from(former);
        }
    }

    /// Calls `differs` for each name whose version differs, or that only one list has.
    pub fn compare<'a>(&'a self, other: &'a Self, mut differs: impl FnMut(&'a Arc<str>)) {
        if self.is_same(other) {
            return;
        }
        let mut ours = self.entries();
        let mut theirs = other.entries();
        loop {
            match (ours.split_first(), theirs.split_first()) {
                (Some((a, after_a)), Some((b, after_b))) => {
                    let name = &a.resource.name;
                    let other_name = &b.resource.name;
                    // Most resources are shared, so their names need no comparison.
                    if Arc::ptr_eq(&a.resource, &b.resource) || name == other_name {
                        if a.version != b.version {
                            differs(name);
                        }
                        (ours, theirs) = (after_a, after_b);
                    } else if name < other_name {
                        differs(name);
                        ours = after_a;
                    } else {
                        differs(other_name);
                        theirs = after_b;
                    }
                }
                (Some((one, rest)), None) => {
                    differs(&one.resource.name);
                    ours = rest;
                }
                (None, Some((one, rest))) => {
                    differs(&one.resource.name);
                    theirs = rest;
                }
                (None, None) => return,
            }
        }
    }
}

/// If a name occurs twice, the later resource wins.
impl FromIterator<VersionedResource> for Layer {
    fn from_iter<I: IntoIterator<Item = VersionedResource>>(entries: I) -> Self {
        let by_name: BTreeMap<_, _> = entries.into_iter().map(|e| (Arc::clone(&e.resource.name), e)).collect();
        Self::from_ordered(by_name.into_values().collect())
    }
}

/// Number of layers in a configuration.
const LAYERS: usize = 7;

/// All resources of one type. If several layers have the same name, the first one wins.
#[derive(Clone, Default)]
pub struct TypeConfig {
    layers: [Layer; LAYERS],
    /// `None` for a type without placeholders.
    values: Option<Arc<ProxyValues>>,
}

impl TypeConfig {
    /// Takes one layer for each part of a configuration, or fewer.
    pub(crate) fn new<'a>(layers: impl IntoIterator<Item = &'a Layer>) -> Self {
        let mut config = Self::default();
        layers.into_iter().enumerate().for_each(|(at, layer)| config.layers[at].clone_from(layer));
        config
    }

    /// The layer that takes precedence. In a generated configuration it has the outbounds, which many proxies share.
    pub fn first_layer(&self) -> &Layer {
        &self.layers[0]
    }

    /// Identifies the first layer as long as that exists.
    pub fn first_layer_address(&self) -> usize {
        self.layers[0].0.as_ref().map_or(0, |data| Arc::as_ptr(data).addr())
    }

    /// The same for the proxy with these values.
    pub(crate) fn with_values(self, values: &Arc<ProxyValues>) -> Self {
        Self { values: Some(Arc::clone(values)), ..self }
    }

    /// The values for the placeholders in the resources.
    pub fn values(&self) -> &Arc<ProxyValues> {
        self.values.as_ref().unwrap_or_else(|| ProxyValues::none())
    }

    /// The resource of this name.
    pub fn get(&self, name: &str) -> Option<ProxyResource<'_>> {
        Some(self.layers.iter().find_map(|layer| layer.get(name))?.for_proxy(self.values()))
    }

    /// The resources whose names start with `prefix`, ordered by name.
    pub(crate) fn list_with_prefix(&self, prefix: &str) -> Vec<ProxyResource<'_>> {
        let matching = self.layers.iter().map(Layer::entries).flat_map(|entries| {
            let from_first = entries.iter().skip(entries.partition_point(|entry| *entry.resource.name < *prefix));
            from_first.map(|entry| &entry.resource.name).take_while(|name| name.starts_with(prefix))
        });
        BTreeSet::from_iter(matching).into_iter().filter_map(|name| self.get(name)).collect()
    }

    pub(super) fn estimated_memory(&self) -> usize {
        self.layers.iter().flat_map(|layer| &layer.0).map(|data| data.estimated_memory).sum()
    }

    /// The same as [`Self::get`] for names in ascending order. Neighbours need no search.
    pub(crate) fn get_in_order<'a>(&'a self) -> impl FnMut(&str) -> Option<ProxyResource<'a>> {
        let mut layers = self.layers.each_ref().map(Layer::entries);
        move |name| {
            layers.iter_mut().find_map(|rest| {
                if *rest.first()?.resource.name < *name {
                    *rest = rest.split_at(rest.partition_point(|entry| *entry.resource.name < *name)).1;
                }
                let (found, after) = rest.split_first().filter(|(entry, _)| *entry.resource.name == *name)?;
                *rest = after;
                Some(found.for_proxy(self.values()))
            })
        }
    }

    /// All resources, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = ProxyResource<'_>> {
        let last_first = self.layers.iter().rev().flat_map(Layer::entries);
        last_first
            .map(|entry| (&entry.resource.name, entry.for_proxy(self.values())))
            .collect::<BTreeMap<_, _>>()
            .into_values()
    }

    /// Takes equal layers from `former`, so that later comparisons are cheap.
    #[must_use]
    pub(crate) fn or_same(self, former: &Self) -> Self {
        let mut layers = self.layers;
        for (layer, former) in layers.iter_mut().zip(&former.layers) {
            layer.reuse(former);
        }
        Self { layers, values: self.values }
    }

    /// The number of resources. One that several parts need counts for each.
    pub fn len(&self) -> usize {
        self.layers.iter().map(|layer| layer.entries().len()).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.layers.iter().all(|layer| layer.entries().is_empty())
    }

    /// Whether both have the same lists. Does not compare resources.
    pub fn is_same(&self, other: &Self) -> bool {
        self.layers.iter().zip(&other.layers).all(|(a, b)| a.is_same(b)) && self.values == other.values
    }

    /// Names whose version differs, or that only one of both has, in order.
    pub fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a Arc<str>> {
        self.keep_different(other, self.listed_differently(other)).collect()
    }

    /// The names whose resource has another version in the other layer, or is in only one of both.
    pub fn keep_different<'a>(
        &'a self,
        other: &'a Self,
        names: Vec<&'a Arc<str>>,
    ) -> impl Iterator<Item = &'a Arc<str>> {
        let version = |config: &Self, name: &str| config.get(name).map(|entry| entry.version);
        names.into_iter().filter(move |name| version(self, name) != version(other, name))
    }

    /// The [`Self::differences`], and the names of resources that are equal but have moved to another layer, or have placeholders.
    pub(crate) fn listed_differently<'a>(&'a self, other: &'a Self) -> Vec<&'a Arc<str>> {
        self.list_from_layer(0, other)
    }

    /// Names that may differ for another reason than a difference of the first layers.
    pub fn list_beyond_first_layer<'a>(&'a self, other: &'a Self) -> Vec<&'a Arc<str>> {
        self.list_from_layer(1, other)
    }

    fn list_from_layer<'a>(&'a self, first: usize, other: &'a Self) -> Vec<&'a Arc<str>> {
        let mut names = Vec::new();
        for (ours, theirs) in self.layers.iter().zip(&other.layers).skip(first) {
            ours.compare(theirs, |name| names.push(name));
        }
        if self.values != other.values {
            let resources = self.layers.iter().flat_map(Layer::entries).map(|entry| &entry.resource);
            names.extend(resources.filter(|it| !it.body.variables().is_empty()).map(|it| &it.name));
        }
        names.sort();
        names.dedup();
        names
    }
}

impl PartialEq for TypeConfig {
    fn eq(&self, other: &Self) -> bool {
        self.is_same(other) || self.iter().eq(other.iter())
    }
}

impl Eq for TypeConfig {}

impl fmt::Debug for TypeConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl FromIterator<VersionedResource> for TypeConfig {
    fn from_iter<I: IntoIterator<Item = VersionedResource>>(entries: I) -> Self {
        Self::new([&entries.into_iter().collect()])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proxy_config::{ContentHash, EncodedResource, ResourceType};

    fn entry(name: u8, version: u64) -> VersionedResource {
        let name = format!("n{name}").into();
        let resource =
            EncodedResource { ty: ResourceType::Cluster, name, hash: ContentHash(version), body: Default::default() };
        VersionedResource { resource: Arc::new(resource), version: ContentHash(version) }
    }

    fn layer() -> impl Strategy<Value = Layer> {
        let entries = prop::collection::btree_map(0..12_u8, 0..3_u64, 0..8);
        entries.prop_map(|entries| entries.into_iter().map(|(name, version)| entry(name, version)).collect())
    }

    fn config() -> impl Strategy<Value = TypeConfig> {
        [layer(), layer(), layer(), layer(), layer()].prop_map(|layers| TypeConfig::new(&layers))
    }

    /// The expected content, as a map filled layer by layer.
    fn flat(config: &TypeConfig) -> BTreeMap<Arc<str>, ContentHash> {
        let mut all = BTreeMap::new();
        for entry in config.layers.iter().flat_map(Layer::entries) {
            all.entry(Arc::clone(&entry.resource.name)).or_insert(entry.version);
        }
        all
    }

    proptest! {
        #[test]
        fn names_in_order_are_found_as_single_ones(
            config in config(),
            names in prop::collection::btree_set("n1?[0-9]", 0..20),
        ) {
            let mut get = config.get_in_order();
            for name in &names {
                prop_assert_eq!(get(name), config.get(name));
            }
        }

        #[test]
        fn layers_are_as_one_map(config in config()) {
            let flat = flat(&config);
            let listed: Vec<_> = config.iter().map(|e| (Arc::clone(&e.resource.name), e.version)).collect();
            prop_assert_eq!(listed, flat.clone().into_iter().collect::<Vec<_>>());
            for name in (0..12_u8).map(|n| format!("n{n}")) {
                prop_assert_eq!(config.get(&name).map(|e| e.version), flat.get(&*name).copied());
            }
            prop_assert_eq!(config.is_empty(), flat.is_empty());
        }

        #[test]
        fn differences_are_those_of_maps(a in config(), b in config(), shares in any::<[bool; LAYERS]>()) {
            let mut b = b;
            for (at, shares) in shares.into_iter().enumerate() {
                if shares {
                    b.layers[at] = a.layers[at].clone();
                }
            }
            let in_a = flat(&a);
            let in_b = flat(&b);
            let names: std::collections::BTreeSet<_> = in_a.keys().chain(in_b.keys()).collect();
            let expected: Vec<_> = names.into_iter().filter(|n| in_a.get(*n) != in_b.get(*n)).collect();
            prop_assert_eq!(a.differences(&b), expected);
            prop_assert_eq!(a == b, in_a == in_b);
        }
    }

    #[test]
    fn the_later_of_two_equal_names_wins() {
        let layer: Layer = [entry(2, 1), entry(1, 1), entry(2, 7)].into_iter().collect();
        let versions: Vec<_> = layer.entries().iter().map(|e| (&*e.resource.name, e.version.0)).collect();
        assert_eq!(versions, [("n1", 1), ("n2", 7)]);
    }
}
