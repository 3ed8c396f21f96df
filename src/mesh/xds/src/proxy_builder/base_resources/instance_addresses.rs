//! The parts of a proxy for calls to the addresses of instances. See [`crate::policies::instance_addresses`].

use std::sync::Arc;

use model::Fault;
use model::address::is_ipv6;
use policy::Shadow;

use crate::encode::encode;
use crate::generators::tls::TlsIdentity;
use crate::generators::transparent_proxy;
use crate::mesh_cache::EncodedPart;
use crate::names::PASSTHROUGH_INBOUND;
use crate::policies::Part;
use crate::policies::instance_addresses::{table, tunnel};
use crate::proxy_builder::assemble::Keyed;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::digest;
use crate::proxy_config::{Layer, ResourceType, VersionedResource};
use crate::resource_set::ResourceSet;
use crate::view::{DataplaneEntry, MeshView};

/// The encoded table of a proxy. Only shards that no other proxy has are encoded.
pub(in crate::proxy_builder) fn address_table(
    view: &MeshView,
    entry: &DataplaneEntry,
    shadow: Shadow,
    former: Option<&Keyed<Arc<Layer>>>,
) -> Keyed<Arc<Layer>> {
    let reachable = view.reachable_instances(entry, shadow);
    let shared = &view.shared_parts;
    let shards = reachable.shards.iter().enumerate().map(|(index, (instances, hash))| {
        VersionedResource::new(shared.address_shards.get_or_make(digest((index, hash)), || {
            let shard = table::shard(index, instances);
            encode(ResourceType::ExtensionConfig, &shard.name, &shard)
        }))
    });
    Keyed::renew(former, reachable.hash, |key| {
        shared.address_tables.get_or_make(key, || Layer::from_ordered(shards.collect()))
    })
}

impl ProxyContext<'_> {
    /// The identity of the proxy, if it is the sidecar of a Pod.
    pub(super) fn pod_identity(&self) -> Option<&TlsIdentity> {
        let is_sidecar = self.passthrough.is_some() && !self.inbounds.is_empty();
        self.identity.as_ref().filter(|_| is_sidecar && self.view.is_pod(self.entry))
    }

    /// Whether it calls the addresses of instances with mTLS.
    pub(in crate::proxy_builder) fn calls_instances(&self) -> bool {
        let asks_for_it =
            self.entry.secures_instance_addresses() && self.passthrough.is_some() && self.identity.is_some();
        (asks_for_it || self.pod_identity().is_some()) && self.inputs.metadata.verifies_sans_per_connection()
    }

    /// Dataplanes have only the first address of their Pods, which is of the same family in the whole cluster.
    fn ip_version(&self) -> u8 {
        if is_ipv6(self.entry.spec.address()) { 6 } else { 4 }
    }

    /// See [`Part::OtherPorts`]; `None` if the inbound passthrough is in [`Part::Passthrough`].
    pub(in crate::proxy_builder) fn other_ports_part(
        &self,
        former: Option<&Keyed<Arc<EncodedPart>>>,
    ) -> Option<Keyed<Arc<EncodedPart>>> {
        let inputs = self.pod_identity().and(self.passthrough.as_ref())?;
        let ports: Vec<_> = self.inbounds.iter().map(|inbound| inbound.port).collect();
        let generate = || {
            let mut set = transparent_proxy::generate(inputs);
            set.clusters.clear();
            set.listeners.retain(|name, _| name.starts_with(PASSTHROUGH_INBOUND));
            self.finish(Part::OtherPorts, &self.traits(), set)
        };
        let key = self.key(Part::OtherPorts, (inputs, ports, &self.trust_domains, self.ports_without_source_address()));
        Some(Keyed::renew(former, key, |key| self.shared().other_ports.get_or_make(key, generate)))
    }

    pub(in crate::proxy_builder) fn serve_metrics_to_pods(&self, set: &mut ResourceSet) {
        if let Some(identity) = self.pod_identity() {
            tunnel::serve_metrics(&tunnel::server_chain(self.ip_version(), identity, self.upstream_tls.as_ref()), set);
        }
    }

    /// Returns why calls to instances are not diverted, if a patch prevents it.
    pub(in crate::proxy_builder) fn divert_calls_to_instances(&self, set: &mut ResourceSet) -> Option<Fault> {
        let inputs = self.passthrough.as_ref().filter(|_| self.calls_instances())?;
        let error = tunnel::divert(self.ip_version(), inputs.redirect_port_outbound, set).err()?;
        let patch = self.rules.get(&model::registry::MESH_PROXY_PATCH)?.policies.last()?;
        Some(Fault { key: patch.resource.key.clone(), ..self.problem(error) })
    }
}

#[cfg(test)]
mod tests;
