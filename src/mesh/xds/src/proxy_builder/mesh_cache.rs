//! The cache that all proxies of a mesh share. Most of it is kept from one view to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use bytes::Bytes;
use model::Key;

use super::assemble::EncodedPart;
use super::inbounds::InboundTemplates;
use super::outbounds::affinity::Affinity;
use super::outbounds::{OutboundPart, OutboundResources};
use crate::MeshView;
use crate::encode::listener_routes;
pub(super) use crate::proxy_config::digest::{InputsHash, digest};
use crate::proxy_config::{Body, ContentHash, EncodedResource, Layer, LayerData, ResourceType, VersionedResource};

/// Counts work since the first view of the mesh. Tests use differences to check the cost of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Dataplanes for which policies were matched.
    pub matched: u64,
    /// Generated base parts.
    pub generated_proxies: u64,
    /// Generated inbounds.
    pub generated_inbounds: u64,
    /// Generated documents with DNS names.
    pub generated_names: u64,
    /// Generated outbounds.
    pub generated_outbounds: u64,
    /// Lists of all outbounds of a proxy that were put together.
    pub assembled_outbounds: u64,
    /// Encoded clusters.
    pub encoded_clusters: u64,
    /// Encoded endpoint sets.
    pub encoded_endpoints: u64,
    /// Encoded listeners.
    pub encoded_listeners: u64,
    /// Encoded secrets.
    pub encoded_secrets: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Count {
    Matched,
    Proxy,
    Inbounds,
    Names,
    Outbound,
    OutboundPart,
    Encoded(ResourceType),
}

type ResourceKey = (ResourceType, Arc<str>, ContentHash);

/// The cache that all views of a mesh share.
#[derive(Default)]
struct AcrossViews {
    counters: [AtomicU64; 10],
    resources: Mutex<WeakCache<ResourceKey, EncodedResource>>,
    routes: Mutex<WeakCache<InputsHash, Bytes>>,
    layers: Mutex<WeakCache<InputsHash, LayerData>>,
    outbounds: Mutex<StrongCache<OutboundResources>>,
    endpoints: Mutex<StrongCache<EncodedResource>>,
}

/// Values shared within one view, by their inputs. The first caller computes a value, and others wait only for that value.
///
/// A proxy chooses inputs each time that it connects, and the view may stay for hours. So unused values are dropped when there
/// are more of them than used ones, and `SLACK` more.
struct OnceCells<V, const SLACK: usize, K = InputsHash>(Mutex<Cells<K, V>>);

struct Cells<K, V> {
    entries: BTreeMap<K, Arc<OnceLock<Arc<V>>>>,
    /// How many were in use at the last cleaning.
    used: usize,
}

impl<K, V, const SLACK: usize> Default for OnceCells<V, SLACK, K> {
    fn default() -> Self {
        Self(Mutex::new(Cells { entries: BTreeMap::new(), used: 0 }))
    }
}

impl<K: Ord, V, const SLACK: usize> OnceCells<V, SLACK, K> {
    fn get_or_make<M: Into<Arc<V>>>(&self, key: K, make: impl FnOnce() -> M) -> Arc<V> {
        let cell = {
            let mut cells = lock(&self.0);
            let cell = Arc::clone(cells.entries.entry(key).or_default());
            if cells.entries.len() > 2 * cells.used + SLACK {
                let is_shared = |value: &Arc<V>| Arc::strong_count(value) > 1;
                cells.entries.retain(|_, cell| Arc::strong_count(cell) > 1 || cell.get().is_some_and(is_shared));
                cells.used = cells.entries.len();
            }
            cell
        };
        Arc::clone(cell.get_or_init(|| make().into()))
    }

    fn made(&self, key: K) -> Option<Arc<V>> {
        let cell = lock(&self.0).entries.get(&key).cloned()?;
        cell.get().cloned()
    }
}

/// The slack for values that can have megabytes.
const SLACK_OF_LARGE: usize = 8;

