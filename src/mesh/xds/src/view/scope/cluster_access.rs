//! The DNS names and the ranges to redirect with which a machine calls the Services of the cluster that it has joined.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use model::labels::{SERVICE_NAME, STATEFUL_SET_POD_NAME};

use crate::view::vips::is_headless;
use crate::view::{Destination, ViewSettings};

/// A name without `.svc`, such as `web.shop`, is left out, because a namespace could take the name of any website with it.
const DOMAINS: [&str; 2] = ["svc", "svc.cluster.local"];

/// Cluster IPs with different prefixes of this length, for IPv4 and IPv6, are taken to come from different ranges. Kubernetes
/// recommends no larger ones.
const SERVICE_RANGE_PREFIX: (u8, u8) = (12, 108);

/// The ranges with the cluster IPs of all services, and the addresses of the Pods of headless Services.
pub(super) fn find_cluster_ranges<'a>(
    services: impl Iterator<Item = &'a Arc<Destination>>,
    settings: &ViewSettings,
) -> BTreeSet<IpNet> {
    let mut cluster_ips = Vec::new();
    let mut ranges = BTreeSet::new();
    for service in services.filter(|service| find_service_name(service).is_some()) {
        let addresses = service.vips.iter().filter_map(|vip| vip.parse::<IpAddr>().ok());
        let addresses = addresses.filter(|address| settings.is_remote(*address));
        if is_headless(service) {
            ranges.extend(addresses.map(IpNet::from));
        } else {
            cluster_ips.extend(addresses);
        }
    }
    ranges.extend(cover(cluster_ips));
    ranges
}

/// The name of the Kubernetes Service of this zone that a destination was generated for.
fn find_service_name(service: &Destination) -> Option<&String> {
    let is_generated = service.labels.get(model::labels::MANAGED_BY).is_some_and(|by| by == "k8s-controller");
    service.labels.get(SERVICE_NAME).filter(|_| service.is_local && is_generated)
}

/// The names for which the DNS of the cluster returns the address of a destination.
pub(crate) fn list_cluster_names(service: &Destination) -> Vec<String> {
    let Some(name) = find_service_name(service) else { return Vec::new() };
    let pod = service.labels.get(STATEFUL_SET_POD_NAME).filter(|_| is_headless(service));
    let of_service = (!service.is_hidden_from_dns).then(|| name.clone());
    let hosts = of_service.into_iter().chain(pod.map(|pod| format!("{pod}.{name}")));
    hosts.flat_map(|host| DOMAINS.map(|domain| format!("{host}.{}.{domain}", service.kri.namespace))).collect()
}

/// The name `service.namespace`, which only Pods resolve.
pub(super) fn name_without_domain(service: &Destination) -> Option<String> {
    find_service_name(service).map(|name| format!("{name}.{}", service.kri.namespace))
}

/// The smallest ranges around cluster IPs. They lie within the cluster's range for Services, which not every version of Kubernetes
/// reveals, and they seldom change when a Service is added.
fn cover(addresses: Vec<IpAddr>) -> impl Iterator<Item = IpNet> {
    let mut ranges = BTreeMap::new();
    for address in addresses {
        let prefix = if address.is_ipv4() { SERVICE_RANGE_PREFIX.0 } else { SERVICE_RANGE_PREFIX.1 };
        let Ok(group) = IpNet::new(address, prefix) else { continue };
        let range = ranges.entry(group.trunc()).or_insert(IpNet::from(address));
        while let Some(larger) = range.supernet().filter(|_| !range.contains(&address)) {
            *range = larger;
        }
    }
    ranges.into_values()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_ips_are_covered_by_the_smallest_ranges() {
        for (addresses, expected) in [
            (&["10.96.0.7"][..], &["10.96.0.7/32"][..]),
            (&["10.96.0.7", "10.96.200.1", "10.96.3.3"], &["10.96.0.0/16"]),
            (&["10.96.0.7", "172.20.0.1", "172.20.0.2"], &["10.96.0.7/32", "172.20.0.0/30"]),
            (&["fd96::1", "fd96::ff00", "10.0.0.1"], &["10.0.0.1/32", "fd96::/112"]),
        ] {
            let ranges = cover(addresses.iter().map(|address| address.parse().unwrap()).collect());
            assert_eq!(Vec::from_iter(ranges.map(|range| range.to_string())), expected);
        }
    }
}
