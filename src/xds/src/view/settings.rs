//! Settings of the control plane that affect the configuration of proxies.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use model::Kri;
use model::address::is_remote;
use policy::backend::Referrer;

use crate::generators::internal_addresses::InternalAddresses;

/// The mode of the control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Zone: it serves proxies.
    #[default]
    Zone,
    /// Global: it serves no proxies, and its views are only for inspection.
    Global,
}

/// Settings of the control plane that affect the configuration of proxies. They are constant while it
/// runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewSettings {
    pub zone: Arc<str>,
    pub mode: Mode,
    /// Whether dataplanes run in Kubernetes pods.
    pub kubernetes: bool,
    /// Source addresses that count as internal.
    pub internal_addresses: InternalAddresses,
    /// Socket of the SPIRE agent, unless a proxy sets its own.
    pub spire_socket_path: String,
    /// `ipam.*.cidr`: the ranges of virtual addresses.
    pub virtual_ranges: Vec<IpNet>,
    /// `policies.trustProducers`: whether all policies of a producer apply in the other namespaces of the zone.
    pub trusts_producers: bool,
    /// `policies.resolveBackendsAnywhere`: whether references match services of namespaces and zones that they do not name.
    pub resolves_backends_anywhere: bool,
    /// `policies.hardenListeners`: whether clients reach nothing before their TLS handshake is accepted.
    pub hardens_listeners: bool,
}

impl ViewSettings {
    pub(crate) fn referrer<'a>(&self, namespace: &'a str, called: Option<&'a Kri>) -> Referrer<'a> {
        Referrer { namespace, called, anywhere: self.resolves_backends_anywhere }
    }

    /// Whether an address leads to another machine. A virtual one leads into the outbounds of a transparent proxy.
    pub(crate) fn is_remote(&self, address: IpAddr) -> bool {
        is_remote(address) && !self.is_virtual(address)
    }

    /// Whether an address is in one of the ranges of virtual addresses.
    pub fn is_virtual(&self, address: IpAddr) -> bool {
        self.virtual_ranges.iter().any(|range| range.contains(&address.to_canonical()))
    }
}

impl Default for ViewSettings {
    fn default() -> Self {
        Self {
            zone: "default".into(),
            mode: Mode::Zone,
            kubernetes: false,
            internal_addresses: InternalAddresses::default(),
            virtual_ranges: Vec::new(),
            trusts_producers: false,
            resolves_backends_anywhere: false,
            hardens_listeners: true,
            spire_socket_path: "/tmp/spire-agent/public/api.sock".to_owned(),
        }
    }
}
