//! Inbounds of a proxy. Proxies with the same policies have inbounds that differ only in addresses and
//! tags. These are generated once, and each proxy appends its own fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::address::is_ipv6;
use model::registry::{MESH_HEALTH_CHECK, MESH_RATE_LIMIT};

use super::assemble::Adapted;
use super::context::ProxyContext;
use super::inputs::ListenerForm;
use crate::encode::OwnFields;
use crate::envoy::listener::Listener;
use crate::generators::gateway::{MemoryBudget, allow_published_upgrades};
use crate::generators::inbound::{self, InboundListener, InboundTraits};
use crate::mesh_cache::EncodedPart;
use crate::names;
use crate::policies::Part;
use crate::proxy_config::digest::InputsHash;
use crate::proxy_config::{Layer, VersionedResource};
use crate::resource_set::{ListenerResource, ResourceSet};
use crate::view::InboundFields;

impl ProxyContext<'_> {
    /// The inbounds, before policies edit them.
    pub(super) fn inbound_resources(&self) -> ResourceSet {
        let traits =
            InboundTraits { labels: self.labels(), transparent: self.is_transparent, internal: self.internal() };
        let mut set = inbound::generate(&self.inbounds, &traits);
        if let Some(budget) = self.budget_behind_gateway() {
            budget.limit_inbounds(&mut set);
            set.inbound_listeners_mut().flat_map(ListenerResource::hcms_mut).for_each(allow_published_upgrades);
        }
        set
    }

    /// `None` unless a gateway calls the proxy. A whole listener would close its connections when a route begins to name its service.
    fn budget_behind_gateway(&self) -> Option<MemoryBudget> {
        let is_adaptable = self.inputs.form == ListenerForm::Split && !self.inputs.metadata.has_old_envoy();
        (is_adaptable && self.view.is_behind_gateway(self.entry))
            .then(|| MemoryBudget::for_proxy(&self.inputs.metadata))
    }

    /// The paths that health checks request from a proxy with a rate limit, by the port of its inbound.
    pub(super) fn list_checked_paths(&self) -> BTreeMap<u32, BTreeSet<&String>> {
        let mut by_port = BTreeMap::<_, BTreeSet<_>>::new();
        let has_limit = self.rules.get(&MESH_RATE_LIMIT).is_some_and(|rules| !rules.inbound.is_empty());
        if has_limit && !self.view.policies().list_kind(MESH_HEALTH_CHECK).is_empty() {
            let paths = self.view.policies().checked_paths();
            by_port.extend(self.entry.spec.inbounds().iter().map(|it| (it.port, paths.list_common().collect())));
            for (service, _, port) in self.view.list_served_ports(self.entry) {
                let parents = self.view.list_multi_zone_services(&service.kri).map(|parent| &parent.key);
                by_port.entry(port).or_default().extend(parents.chain([&service.key]).flat_map(|key| paths.list(key)));
            }
        }
        by_port.retain(|_, paths| !paths.is_empty());
        by_port
    }

    pub(super) fn inbounds_key(&self) -> InputsHash {
        let inbounds = self.inbounds.iter().map(|inbound| {
            let binds_source = inbound.binds_source(self.is_transparent);
            // Policies find their listener by its address.
            let has_same_address =
                |other: &InboundListener| other.port == inbound.port && other.address == inbound.address;
            let first = self.inbounds.iter().position(has_same_address);
            (&inbound.section, inbound.protocol, inbound.port, binds_source, is_ipv6(&inbound.workload_address), first)
        });
        let tags = (self.labels().is_empty(), self.patches.as_ref().map(|patches| patches.tag_matches(self.labels())));
        let own = self.are_own_fields_patched().then(|| (self.labels(), self.entry.resource.spec.json()));
        let inbounds = (inbounds.collect::<Vec<_>>(), &self.authorization_checks, self.budget_behind_gateway());
        let checked = self.list_checked_paths();
        self.key(Part::Inbounds, (inbounds, self.is_transparent, &self.trust_domains, tags, own, checked))
    }

    pub(super) fn inbound_part(&self, key: InputsHash) -> Adapted<EncodedPart> {
        let shared = self.shared().inbounds.get_or_make(key, || self.shared_inbounds());
        if self.are_own_fields_patched() {
            return Adapted { clusters: shared.clusters.clone(), listeners: shared.listeners.clone(), shared };
        }
        let own = self.entry.inbound_fields.get_or_init(|| self.inbound_fields());
        let complete = |layer: &Layer, of: fn(&InboundFields) -> &OwnFields| {
            let resources = layer.entries().iter().filter_map(|common| {
                // If two inbounds have the same section, the later one wins.
                let own = own.iter().rfind(|own| *own.name == *common.resource.name)?;
                Some(VersionedResource::new(Arc::new(of(own).complete(&common.resource))))
            });
            Layer::from_ordered(resources.collect())
        };
        Adapted {
            clusters: complete(&shared.clusters, |own| &own.cluster),
            listeners: complete(
                &shared.listeners,
                if shared.needs_tags { |own| &own.listener } else { |own| &own.address },
            ),
            shared,
        }
    }

    /// Then the proxy shares its inbounds with no other.
    fn are_own_fields_patched(&self) -> bool {
        self.patches.as_ref().is_some_and(|patches| patches.touches_own_inbound_fields)
    }

    fn inbound_fields(&self) -> Box<[InboundFields]> {
        let fields = self.inbounds.iter().map(|inbound| {
            let name = names::inbound(&inbound.section);
            let own = inbound::own_of_listener(&name, inbound, self.labels());
            let listener = OwnFields::from_listener(&own);
            let address = OwnFields::from_listener(&Listener { metadata: None, ..own });
            InboundFields {
                listener,
                address,
                cluster: OwnFields::from_cluster(&inbound::own_of_cluster(&name, inbound)),
                name,
            }
        });
        fields.collect()
    }

    fn shared_inbounds(&self) -> EncodedPart {
        self.shared().count(|count| &mut count.generated_inbounds);
        let mut set = self.inbound_resources();
        let problems = self.edit(Part::Inbounds, &self.traits(), self.patches.as_deref(), &mut set);
        if !self.are_own_fields_patched() {
            inbound::remove_own_fields(&mut set);
        }
        self.encode(set, problems)
    }
}
