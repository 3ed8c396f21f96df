//! The listener from which kuma-dp reads DNS names and its telemetry settings. The instances of a workload share it.
//!
//! Each document is served with its hash. So its only placeholder is that for the working directory, which never changes
//! while kuma-dp runs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Key, Labels};

use crate::bootstrap::{Feature, ProxyMetadata};
use crate::generators::dns::{self, DnsRecords, VipDomains};
use crate::generators::dynamic_config::{self, ListenerLocation};
use crate::mesh_cache::DocumentsPart;
use crate::policies::{Part, ProxyTraits, otel};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::ProxyVariable;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::ResourceSet;
use crate::view::list_cluster_names;

impl ProxyContext<'_> {
    pub(crate) fn documents_key(&self) -> InputsHash {
        let labels = dns::LABELS.map(|label| self.labels().get(label));
        let metadata = &self.inputs.metadata;
        let machine = (self.documents_work_dir(), metadata.ipv6_enabled, &metadata.otel_env_inventory);
        let role = (self.inbounds.is_empty(), &self.zone_origins);
        self.key(
            Part::Documents,
            (
                self.records_key(),
                labels,
                machine,
                role,
                self.announcement(),
                self.redirected_ranges(),
                self.shutdown_delay(),
                &self.receivers,
            ),
        )
    }

    pub(crate) fn documents_part(&self) -> DocumentsPart {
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
        let mut set = ResourceSet::new();
        let records = self.add_dns(&traits, &mut set);
        let place = ListenerLocation { work_dir: &metadata.work_dir, ipv6: metadata.ipv6_enabled };
        if let Some(ranges) = self.redirected_ranges() {
            dynamic_config::add(&mut set, place, "virtual-ranges", ranges);
        }
        if let Some(announcement) = self.announcement() {
            dynamic_config::add(&mut set, place, "control-plane-ca", announcement.to_string());
        }
        if let Some(delay) = self.shutdown_delay() {
            dynamic_config::add(&mut set, place, "shutdown-delay", delay.as_millis().to_string());
        }
        if !self.receivers.is_empty() {
            let sockets = self.receivers.iter().map(|it| (it.address.to_string(), it.name_socket()));
            dynamic_config::add(&mut set, place, "receivers", serde_json::Value::from_iter(sockets).to_string());
        }
        DocumentsPart { encoded: self.finish(Part::Documents, &traits, set), _records: records }
    }

    fn shutdown_delay(&self) -> Option<Duration> {
        self.entry.gateway.as_ref().map(|gateway| gateway.spec.conf.shutdown_delay())
    }

    fn announcement(&self) -> Option<&Arc<str>> {
        self.view.announcement().filter(|_| self.has(Feature::CaUpdates))
    }

    /// The virtual IP ranges, separated by spaces, for a machine that redirects only these.
    fn redirected_ranges(&self) -> Option<String> {
        self.entry.spec.redirects_mesh_only().then(|| {
            let of_cluster = self.is_in_cluster().then(|| &self.view.service_addresses().cluster_ranges);
            let ranges = self.view.settings().all_virtual_ranges().chain(of_cluster.into_iter().flatten());
            let ranges: BTreeSet<_> = ranges.map(ToString::to_string).collect();
            Vec::from_iter(ranges).join(" ")
        })
    }

    fn is_in_cluster(&self) -> bool {
        self.view.is_machine_in_cluster(self.entry)
    }

    /// Usually a placeholder, because kuma-dp chooses a random directory.
    fn documents_work_dir(&self) -> &str {
        let own = &self.inputs.metadata.work_dir;
        let placeholder = self.traits().value(ProxyVariable::WorkDir);
        if otel::can_substitute_work_dir(own, placeholder, &self.otel_backends) { placeholder } else { own }
    }

    /// `None` if the proxy needs no DNS names.
    fn records_key(&self) -> Option<InputsHash> {
        let asks_for_names = self.is_transparent && !self.binds_outbounds && self.redirection.redirect.dns.enabled;
        let traits = (self.redirection.enabled_ipv6(), self.is_in_cluster());
        asks_for_names.then(|| digest((self.outbounds.hash, self.outbounds.hostnames, traits)))
    }

    /// Adds the DNS names of the destinations if the proxy needs them, and returns the shared records.
    pub(crate) fn add_dns(&self, traits: &ProxyTraits<'_>, set: &mut ResourceSet) -> Option<Arc<DnsRecords>> {
        let records = self.shared().dns_records.get_or_make(self.records_key()?, || self.records());
        let place = ListenerLocation { work_dir: &traits.metadata.work_dir, ipv6: traits.metadata.ipv6_enabled };
        records.serve(set, place, traits.mesh, traits.labels);
        Some(records)
    }

    fn records(&self) -> DnsRecords {
        let named = self.outbounds.names_only.iter().chain(self.outbounds.list.iter());
        let addresses: BTreeSet<_> = named.clone().map(|outbound| outbound.address.as_str()).collect();
        let mut last: Option<&Key> = None;
        let destinations = named.filter_map(|outbound| self.view.destination(&outbound.destination));
        let distinct = destinations.filter(|destination| last.replace(&destination.key) != Some(&destination.key));
        let with_address: Vec<_> =
            distinct.filter_map(|destination| Some((destination, destination.vips.first()?))).collect();
        let vips =
            with_address.iter().map(|(destination, address)| VipDomains { address, domains: &destination.hostnames });
        let of_cluster = with_address.iter().filter(|_| self.is_in_cluster());
        let of_cluster: Vec<_> =
            of_cluster.map(|(destination, address)| (address, list_cluster_names(destination))).collect();
        let shared = of_cluster.iter().map(|(address, domains)| VipDomains { address, domains });
        DnsRecords::with_shared_names(&addresses, self.redirection.enabled_ipv6(), vips, shared)
    }
}
