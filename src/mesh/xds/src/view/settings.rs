//! Settings of the control plane that affect the configuration of proxies.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use model::Kri;
use model::address::is_remote;
use policy::backend::Referrer;
use settings::{SettingsTree, keys};

use crate::generators::internal_addresses::InternalAddresses;

/// The mode of the control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Mode {
    /// Zone: it serves proxies.
    #[default]
    Zone,
    /// Global: it serves no proxies, and its views are only for inspection.
    Global,
}

/// Settings of the control plane that affect the configuration of proxies.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct ViewSettings {
    pub zone: Arc<str>,
    pub mode: Mode,
    /// Whether the zone has no global control plane, so that no call comes from another zone.
    pub is_standalone: bool,
    /// Whether the zone runs on Kubernetes. Its dataplanes are Pods, or machines that have joined it.
    pub kubernetes: bool,
    /// Source addresses that count as internal.
    pub internal_addresses: InternalAddresses,
    /// Socket of the SPIRE agent, unless a proxy sets its own.
    pub spire_socket_path: String,
    /// `ipam.*.cidr`: the ranges of virtual addresses.
    pub virtual_ranges: Vec<IpNet>,
    /// Other ranges on which proxies may listen while `ipam.*.cidr` changes. The view reads them from the store.
    pub reserved_ranges: Vec<IpNet>,
    /// `defaults.restrictOutbound`: whether proxies without a scope reach no service, and those without a MeshPassthrough
    /// no other address.
    pub restricts_outbound: bool,
    /// `policies.trustProducers`: whether all policies of a producer apply in the other namespaces of the zone.
    pub trusts_producers: bool,
    /// `policies.resolveBackendsAnywhere`: whether references match services of namespaces and zones that they do not name.
    pub resolves_backends_anywhere: bool,
    /// `policies.allowLocalEndpoints`: whether endpoints may have loopback, link-local and virtual addresses, as in Kuma.
    pub allows_local_endpoints: bool,
    /// `policies.resumeTls12Sessions`: whether proxies resume sessions where TLS is limited to version 1.2.
    pub resumes_tls12_sessions: bool,
}

impl ViewSettings {
    /// Reads the settings of a control plane. They must be validated: invalid ranges are left out.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        let ranges = [
            keys::IPAM_MESH_SERVICE_CIDR,
            keys::IPAM_MESH_EXTERNAL_SERVICE_CIDR,
            keys::IPAM_MESH_MULTI_ZONE_SERVICE_CIDR,
        ];
        Self {
            zone: tree.zone_name().into(),
            mode: if tree.is_global() { Mode::Global } else { Mode::Zone },
            is_standalone: !tree.is_global() && tree.get(keys::ZONE_GLOBAL_ADDRESS).is_empty(),
            kubernetes: tree.is_on_kubernetes(),
            internal_addresses: if tree.get(keys::IPAM_TRUST_FORWARDED_FOR) {
                InternalAddresses::parse(&tree.get(keys::IPAM_KNOWN_INTERNAL_CIDRS))
            } else {
                InternalAddresses::none()
            },
            spire_socket_path: tree.get(keys::UNIVERSAL_SPIRE_SOCKET_PATH).to_owned(),
            virtual_ranges: ranges.into_iter().filter_map(|key| tree.get(key).parse().ok()).collect(),
            reserved_ranges: Vec::new(),
            restricts_outbound: tree.get(keys::DEFAULTS_RESTRICT_OUTBOUND),
            trusts_producers: tree.get(keys::POLICIES_TRUST_PRODUCERS),
            resolves_backends_anywhere: tree.get(keys::POLICIES_RESOLVE_BACKENDS_ANYWHERE),
            allows_local_endpoints: tree.get(keys::POLICIES_ALLOW_LOCAL_ENDPOINTS),
            resumes_tls12_sessions: tree.get(keys::POLICIES_RESUME_TLS12_SESSIONS),
        }
    }

    pub fn referrer<'a>(&self, namespace: &'a str, called: Option<&'a Kri>) -> Referrer<'a> {
        Referrer { namespace, called, anywhere: self.resolves_backends_anywhere }
    }

    /// Whether an address leads to another machine. A virtual one leads into the outbounds of a transparent proxy.
    pub fn is_remote(&self, address: IpAddr) -> bool {
        is_remote(address) && !self.is_virtual(address)
    }

    /// Whether an address is in one of the ranges of virtual addresses.
    pub fn is_virtual(&self, address: IpAddr) -> bool {
        self.all_virtual_ranges().any(|range| range.contains(&address.to_canonical()))
    }

    /// The configured ranges of virtual addresses, and the reserved ones.
    pub(crate) fn all_virtual_ranges(&self) -> impl Iterator<Item = &IpNet> {
        self.virtual_ranges.iter().chain(&self.reserved_ranges)
    }
}

impl Default for ViewSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults())
    }
}
