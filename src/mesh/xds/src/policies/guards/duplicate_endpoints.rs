//! Of endpoints with the same address Envoy keeps the first, whatever its priority. Zones choose their addresses, so one could name
//! the instances of another, and so take them out of the priority that their callers prefer.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::envoy::address_of;
use crate::envoy::endpoint::LbEndpoint;
use crate::resource_set::ResourceSet;

/// Leaves each address only in the locality with the best priority. Among equal ones, the proxy's own `zone` comes first.
pub(crate) fn remove(zone: &str, set: &mut ResourceSet) {
    for resource in set.endpoints.values_mut().filter(|resource| resource.endpoints.endpoints.len() > 1) {
        let mut best = BTreeMap::new();
        let mut has_duplicates = false;
        for (index, group) in resource.endpoints.endpoints.iter().enumerate() {
            let rank = (group.priority, group.locality.as_ref().is_some_and(|locality| locality.zone != zone), index);
            for address in group.lb_endpoints.iter().filter_map(parsed_address) {
                let former = best.entry(address).or_insert(rank);
                has_duplicates |= *former != rank;
                *former = rank.min(*former);
            }
        }
        if has_duplicates {
            for (index, group) in resource.edit().endpoints.iter_mut().enumerate() {
                let is_best = |address| best.get(&address).is_some_and(|(.., of_group)| *of_group == index);
                group.lb_endpoints.retain(|endpoint| parsed_address(endpoint).is_none_or(is_best));
            }
        }
    }
}

/// For Envoy, an IPv4 address that is written as IPv6 is another one, and it cannot connect to that.
fn parsed_address(endpoint: &LbEndpoint) -> Option<(IpAddr, u32)> {
    let (address, port) = address_of(endpoint);
    Some((address.parse().ok()?, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generators::outbound::{self, Endpoint, Locality};

    #[test]
    fn a_zone_takes_no_endpoint_out_of_a_better_priority() {
        let name = "kri_mzsvc_m___web_80".parse().unwrap();
        // The addresses of `east`, `north` and the own zone `west`, with their priorities; and which of the zones keep them.
        for (claims, kept) in [
            ([("10.0.0.1", 1), ("10.0.0.2", 1), ("10.0.0.3", 0)], [1, 1, 1]),
            ([("10.0.0.3", 1), ("10.0.0.2", 1), ("10.0.0.3", 0)], [0, 1, 1]),
            ([("10.0.0.3", 0), ("10.0.0.3", 0), ("10.0.0.3", 0)], [0, 0, 1]),
            ([("10.0.0.2", 2), ("10.0.0.2", 1), ("10.0.0.3", 0)], [0, 1, 1]),
            ([("::ffff:10.0.0.2", 1), ("10.0.0.2", 1), ("10.0.0.3", 0)], [1, 1, 1]),
            ([("fd00:0::3", 1), ("10.0.0.2", 1), ("fd00::3", 0)], [0, 1, 1]),
        ] {
            let endpoint = |(zone, (address, priority)): (&str, (&str, u32))| Endpoint {
                address: address.to_owned(),
                port: 80,
                weight: 1,
                is_last_resort: false,
                tags: Default::default(),
                locality: Some(Locality { zone: zone.to_owned(), priority, ..Locality::default() }),
            };
            let endpoints: Vec<_> = ["east", "north", "west"].into_iter().zip(claims).map(endpoint).collect();
            let mut set = ResourceSet::new();
            set.add_endpoints(outbound::endpoints(&name, &name, &endpoints));
            remove("west", &mut set);
            let groups = set.endpoints.values().flat_map(|resource| &resource.endpoints.endpoints);
            assert_eq!(groups.map(|group| group.lb_endpoints.len()).collect::<Vec<_>>(), kept, "{claims:?}");
        }
    }
}
