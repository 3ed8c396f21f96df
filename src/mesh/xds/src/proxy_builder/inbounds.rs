//! Inbounds of a proxy. Proxies with the same policies have inbounds that differ only in addresses and
//! tags. These are generated once as templates, and each proxy fills in its own fields.

use std::net::IpAddr;
use std::sync::Arc;

use model::Unapplied;

use super::assemble::EncodedPart;
use super::context::ProxyContext;
use super::mesh_cache::{Count, InputsHash, digest};
use crate::encode::{OwnFields, Template};
use crate::generators::inbound::{self, InboundListener, InboundTraits};
use crate::names;
use crate::policies::Part;
use crate::proxy_config::ResourceType;
use crate::resource_set::ResourceSet;
use crate::view::InboundFields;

/// Templates of inbounds, with policies applied.
#[derive(Debug)]
pub(super) struct InboundTemplates {
    listeners: Vec<Template>,
    clusters: Vec<Template>,
    unapplied: Vec<Unapplied>,
}

impl ProxyContext<'_> {
    /// What the inbounds of the proxy have in common.
    pub(super) fn inbound_traits(&self) -> InboundTraits<'_> {
        InboundTraits {
            labels: &self.entry.resource.meta.labels,
            transparent: self.is_transparent,
            internal: self.internal(),
        }
    }

    /// The inbounds, before policies edit them.
    pub(super) fn inbound_resources(&self) -> ResourceSet {
        inbound::generate(&self.inbounds, &self.inbound_traits())
    }

    pub(super) fn inbound_part(&self) -> EncodedPart {
        let Some(key) = self.inbound_class() else {
            self.view.cache.count(Count::Inbounds);
            return self.finished(Part::Inbounds, self.inbound_resources(), Vec::new());
        };
        let class = self.view.cache.inbounds(key, || self.make_inbound_templates());
        let own = self.entry.inbound_fields.get_or_init(|| self.inbound_fields());
        let filled = |common: &Template, of: fn(&InboundFields) -> &OwnFields| {
            // If two inbounds have the same section, the later one wins.
            let resource = common.with(of(own.iter().rfind(|own| *own.name == **common.name())?));
            self.view.cache.count(Count::Encoded(resource.ty));
            Some(Arc::new(resource))
        };
        let listeners = class.listeners.iter().filter_map(|common| filled(common, |own| &own.listener));
        let clusters = class.clusters.iter().filter_map(|common| filled(common, |own| &own.cluster));
        EncodedPart::new(listeners.chain(clusters).collect(), class.unapplied.clone())
    }

    fn inbound_fields(&self) -> Box<[InboundFields]> {
        let fields = self.inbounds.iter().map(|inbound| {
            let name = names::inbound(&inbound.section);
            let listener = OwnFields::new(&inbound::own_of_listener(&name, inbound, &self.entry.resource.meta.labels));
            InboundFields { listener, cluster: OwnFields::new(&inbound::own_of_cluster(&name, inbound)), name }
        });
        fields.collect()
    }

    fn make_inbound_templates(&self) -> InboundTemplates {
        self.view.cache.count(Count::Inbounds);
        let (mut set, mut unapplied) = (self.inbound_resources(), Vec::new());
        self.edit(Part::Inbounds, &mut set, &mut unapplied);
        self.drop_invalid(&mut set, &mut unapplied);
        let messages = set.finish();
        let listener = |message| {
            let common = inbound::common_of_listener(message);
            Template::new(ResourceType::Listener, &common.name, &common)
        };
        let cluster = |message| {
            let common = inbound::common_of_cluster(message);
            Template::new(ResourceType::Cluster, &common.name, &common)
        };
        let listeners = messages.listeners.into_iter().map(listener).collect();
        InboundTemplates { listeners, clusters: messages.clusters.into_iter().map(cluster).collect(), unapplied }
    }

    /// Hash of all inputs of the templates; `None` when policies read more of the proxy, so that the
    /// inbounds cannot be shared.
    fn inbound_class(&self) -> Option<InputsHash> {
        if !self.shares_inbounds() {
            return None;
        }
        let of = |inbound: &InboundListener| {
            let rules = self.inbound_rules(&inbound.address, inbound.port);
            let is_v6 = |address: &str| address.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6());
            // Loopback addresses are not unique to a proxy, and such a workload is reached in another
            // way.
            let is_loopback = matches!(inbound.workload_address.as_str(), "127.0.0.1" | "::1");
            let is_own = inbound.workload_address == inbound.address && !is_loopback;
            let workload = if is_own { "" } else { &inbound.workload_address };
            let place = (is_own, workload, is_v6(&inbound.workload_address), inbound.port, inbound.workload_port);
            // Policies find their listener by its address.
            let first =
                self.inbounds.iter().position(|other| other.port == inbound.port && other.address == inbound.address);
            digest((&inbound.section, inbound.protocol, place, rules, first))
        };
        let inbounds: Vec<_> = self.inbounds.iter().map(of).collect();
        let traits = self.inbound_traits();
        let common = (traits.transparent, traits.internal, traits.labels.is_empty());
        let is_old = self.inputs.metadata.has_old_envoy();
        Some(digest((inbounds, common, is_old, &self.identity, &self.trust_domains, self.view.mesh())))
    }
}