/// The cache of one view, and the part that it shares with other views.
#[derive(Clone, Default)]
pub(crate) struct MeshCache {
    across_views: Arc<AcrossViews>,
    classes: Arc<OnceCells<OutboundPart, SLACK_OF_LARGE>>,
    affinities: Arc<OnceCells<Affinity, SLACK_OF_LARGE, usize>>,
    inbounds: Arc<OnceCells<InboundTemplates, SLACK_LEN>>,
    names: Arc<OnceCells<EncodedPart, SLACK_OF_LARGE>>,
    /// The same view without some resources. Each has its own rules and outbounds, and a proxy chooses them by what it rejects.
    reduced: Arc<OnceCells<MeshView, SLACK_OF_LARGE, BTreeSet<Key>>>,
    /// Hashes of the backends that routes lead to. They are kept until a destination changes.
    backends: Arc<Mutex<BTreeMap<InputsHash, InputsHash>>>,
}

impl fmt::Debug for MeshCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MeshCache").field("counters", &self.counters()).finish()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MeshCache {
    /// The cache of the next view. For `has_new_destinations`, endpoints do not count.
    pub(crate) fn next(&self, has_new_destinations: bool) -> Self {
        Self {
            across_views: Arc::clone(&self.across_views),
            classes: Arc::default(),
            affinities: Arc::default(),
            inbounds: Arc::default(),
            names: Arc::default(),
            reduced: Arc::default(),
            backends: if has_new_destinations { Arc::default() } else { Arc::clone(&self.backends) },
        }
    }

    /// The view without these resources, made by the first that asks.
    pub(crate) fn reduced(&self, without: &BTreeSet<Key>, make: impl FnOnce() -> MeshView) -> Arc<MeshView> {
        self.reduced.get_or_make(without.clone(), make)
    }

    /// The hash of the backends of the routes with these inputs.
    pub(super) fn backends(&self, key: InputsHash, make: impl FnOnce() -> InputsHash) -> InputsHash {
        const LEN_MAX: usize = 1 << 16;
        if let Some(known) = lock(&self.backends).get(&key) {
            return *known;
        }
        let made = make();
        let mut backends = lock(&self.backends);
        if backends.len() == LEN_MAX {
            backends.clear();
        }
        *backends.entry(key).or_insert(made)
    }

    pub(super) fn count(&self, count: Count) {
        let index = match count {
            Count::Matched => 0,
            Count::Proxy => 1,
            Count::Outbound => 2,
            Count::Encoded(ResourceType::Cluster) => 3,
            Count::Encoded(ResourceType::Endpoint) => 4,
            Count::Encoded(ResourceType::Listener) => 5,
            Count::Encoded(ResourceType::Secret | ResourceType::Route) => 6,
            Count::Inbounds => 7,
            Count::Names => 8,
            Count::OutboundPart => 9,
        };
        self.across_views.counters[index].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn counters(&self) -> Counters {
        let [matched, proxies, outbounds, clusters, endpoints, listeners, secrets, inbounds, names, parts] =
            self.across_views.counters.each_ref().map(|counter| counter.load(Ordering::Relaxed));
        Counters {
            matched,
            generated_proxies: proxies,
            generated_inbounds: inbounds,
            generated_names: names,
            generated_outbounds: outbounds,
            assembled_outbounds: parts,
            encoded_clusters: clusters,
            encoded_endpoints: endpoints,
            encoded_listeners: listeners,
            encoded_secrets: secrets,
        }
    }

    /// The outbounds of all proxies with these inputs; computed by the first caller.
    pub(super) fn class(&self, key: InputsHash, make: impl FnOnce() -> Arc<OutboundPart>) -> Arc<OutboundPart> {
        self.classes.get_or_make(key, make)
    }

    /// The outbounds of all proxies with these inputs, if already computed.
    pub(super) fn made_class(&self, key: InputsHash) -> Option<Arc<OutboundPart>> {
        self.classes.made(key)
    }

    /// The affinity of the rules at this address; computed by the first caller.
    pub(super) fn affinity(&self, rules: usize, make: impl FnOnce() -> Affinity) -> Arc<Affinity> {
        self.affinities.get_or_make(rules, make)
    }

    /// The DNS names for all proxies with these inputs; computed by the first caller.
    pub(super) fn names(&self, key: InputsHash, make: impl FnOnce() -> EncodedPart) -> Arc<EncodedPart> {
        self.names.get_or_make(key, make)
    }

    /// The templates of inbounds for all proxies with these inputs; computed by the first caller.
    pub(super) fn inbounds(&self, key: InputsHash, make: impl FnOnce() -> InboundTemplates) -> Arc<InboundTemplates> {
        self.inbounds.get_or_make(key, make)
    }

    /// Deduplicates a resource. Its version can be forged, so the content decides.
    pub(super) fn intern(&self, mut resource: EncodedResource) -> Arc<EncodedResource> {
        if resource.ty == ResourceType::Listener
            && let Some(body) = self.with_shared_routes(&resource.body.bytes())
        {
            resource.body = body;
        }
        let (key, own) = ((resource.ty, Arc::clone(&resource.name), resource.hash), Arc::new(resource));
        let known = lock(&self.across_views.resources).get_or_insert(key, || Arc::clone(&own));
        if known == own { known } else { own }
    }

    /// Deduplicates the routes of a listener; `None` if they are small.
    fn with_shared_routes(&self, listener: &[u8]) -> Option<Body> {
        const LEN_MIN: usize = 1024;
        let range = listener_routes(listener).filter(|range| range.len() >= LEN_MIN)?;
        Some(Body::sharing(listener, range, |routes| {
            let key = digest(routes);
            lock(&self.across_views.routes).get_or_insert(key, || Arc::new(Bytes::copy_from_slice(routes)))
        }))
    }

    /// Deduplicates a list of resources in the same way.
    pub(super) fn intern_layer(&self, entries: Vec<VersionedResource>) -> Layer {
        let Layer(Some(own)) = entries.into_iter().collect() else { return Layer::default() };
        let key = digest(own.entries.iter().map(|entry| entry.version.0).collect::<Vec<_>>());
        let known = lock(&self.across_views.layers).get_or_insert(key, || Arc::clone(&own));
        Layer(Some(if known == own { known } else { own }))
    }

    /// The resources of an outbound with these inputs.
    pub(super) fn outbound(&self, key: InputsHash, make: impl FnOnce() -> OutboundResources) -> Arc<OutboundResources> {
        if let Some(resources) = lock(&self.across_views.outbounds).get(key) {
            return resources;
        }
        let resources = Arc::new(make());
        lock(&self.across_views.outbounds).insert(key, &resources, resources.bytes());
        resources
    }

    /// The endpoint set with these inputs.
    pub(super) fn endpoints(
        &self,
        key: InputsHash,
        make: impl FnOnce() -> Arc<EncodedResource>,
    ) -> Arc<EncodedResource> {
        if let Some(endpoints) = lock(&self.across_views.endpoints).get(key) {
            return endpoints;
        }
        let endpoints = make();
        lock(&self.across_views.endpoints).insert(key, &endpoints, endpoints.body.len());
        endpoints
    }
}

