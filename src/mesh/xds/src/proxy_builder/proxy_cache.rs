//! The cache of one proxy: its last configuration and the inputs of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use model::{Kind, Resource, registry};
use policy::Rules;

use super::ProxyInputs;
use super::assemble::ProxyParts;
use super::context::ProxyContext;
use super::mesh_cache::{Count, InputsHash};
use super::outbounds::OutboundPart;
use crate::generators::tls::TlsIdentity;
use crate::policies::Part;
use crate::proxy_config::ProxyConfig;
use crate::view::{DataplaneEntry, MeshView, Outbounds, Policies, vips::Vips};

/// The last configuration of a proxy with its inputs, so that only changed parts are generated again. It
/// can be dropped at any time.
#[derive(Debug, Default)]
pub struct ProxyCache {
    last: Option<Last>,
}

#[derive(Debug)]
struct Last {
    inputs: ProxyInputs,
    entry: Arc<DataplaneEntry>,
    policies: Arc<Policies>,
    trusted_cas: Arc<BTreeMap<String, Vec<String>>>,
    trust_domains: BTreeSet<String>,
    vips: Arc<OnceLock<Vips>>,
    otel_backends: Vec<Arc<Resource>>,
    identity: Option<TlsIdentity>,
    reachable: Outbounds,
    rules: Arc<BTreeMap<Kind, Rules>>,
    said: RulesHashes,
    /// The hash of the addresses that the passthrough refuses.
    refused: Option<InputsHash>,
    own: ProxyParts,
    /// Whether the base part depends on more of the mesh than the inputs stored here.
    depends_on_others: bool,
    /// The key of the shared outbounds within the view.
    class: InputsHash,
    outbounds: Arc<OutboundPart>,
    config: Arc<ProxyConfig>,
}

/// Hashes of the rules for each part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RulesHashes {
    inbounds: InputsHash,
    base: InputsHash,
}

impl ProxyCache {
    /// The rules of all policies for a dataplane. Kinds without changes are not matched again.
    pub(super) fn rules(
        &self,
        view: &MeshView,
        inputs: &ProxyInputs,
        entry: &Arc<DataplaneEntry>,
    ) -> Arc<BTreeMap<Kind, Rules>> {
        let policies = view.policies();
        let is_same_proxy = |last: &&Last| Arc::ptr_eq(&last.entry, entry) && last.inputs.shadow == inputs.shadow;
        let last = self.last.as_ref().filter(is_same_proxy);
        if let Some(last) = last.filter(|last| Arc::ptr_eq(&last.policies, policies)) {
            return Arc::clone(&last.rules);
        }
        view.cache.count(Count::Matched);
        let known = |kind: Kind| {
            let last = last.filter(|last| is_same(last.policies.of_kind(kind), policies.of_kind(kind)))?;
            let former = last.rules.get(&kind)?;
            if last.policies.has_same_book(policies, kind) {
                Some(former.clone())
            } else {
                Some(policies.rules_for(kind)?.renewed(former))
            }
        };
        let rules = |kind| {
            let rules = known(kind).or_else(|| Some(policies.rules_for(kind)?.rules(&entry.subject, inputs.shadow)))?;
            Some((kind, rules))
        };
        Arc::new(policies.kinds().filter_map(rules).collect())
    }

    /// The destinations of the proxy, if neither it nor any destination has changed.
    pub(super) fn outbounds(
        &self,
        view: &MeshView,
        inputs: &ProxyInputs,
        entry: &Arc<DataplaneEntry>,
    ) -> Option<Outbounds> {
        let is_same = |last: &&Last| {
            Arc::ptr_eq(&last.entry, entry)
                && Arc::ptr_eq(&last.inputs.metadata, &inputs.metadata)
                && Arc::ptr_eq(&last.vips, view.vips())
                && last.policies.has_same_destinations(view.policies())
        };
        self.last.as_ref().filter(is_same).map(|last| last.reachable.clone())
    }

    /// How TLS contexts refer to the identity of the proxy.
    pub(super) fn tls_identity(&self, inputs: &ProxyInputs) -> Option<TlsIdentity> {
        match &self.last {
            Some(last) if is_same(last.inputs.identity.as_ref(), inputs.identity.as_ref()) => last.identity.clone(),
            Some(_) | None => inputs.identity.as_ref().map(|identity| identity.tls()),
        }
    }

    /// The outbounds of the last configuration.
    pub(super) fn outbound_part(&self) -> Option<&Arc<OutboundPart>> {
        self.last.as_ref().map(|last| &last.outbounds)
    }

    pub(super) fn rules_hashes(&self, proxy: &ProxyContext<'_>) -> RulesHashes {
        match &self.last {
            Some(last) if Arc::ptr_eq(&last.rules, &proxy.rules) => last.said,
            Some(_) | None => proxy.rules_hashes(),
        }
    }

    /// The parts of the proxy. Unchanged parts are reused.
    pub(super) fn own(&self, proxy: &ProxyContext<'_>, said: RulesHashes) -> ProxyParts {
        let kept = self.last.as_ref().map(|last| last.kept(proxy, said)).unwrap_or_default();
        let base = kept.base.unwrap_or_else(|| Arc::new(proxy.base_part()));
        ProxyParts {
            is_whole: false,
            inbounds: kept.inbounds.or_else(|| Some(Arc::new(proxy.inbound_part()))),
            names: kept.names.or_else(|| proxy.names_part()).filter(|_| !base.has_names),
            base: Some(base),
            secrets: kept.secrets.or_else(|| Some(Arc::new(proxy.secret_part()))),
        }
    }

