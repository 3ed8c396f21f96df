//! Assembles the configuration of a proxy from its encoded parts.

use std::sync::Arc;

use model::registry::MESH_PROXY_PATCH;
use model::{Fault, FaultReason};

use super::base_resources::OnDemand;
use super::context::ProxyContext;
use crate::mesh_cache::{AccessPart, DocumentsPart, EncodedPart, EndpointsPart, OutboundPart, Problems};
use crate::proxy_config::digest::InputsHash;
use crate::proxy_config::{Layer, ProxyConfig, ProxyValues, ResourceType, TypeConfig};

/// A part with the hash of its inputs.
#[derive(Clone, Debug)]
pub(super) struct Keyed<T> {
    pub(super) key: InputsHash,
    pub(super) part: T,
}

impl<T: Clone> Keyed<T> {
    /// The former part if it has this key; otherwise a new one.
    pub(super) fn renew(former: Option<&Self>, key: InputsHash, make: impl FnOnce(InputsHash) -> T) -> Self {
        former.filter(|former| former.key == key).cloned().unwrap_or_else(|| Self { key, part: make(key) })
    }
}

/// A shared part, and its resources as one proxy gets them.
#[derive(Debug, Default)]
pub(super) struct Adapted<T> {
    pub(super) shared: Arc<T>,
    pub(super) clusters: Layer,
    pub(super) listeners: Layer,
}

impl<T> Clone for Adapted<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), clusters: self.clusters.clone(), listeners: self.listeners.clone() }
    }
}

/// All parts of one proxy.
#[derive(Debug)]
pub(super) struct ProxyParts {
    pub(super) outbounds: Keyed<Adapted<OutboundPart>>,
    pub(super) inbounds: Keyed<Adapted<EncodedPart>>,
    pub(super) passthrough: Keyed<Arc<EncodedPart>>,
    /// `None` unless the proxy is the sidecar of a Pod, and has an identity.
    pub(super) other_ports: Option<Keyed<Arc<EncodedPart>>>,
    /// `None` unless the proxy calls the addresses of instances with mTLS.
    pub(super) address_table: Option<Keyed<Arc<Layer>>>,
    pub(super) documents: Keyed<Arc<DocumentsPart>>,
    pub(super) base: Keyed<Arc<EncodedPart>>,
    pub(super) secrets: Arc<EncodedPart>,
    /// `None` for whole listeners.
    pub(super) access: Option<Keyed<Arc<AccessPart>>>,
    pub(super) endpoints: Arc<EndpointsPart>,
    /// `None` unless the proxy is a zone ingress.
    pub(super) ingress_endpoints: Option<Arc<EndpointsPart>>,
}

impl ProxyParts {
    /// Unchanged lists are taken from the former configuration. If nothing has changed, it is returned itself.
    pub(super) fn assemble(&self, proxy: &ProxyContext<'_>, former: Option<&Arc<ProxyConfig>>) -> Arc<ProxyConfig> {
        let outbounds = &self.outbounds.part;
        let inbounds = &self.inbounds.part;
        let others = self.others();
        let clusters =
            [&outbounds.clusters, &inbounds.clusters].into_iter().chain(others.clone().map(|part| &part.clusters));
        let listeners =
            [&outbounds.listeners, &inbounds.listeners].into_iter().chain(others.map(|part| &part.listeners));
        let access = self.access.as_ref().map(|access| &access.part);
        let secrets =
            [&self.secrets.secrets, &outbounds.shared.all.secrets].into_iter().chain(access.map(|part| &part.secrets));
        let types = [
            (ResourceType::Cluster, TypeConfig::new(clusters)),
            (ResourceType::Endpoint, self.endpoint_config()),
            (ResourceType::Listener, TypeConfig::new(listeners).with_values(&proxy.values)),
            (ResourceType::Secret, TypeConfig::new(secrets)),
            (
                ResourceType::Route,
                TypeConfig::new(self.with_calls().map(|part| &part.routes)).with_values(&proxy.values),
            ),
            (ResourceType::ExtensionConfig, self.filter_config(&proxy.values)),
            (ResourceType::Runtime, TypeConfig::new(access.map(|part| &part.runtime))),
        ];
        let types = types
            .map(|(ty, own)| (ty, if let Some(former) = former { own.or_same(former.resources(ty)) } else { own }));
        let mut config = ProxyConfig::new(types, Vec::new());
        config.grants = access.map(|part| Arc::clone(&part.grants));
        config.authorizers = proxy.list_authorizers().iter().map(|it| it.name_cluster()).collect();
        config.is_patched = proxy.rules.get(&MESH_PROXY_PATCH).is_some_and(|rules| !rules.policies.is_empty());
        config.withholds_services = proxy.on_demand == OnDemand::WithholdsServices;
        config.unapplied = self.unapplied(proxy, &config);
        former.filter(|former| former.shares_all(&config)).cloned().unwrap_or_else(|| Arc::new(config))
    }

    pub(super) fn endpoint_config(&self) -> TypeConfig {
        TypeConfig::new(self.all_endpoints().map(|part| &part.layer))
    }

    pub(super) fn filter_config(&self, values: &Arc<ProxyValues>) -> TypeConfig {
        let address_table = self.address_table.iter().map(|table| &*table.part);
        TypeConfig::new(self.with_calls().map(|part| &part.filters).chain(address_table)).with_values(values)
    }

    /// The parts whose listeners can be split.
    pub(super) fn with_calls(&self) -> impl Iterator<Item = &EncodedPart> {
        let always: [&EncodedPart; 4] =
            [&self.outbounds.part.shared.all, &self.inbounds.part.shared, &self.passthrough.part, &self.base.part];
        always.into_iter().chain(self.other_ports.iter().map(|ports| &*ports.part))
    }

    fn all_endpoints(&self) -> impl Iterator<Item = &Arc<EndpointsPart>> {
        std::iter::once(&self.endpoints).chain(&self.ingress_endpoints)
    }

    fn others(&self) -> impl Iterator<Item = &EncodedPart> + Clone {
        let always: [&EncodedPart; 4] =
            [&self.passthrough.part, &self.documents.part.encoded, &self.base.part, &self.secrets];
        always.into_iter().chain(self.other_ports.iter().map(|ports| &*ports.part))
    }

    fn unapplied(&self, proxy: &ProxyContext<'_>, config: &ProxyConfig) -> Vec<Fault> {
        let mut all = Problems::default();
        let shared = [&self.outbounds.part.shared.all, &self.inbounds.part.shared];
        shared.into_iter().chain(self.others()).for_each(|part| all.add(&part.problems));
        let Problems { mut unapplied, left_out, unmatched, .. } = all;
        // A patch that replaces the cluster of an outbound also adds it to the base part, which has no endpoints for it.
        for (ty, name) in left_out.iter().filter(|(ty, name)| config.get(*ty, name).is_none()) {
            let (what, needed) =
                if *ty == ResourceType::Listener { ("listener", "address") } else { ("cluster", "endpoints") };
            let message = format!("{what} \"{name}\" is left out: it has no name or no {needed}");
            unapplied.push(Fault::new(&proxy.entry.resource.key, FaultReason::InvalidConfiguration, message));
        }
        if let (Some(patches), Some(unmatched)) = (&proxy.patches, unmatched) {
            unapplied.extend(patches.no_match(&unmatched));
        }
        unapplied.extend(self.all_endpoints().flat_map(|part| part.unapplied.values()).cloned());
        unapplied.sort();
        unapplied.dedup();
        unapplied
    }
}
