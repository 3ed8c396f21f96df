//! The addresses of all services. Proxies with a limited scope do not let calls to them through the passthrough.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use model::Key;

use super::cluster_access::find_cluster_ranges;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::MeshView;
use crate::view::vips::is_headless;

/// The addresses of all services of a mesh. They are the same for every scope, because a service within the scope has
/// its own listener, which Envoy prefers.
#[derive(Debug)]
pub(crate) struct ServiceAddresses {
    /// Virtual ranges and cluster IPs are listed under `None`, for all ports. The address of a Pod is listed under each
    /// port of its headless Services.
    pub(crate) by_port: BTreeMap<Option<u16>, Vec<IpNet>>,
    /// A hash of `by_port`.
    pub(crate) hash: InputsHash,
    /// The ranges that a machine in a cluster redirects besides the virtual ranges.
    pub(crate) cluster_ranges: BTreeSet<IpNet>,
}

/// The addresses of a destination outside the virtual ranges.
pub(super) fn addresses_of(view: &MeshView, key: &Key) -> Vec<(Option<u16>, IpAddr)> {
    let Some(service) = view.destinations.get(key) else { return Vec::new() };
    let ports =
        if is_headless(service) { service.ports.iter().map(|port| Some(port.number)).collect() } else { vec![None] };
    let addresses = service.vips.iter().filter_map(|vip| vip.parse().ok()).filter(|ip| !view.settings.is_virtual(*ip));
    addresses.flat_map(|ip| ports.iter().map(move |port| (*port, ip))).collect()
}

impl ServiceAddresses {
    pub(in crate::view) fn collect(view: &MeshView) -> Self {
        let ranges = Vec::from_iter(view.settings.all_virtual_ranges().copied());
        let mut by_port = BTreeMap::from([(None, ranges)]);
        for (port, address) in view.destinations().flat_map(|service| addresses_of(view, &service.key)) {
            by_port.entry(port).or_default().push(address.into());
        }
        for ranges in by_port.values_mut() {
            ranges.sort_unstable();
            ranges.dedup();
        }
        let cluster_ranges = find_cluster_ranges(view.destinations(), &view.settings);
        Self { hash: digest(&by_port), by_port, cluster_ranges }
    }
}
