//! Generates the configuration of a proxy.

use std::sync::Arc;

use model::{Kind, Unapplied};

use super::assemble::{EncodedPart, ProxyParts};
use super::context::ProxyContext;
use super::inputs::ProxyInputs;
use super::mesh_cache::{Count, Counters};
use super::proxy_cache::ProxyCache;
use crate::names::DYNAMIC_CONFIG;
use crate::policies::{POLICIES, Part, guards, otel};
use crate::proxy_config::{ProxyConfig, ResourceType};
use crate::resource_set::ResourceSet;
use crate::view::MeshView;

/// The configuration of a proxy; `None` when its Dataplane does not exist. If nothing has changed, it is
/// the same `Arc` as last time.
pub fn generate(view: &MeshView, inputs: &ProxyInputs, cache: &mut ProxyCache) -> Option<Arc<ProxyConfig>> {
    let entry = view.dataplane(&inputs.dataplane)?;
    if let Some(config) = cache.follow(view, inputs, entry) {
        return Some(config);
    }
    let proxy = ProxyContext::derive(view, inputs, entry, cache);
    let said = cache.rules_hashes(&proxy);
    if proxy.is_edited_as_whole() {
        let own = ProxyParts::whole(proxy.whole_part());
        return Some(cache.finish(&proxy, said, own, Default::default()));
    }
    let own = cache.own(&proxy, said);
    let outbounds = proxy.outbound_part(cache.outbound_part());
    Some(cache.finish(&proxy, said, own, outbounds))
}

impl ProxyContext<'_> {
    /// The whole configuration in one part, for policies that can edit anything.
    fn whole_part(&self) -> EncodedPart {
        let mut unapplied = self.outbounds.unapplied.clone();
        let mut set = self.base_resources(&mut unapplied);
        self.dns(&mut set);
        set.append(self.inbound_resources());
        let usable = self.usable_endpoints();
        let outbounds = self.routed(&self.outbounds.list, &usable, &mut unapplied);
        unapplied
            .extend(outbounds.clusters.values().filter_map(|cluster| usable.problem(cluster.destination.as_ref()?)));
        set.append(outbounds);
        self.view.cache.count(Count::Proxy);
        let (mut set, mut unapplied) = self.edited(Part::Whole, set, unapplied);
        self.secrets(&mut set, &mut unapplied);
        self.encoded_part(set, unapplied)
    }

    /// Leaves out the DNS names when they can be shared, that is, when policies add no other documents to
    /// their listener.
    pub(super) fn base_part(&self) -> EncodedPart {
        self.view.cache.count(Count::Proxy);
        // This part is not cached when it depends on other dataplanes, so policies may read everything.
        let part = if self.depends_on_others() { Part::Whole } else { Part::Base };
        let mut unapplied = Vec::new();
        let set = self.base_resources(&mut unapplied);
        let (set, unapplied) = self.edited(part, set, unapplied);
        if !set.listeners.contains_key(DYNAMIC_CONFIG) {
            return self.encoded_part(set, unapplied);
        }
        let mut unapplied = Vec::new();
        let mut set = self.base_resources(&mut unapplied);
        self.dns(&mut set);
        self.finished(part, set, unapplied).with_names()
    }

    /// The DNS names of destinations, shared by all proxies with the same ones; `None` when the proxy
    /// does not need them.
    pub(super) fn names_part(&self) -> Option<Arc<EncodedPart>> {
        let key = self.names_class()?;
        let part = self.view.cache.names(key, || {
            self.view.cache.count(Count::Names);
            let mut set = ResourceSet::new();
            self.dns(&mut set);
            self.encoded_part(set, Vec::new())
        });
        Some(part)
    }

    pub(super) fn secret_part(&self) -> EncodedPart {
        let (mut set, mut unapplied) = (ResourceSet::new(), Vec::new());
        self.secrets(&mut set, &mut unapplied);
        self.encoded_part(set, unapplied)
    }

    /// Applies policies to a part, checks it, and encodes it.
    pub(super) fn finished(&self, part: Part, set: ResourceSet, unapplied: Vec<Unapplied>) -> EncodedPart {
        let (set, unapplied) = self.edited(part, set, unapplied);
        self.encoded_part(set, unapplied)
    }

    pub(super) fn edited(
        &self,
        part: Part,
        mut set: ResourceSet,
        mut unapplied: Vec<Unapplied>,
    ) -> (ResourceSet, Vec<Unapplied>) {
        self.edit(part, &mut set, &mut unapplied);
        if part != Part::Inbounds {
            let rules = |kind: Kind| {
                let policy = POLICIES.iter().find(|policy| policy.kind == kind)?;
                policy.visible_rules(part, self.rules.get(&kind)?)
            };
            otel::publish(rules, &self.traits(), &mut set);
        }
        self.drop_invalid(&mut set, &mut unapplied);
        (set, unapplied)
    }

    pub(super) fn encoded_part(&self, mut set: ResourceSet, unapplied: Vec<Unapplied>) -> EncodedPart {
        guards::keep_sockets_private(&mut set);
        let messages = set.finish();
        let mut resources = Vec::new();
        for message in &messages.clusters {
            resources.push(self.encoded(ResourceType::Cluster, &message.name, message));
        }
        for message in &messages.endpoints {
            resources.push(self.encoded(ResourceType::Endpoint, &message.cluster_name, &**message));
        }
        for message in &messages.listeners {
            resources.push(self.encoded(ResourceType::Listener, &message.name, message));
        }
        for message in &messages.secrets {
            resources.push(self.encoded(ResourceType::Secret, &message.name, message));
        }
        EncodedPart::new(resources, unapplied)
    }
}

impl MeshView {
    /// Counts the work done so far for the proxies of this mesh.
    pub fn counters(&self) -> Counters {
        self.cache.counters()
    }
}
