//! The listener from which kuma-dp reads DNS names and its telemetry settings. The instances of a workload share it.
//!
//! Each document is served with its hash. So its only placeholder is that for the working directory, which never changes
//! while kuma-dp runs.

use std::collections::BTreeSet;

use model::{Key, Labels};

use crate::bootstrap::ProxyMetadata;
use crate::generators::dns::{self, VipDomains};
use crate::generators::dynamic_config::ListenerLocation;
use crate::policies::{Part, ProxyTraits, otel};
use crate::proxy_builder::assemble::EncodedPart;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::mesh_cache::InputsHash;
use crate::proxy_config::ProxyVariable;
use crate::resource_set::ResourceSet;

impl ProxyContext<'_> {
    pub(crate) fn documents_key(&self) -> InputsHash {
        let names = (self.outbounds.hash, self.outbounds.hostnames, self.redirection.enabled_ipv6());
        let labels = dns::LABELS.map(|label| self.labels().get(label));
        let metadata = &self.inputs.metadata;
        let machine = (self.documents_work_dir(), metadata.ipv6_enabled, &metadata.otel_env_inventory);
        let role = (self.inbounds.is_empty(), &self.zone_origins);
        self.key(Part::Documents, (self.asks_for_names().then_some(names), labels, machine, role))
    }

    pub(crate) fn documents_part(&self) -> EncodedPart {
        self.shared().count(|count| &mut count.generated_documents);
        let labels = dns::LABELS.iter().filter_map(|label| self.labels().get_key_value(*label));
        let labels: Labels = labels.map(|(key, value)| (key.clone(), value.clone())).collect();
        let metadata = ProxyMetadata {
            work_dir: self.documents_work_dir().to_owned(),
            ipv6_enabled: self.inputs.metadata.ipv6_enabled,
            otel_env_inventory: self.inputs.metadata.otel_env_inventory.clone(),
            ..ProxyMetadata::default()
        };
        let traits = ProxyTraits { labels: &labels, metadata: &metadata, ..self.traits() };
        self.finish(Part::Documents, &traits, self.dns(&traits))
    }

    /// Usually a placeholder, because kuma-dp chooses a random directory.
    fn documents_work_dir(&self) -> &str {
        let (own, placeholder) = (&self.inputs.metadata.work_dir, self.traits().value(ProxyVariable::WorkDir));
        if otel::can_substitute_work_dir(own, placeholder, &self.otel_backends) { placeholder } else { own }
    }

    fn asks_for_names(&self) -> bool {
        self.is_transparent && !self.binds_outbounds && self.redirection.redirect.dns.enabled
    }

    /// The listener with the DNS names of the destinations, if the proxy needs them.
    pub(crate) fn dns(&self, traits: &ProxyTraits<'_>) -> ResourceSet {
        let mut set = ResourceSet::new();
        if !self.asks_for_names() {
            return set;
        }
        let named = self.outbounds.names_only.iter().chain(self.outbounds.list.iter());
        let addresses: BTreeSet<_> = named.clone().map(|outbound| outbound.address.as_str()).collect();
        let inputs = dns::DnsInputs {
            mesh: traits.mesh,
            labels: traits.labels,
            outbound_addresses: &addresses,
            ipv6_mapped: self.redirection.enabled_ipv6(),
        };
        let mut last: Option<&Key> = None;
        let destinations = named.filter_map(|outbound| self.view.destination(&outbound.destination));
        let distinct = destinations.filter(|destination| last.replace(&destination.key) != Some(&destination.key));
        let vips = distinct.filter_map(|destination| {
            Some(VipDomains { address: destination.vips.first()?, domains: &destination.hostnames })
        });
        let place = ListenerLocation { work_dir: &traits.metadata.work_dir, ipv6: traits.metadata.ipv6_enabled };
        dns::generate(&mut set, place, &inputs, vips);
        set
    }
}