/// A cache is cleaned when it has twice as many entries as were in use after the last cleaning, and this
/// many more.
const SLACK_LEN: usize = 256;

/// Values that are dropped as soon as nobody else uses them.
struct WeakCache<K, V: ?Sized> {
    entries: BTreeMap<K, Weak<V>>,
    sweep_at: usize,
}

impl<K, V: ?Sized> Default for WeakCache<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), sweep_at: SLACK_LEN }
    }
}

impl<K: Ord, V: ?Sized> WeakCache<K, V> {
    fn get_or_insert(&mut self, key: K, make: impl FnOnce() -> Arc<V>) -> Arc<V> {
        if let Some(known) = self.entries.get(&key).and_then(Weak::upgrade) {
            return known;
        }
        let value = make();
        self.entries.insert(key, Arc::downgrade(&value));
        if self.entries.len() > self.sweep_at {
            self.entries.retain(|_, value| value.strong_count() > 0);
            self.sweep_at = 2 * self.entries.len() + SLACK_LEN;
        }
        value
    }
}

/// It is also cleaned when so many bytes were added.
const SLACK_BYTES: usize = 16 << 20;

/// Values that are kept for a while when nobody else uses them, because the next view may need them.
struct StrongCache<V> {
    entries: BTreeMap<InputsHash, Arc<V>>,
    sweep_at: usize,
    /// Since the last cleaning.
    added_bytes: usize,
}

