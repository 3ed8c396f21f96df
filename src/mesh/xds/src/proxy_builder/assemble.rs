//! Assembles the configuration of a proxy from its encoded parts.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Unapplied;

use super::outbounds::OutboundPart;
use crate::proxy_config::{EncodedResource, LAYERS, Layer, ProxyConfig, ResourceType, TypeConfig, VersionedResource};

/// The resource types that are generated.
const TYPES: [ResourceType; 4] =
    [ResourceType::Cluster, ResourceType::Endpoint, ResourceType::Listener, ResourceType::Secret];

/// An encoded part of the configuration.
#[derive(Debug, Default)]
pub(super) struct EncodedPart {
    layers: [Layer; TYPES.len()],
    unapplied: Vec<Unapplied>,
    /// Whether it contains the DNS names of destinations.
    pub(super) has_names: bool,
}

impl EncodedPart {
    /// A part with these resources. The version of each is the hash of its content.
    pub(super) fn new(resources: Vec<Arc<EncodedResource>>, unapplied: Vec<Unapplied>) -> Self {
        let clusters = resources.iter().filter(|resource| resource.ty == ResourceType::Cluster);
        let clusters: BTreeMap<_, _> = clusters.map(|cluster| (&cluster.name, cluster)).collect();
        let entry = |resource: &Arc<EncodedResource>| match clusters
            .get(&resource.name)
            .filter(|_| resource.ty == ResourceType::Endpoint)
        {
            Some(cluster) => VersionedResource::endpoints(Arc::clone(resource), cluster),
            None => VersionedResource { resource: Arc::clone(resource), version: resource.hash },
        };
        let layer = |ty| resources.iter().filter(|resource| resource.ty == ty).map(entry).collect();
        Self { layers: TYPES.map(layer), unapplied, has_names: false }
    }

    /// Marks the part as containing the DNS names of destinations.
    pub(super) fn with_names(self) -> Self {
        Self { has_names: true, ..self }
    }
}

/// The parts that belong to one proxy. `base` may contain all of them.
#[derive(Clone, Debug, Default)]
pub(super) struct ProxyParts {
    /// Admin, passthrough, telemetry and zone listeners.
    pub(super) base: Option<Arc<EncodedPart>>,
    /// The document with DNS names, shared between proxies. Absent when policies add other documents to
    /// the same listener: then the names are in `base`.
    pub(super) names: Option<Arc<EncodedPart>>,
    pub(super) inbounds: Option<Arc<EncodedPart>>,
    pub(super) secrets: Option<Arc<EncodedPart>>,
    /// Whether `base` contains the whole configuration.
    pub(super) is_whole: bool,
}

impl ProxyParts {
    pub(super) fn whole(part: EncodedPart) -> Self {
        Self { base: Some(Arc::new(part)), is_whole: true, ..Self::default() }
    }

    fn all(&self) -> [Option<&Arc<EncodedPart>>; LAYERS - 1] {
        [self.base.as_ref(), self.names.as_ref(), self.inbounds.as_ref(), self.secrets.as_ref()]
    }

    /// Whether both have the same parts.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.all().into_iter().zip(other.all()).all(|(a, b)| super::proxy_cache::is_same(a, b))
    }

    /// Combines the parts with the outbounds. Unchanged lists are taken from the previous configuration.
    /// If nothing has changed, the previous configuration itself is returned.
    pub(super) fn with(&self, outbounds: &OutboundPart, former: Option<&Arc<ProxyConfig>>) -> Arc<ProxyConfig> {
        let [base, names, inbounds, secrets] = self.all();
        let resources = |(at, ty): (usize, ResourceType)| {
            let of = |part: Option<&Arc<EncodedPart>>| part.map(|part| part.layers[at].clone()).unwrap_or_default();
            let layers = [outbounds.of(ty), of(base), of(names), of(inbounds), of(secrets)];
            let config = TypeConfig::new(layers);
            (ty, if let Some(former) = former { config.or_same(former.of(ty)) } else { config })
        };
        let of_own = self.all().into_iter().flatten().flat_map(|part| &part.unapplied);
        let mut unapplied: Vec<_> = of_own.chain(&outbounds.unapplied).cloned().collect();
        unapplied.sort();
        unapplied.dedup();
        let config = ProxyConfig::new(TYPES.into_iter().enumerate().map(resources), unapplied);
        match former {
            Some(former) if former.shares_all(&config) => Arc::clone(former),
            Some(_) | None => Arc::new(config),
        }
    }
}
