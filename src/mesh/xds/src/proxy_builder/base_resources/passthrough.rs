//! The passthrough of a transparent proxy. Proxies with the same ports and policies share it.

use model::address::is_ipv6;
use model::registry;

use crate::generators::transparent_proxy;
use crate::mesh_cache::EncodedPart;
use crate::policies::Part;
use crate::policies::instance_addresses::tunnel;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::InputsHash;
use crate::resource_set::ResourceSet;
use crate::view::scope::ServiceAddresses;

impl ProxyContext<'_> {
    pub(crate) fn passthrough_key(&self) -> InputsHash {
        let ports: Vec<_> = self.inbounds.iter().map(|inbound| inbound.port).collect();
        let ports = (ports, self.ports_without_source_address(), self.entry.has_declared_ports_only());
        let refused = self.refused_addresses().map(|addresses| addresses.hash);
        let matchers = (self.calls_instances(), self.on_demand.can_hold_connections());
        self.key(Part::Passthrough, (&self.passthrough, ports, refused, matchers, is_ipv6(self.entry.spec.address())))
    }

    pub(crate) fn passthrough_part(&self) -> EncodedPart {
        self.shared().count(|count| &mut count.generated_passthroughs);
        self.finish(Part::Passthrough, &self.traits(), self.passthrough_resources())
    }

    /// The resources, before policies edit them.
    pub(crate) fn passthrough_resources(&self) -> ResourceSet {
        let mut set = self.passthrough.as_ref().map(transparent_proxy::generate).unwrap_or_default();
        if self.is_passthrough_closed_by_default() {
            set.clusters.retain(|name, _| !name.starts_with(crate::names::PASSTHROUGH_OUTBOUND));
        }
        if self.pod_identity().is_some() {
            set.listeners.retain(|name, _| !name.starts_with(crate::names::PASSTHROUGH_INBOUND));
        }
        if let Some(identity) = self.identity.as_ref().filter(|_| self.calls_instances()) {
            set.add_cluster(tunnel::cluster(identity, self.upstream_tls.as_ref()));
        }
        set
    }

    /// Whether `defaults.restrictOutbound` closes the outbound passthrough, because no MeshPassthrough selects the proxy.
    fn is_passthrough_closed_by_default(&self) -> bool {
        self.view.settings().restricts_outbound
            && self.rules.get(&registry::MESH_PASSTHROUGH).is_none_or(|rules| rules.proxy.is_none())
    }

    /// The addresses that the outbound passthrough must refuse; `None` if no call to a known service can take it.
    pub(crate) fn refused_addresses(&self) -> Option<&ServiceAddresses> {
        let is_open = self.passthrough.is_some() && !self.is_passthrough_closed_by_default();
        (is_open && self.view.is_scoped(self.entry, self.inputs.shadow)).then(|| self.view.service_addresses())
    }
}