impl<V> Default for StrongCache<V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), sweep_at: SLACK_LEN, added_bytes: 0 }
    }
}

impl<V> StrongCache<V> {
    fn get(&self, key: InputsHash) -> Option<Arc<V>> {
        self.entries.get(&key).cloned()
    }

    fn insert(&mut self, key: InputsHash, value: &Arc<V>, bytes: usize) {
        self.entries.insert(key, Arc::clone(value));
        self.added_bytes += bytes;
        if self.entries.len() > self.sweep_at || self.added_bytes > SLACK_BYTES {
            // Several keys can have the same value.
            let mut keys: BTreeMap<_, usize> = BTreeMap::new();
            self.entries.values().for_each(|value| *keys.entry(Arc::as_ptr(value)).or_default() += 1);
            let is_used = |value: &&Arc<V>| Some(&Arc::strong_count(value)) > keys.get(&Arc::as_ptr(value));
            let used: BTreeSet<_> = self.entries.values().filter(is_used).map(Arc::as_ptr).collect();
            // The keys of a value that stays in use must not pile up either.
            let has_few_keys = |value| keys.get(&value).is_some_and(|count| *count <= SLACK_LEN);
            self.entries.retain(|_, value| used.contains(&Arc::as_ptr(value)) && has_few_keys(Arc::as_ptr(value)));
            (self.sweep_at, self.added_bytes) = (2 * self.entries.len() + SLACK_LEN, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forged_version_gets_no_resource_of_another_proxy() {
        let (cache, version) = (MeshCache::default(), ContentHash(1));
        let layers = ["private key", "forged", "private key"].map(|body| {
            let resource =
                EncodedResource { ty: ResourceType::Cluster, name: "a".into(), hash: version, body: body.into() };
            let layer = cache.intern_layer(vec![VersionedResource { resource: cache.intern(resource), version }]);
            assert_eq!(layer.entries()[0].resource.body.bytes(), body.as_bytes());
            layer
        });
        assert!(layers[0].is_same(&layers[2]), "equal ones are shared");
    }

    #[test]
    fn former_outbounds_are_dropped_by_their_size() {
        let (mut cache, used) = (StrongCache::default(), Arc::new(()));
        cache.insert(0, &used, 1);
        (1..100).for_each(|key| cache.insert(key, &Arc::new(()), SLACK_BYTES / 2));
        assert!(cache.get(0).is_some() && cache.entries.len() <= 4);
    }

    #[test]
    fn keys_with_the_same_value_do_not_keep_each_other() {
        let (mut cache, used) = (StrongCache::default(), Arc::new(()));
        for key in 0..10_000 {
            let unused = Arc::new(());
            [&unused, &unused, &used].into_iter().zip(3 * key..).for_each(|(value, key)| cache.insert(key, value, 1));
        }
        assert!(cache.entries.len() < 4 * SLACK_LEN, "{}", cache.entries.len());
    }

    #[test]
    fn a_view_keeps_few_values_that_no_proxy_uses() {
        let cells = OnceCells::<u32, 8, u32>::default();
        let used = cells.get_or_make(0, || 0);
        (1..1000).for_each(|key| drop(cells.get_or_make(key, || key)));
        assert_eq!(cells.made(0), Some(used));
        assert!(lock(&cells.0).entries.len() <= 12);
    }
}