    /// The configuration when only shared outbounds can have changed, and another proxy has already
    /// generated them; otherwise `None`.
    pub(super) fn follow(
        &mut self,
        view: &MeshView,
        inputs: &ProxyInputs,
        entry: &Arc<DataplaneEntry>,
    ) -> Option<Arc<ProxyConfig>> {
        let last = self.last.as_mut().filter(|last| last.is_unaffected(view, inputs, entry))?;
        let outbounds = view.cache.made_class(last.class)?;
        if !Arc::ptr_eq(&last.outbounds, &outbounds) {
            last.config = last.own.with(&outbounds, Some(&last.config));
            last.outbounds = outbounds;
        }
        Some(Arc::clone(&last.config))
    }

    /// Assembles the configuration, and stores it with its inputs.
    pub(super) fn finish(
        &mut self,
        proxy: &ProxyContext<'_>,
        said: RulesHashes,
        own: ProxyParts,
        (class, outbounds): (InputsHash, Arc<OutboundPart>),
    ) -> Arc<ProxyConfig> {
        let config = match &self.last {
            Some(last) if last.own.is_same(&own) && Arc::ptr_eq(&last.outbounds, &outbounds) => {
                Arc::clone(&last.config)
            }
            last => own.with(&outbounds, last.as_ref().map(|last| &last.config)),
        };
        self.last = Some(Last {
            inputs: proxy.inputs.clone(),
            entry: Arc::clone(proxy.entry),
            policies: Arc::clone(proxy.view.policies()),
            trusted_cas: Arc::clone(proxy.view.trusted_cas()),
            trust_domains: proxy.trust_domains.clone(),
            vips: Arc::clone(proxy.view.vips()),
            otel_backends: proxy.otel_backends.clone(),
            identity: proxy.identity.clone(),
            reachable: proxy.outbounds.clone(),
            rules: Arc::clone(&proxy.rules),
            said,
            refused: proxy.refused_addresses().map(|addresses| addresses.hash),
            depends_on_others: proxy.depends_on_others(),
            own,
            class,
            outbounds,
            config: Arc::clone(&config),
        });
        config
    }
}

impl Last {
    /// Whether all inputs of the proxy's own parts, and the key of its outbounds, are unchanged.
    fn is_unaffected(&self, view: &MeshView, inputs: &ProxyInputs, entry: &Arc<DataplaneEntry>) -> bool {
        Arc::ptr_eq(&self.entry, entry)
            && self.inputs.is_same(inputs)
            && Arc::ptr_eq(&self.policies, view.policies())
            && Arc::ptr_eq(&self.vips, view.vips())
            && Arc::ptr_eq(&self.trusted_cas, view.trusted_cas())
            && is_same_list(view.of_kind(registry::MESH_OPEN_TELEMETRY_BACKEND), &self.otel_backends)
            && !self.depends_on_others
            && !self.own.is_whole
    }

    /// The parts whose inputs are unchanged. `said` are the current hashes of the rules.
    fn kept(&self, proxy: &ProxyContext<'_>, said: RulesHashes) -> ProxyParts {
        let is_same_proxy = Arc::ptr_eq(&self.entry, proxy.entry)
            && Arc::ptr_eq(&self.inputs.metadata, &proxy.inputs.metadata)
            && self.inputs.dataplane == proxy.inputs.dataplane
            && self.identity == proxy.identity
            && self.trust_domains == proxy.trust_domains
            && is_same_list(&self.otel_backends, &proxy.otel_backends);
        let has_same_inbounds = is_same_proxy && self.said.inbounds == said.inbounds;
        let has_same_base = is_same_proxy
            && self.said.base == said.base
            && self.refused == proxy.refused_addresses().map(|addresses| addresses.hash)
            && is_same(self.inputs.admin.as_ref(), proxy.inputs.admin.as_ref())
            && !proxy.depends_on_others();
        let has_same_names = Arc::ptr_eq(&self.vips, proxy.view.vips()) && self.reachable.hash == proxy.outbounds.hash;
        let has_same_secrets = is_same_proxy
            && is_same(self.inputs.identity.as_ref(), proxy.inputs.identity.as_ref())
            && Arc::ptr_eq(&self.trusted_cas, proxy.view.trusted_cas());
        ProxyParts {
            is_whole: false,
            inbounds: self.own.inbounds.clone().filter(|_| has_same_inbounds),
            base: self
                .own
                .base
                .clone()
                .filter(|part| has_same_base && !self.own.is_whole && (has_same_names || !part.has_names)),
            names: self.own.names.clone().filter(|_| is_same_proxy && has_same_names),
            secrets: self.own.secrets.clone().filter(|_| has_same_secrets),
        }
    }
}

pub(super) fn is_same<T>(a: Option<&Arc<T>>, b: Option<&Arc<T>>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => Arc::ptr_eq(a, b),
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    }
}

fn is_same_list<'a, T: 'a>(a: impl IntoIterator<Item = &'a Arc<T>>, b: &'a [Arc<T>]) -> bool {
    a.into_iter().map(Arc::as_ptr).eq(b.iter().map(Arc::as_ptr))
}

impl ProxyContext<'_> {
    fn rules_hashes(&self) -> RulesHashes {
        RulesHashes { inbounds: self.rules_for(Part::Inbounds), base: self.rules_for(Part::Base) }
    }

    /// Whether the base part depends on other dataplanes, or on destinations that the proxy does not
    /// call.
    pub(super) fn depends_on_others(&self) -> bool {
        let redirection = self.entry.spec.networking.as_ref().and_then(|n| n.transparent_proxying.as_ref());
        !self.zone_listeners.is_empty() || redirection.is_some_and(|r| !r.direct_access_services.is_empty())
    }
}
