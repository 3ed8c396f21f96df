//! Refuses calls to services outside the scope of a proxy, and to those that it does not know yet. They have no listener, so the
//! passthrough would send them in plain text.
//!
//! The filter chains that carry traffic do not depend on the addresses. So Envoy updates the listener in place when a
//! service is added, and drains no connection.

use std::collections::{BTreeMap, BTreeSet};

use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use ipnet::IpNet;

use crate::envoy::UInt32Value;
use crate::envoy::cidr_range;
use crate::envoy::listener::FilterChainMatch;
use crate::generators::envoy_builders::predicate::{all_of, any_of, choose_chain, is_to_port, is_to_ranges, not};
use crate::names::passthrough_outbound;
use crate::resource_set::{Chain, ListenerResource, ResourceSet, route_config_mut};

const OPEN_CHAIN: &str = "passthrough";

/// Address ranges by port; `None` stands for all ports.
type RangesByPort = BTreeMap<Option<u16>, Vec<IpNet>>;

/// Makes the outbound passthrough, which listens on `own_port`, refuse the addresses of services.
pub(crate) fn refuse(services: &RangesByPort, own_port: u16, set: &mut ResourceSet) {
    refuse_ranges(services, own_port, true, set);
}

/// The same for a proxy without a scope, which has a listener for each service that it knows. Only a virtual address tells that
/// an unknown destination is a service: a cluster IP may belong to Pods without sidecars.
pub(crate) fn refuse_virtual(ranges: Vec<IpNet>, own_port: u16, set: &mut ResourceSet) {
    refuse_ranges(&BTreeMap::from([(None, ranges)]), own_port, false, set);
}

/// A matcher needs a name for the open chain, and a new name drains that chain. `may_rename` accepts this.
fn refuse_ranges(services: &RangesByPort, own_port: u16, may_rename: bool, set: &mut ResourceSet) {
    for version in [4, 6] {
        let name = passthrough_outbound(version);
        let Some(ListenerResource { listener, chains, .. }) = set.listeners.get_mut(&name) else { continue };
        // A MeshProxyPatch has taken over the choice of chains.
        if listener.filter_chain_matcher.is_some() {
            continue;
        }
        let of_family = services.iter().filter_map(|(port, ranges)| {
            let ranges: Vec<_> =
                ranges.iter().copied().filter(|range| range.addr().is_ipv4() == (version == 4)).collect();
            (!ranges.is_empty()).then_some((*port, ranges))
        });
        match &mut chains[..] {
            // Without its cluster the passthrough is closed.
            [only] if only.chain.filter_chain_match.is_none() && !set.clusters.contains_key(&name) => {}
            [only] if only.chain.filter_chain_match.is_none() && (may_rename || only.chain.name == OPEN_CHAIN) => {
                OPEN_CHAIN.clone_into(&mut only.chain.name);
                listener.filter_chain_matcher = Some(all_except(&of_family.collect(), own_port));
            }
            _ => add_refusing_chains(&of_family.collect(), chains),
        }
    }
}

/// Gives the open chain the name that [`refuse`] needs, so that the first MeshScope of a proxy does not drain it.
pub(crate) fn name_open_chains(set: &mut ResourceSet) {
    for version in [4, 6] {
        if let Some([only]) = set.listeners.get_mut(&passthrough_outbound(version)).map(|it| &mut it.chains[..])
            && only.chain.name.is_empty()
        {
            OPEN_CHAIN.clone_into(&mut only.chain.name);
        }
    }
}

/// Chooses the open chain for all other destinations. Envoy counts the refused calls in `no_filter_chain_match`.
fn all_except(services: &RangesByPort, own_port: u16) -> Matcher {
    let is_port = |port: u16| is_to_port(port.into());
    let is_in = |ranges: &[IpNet]| is_to_ranges("out_of_scope", ranges.iter().map(cidr_range).collect());
    let is_service = services.iter().map(|(port, ranges)| match port {
        Some(port) => all_of(vec![is_port(*port), is_in(ranges)]),
        None => is_in(ranges),
    });
    // For its own port the passthrough would connect to itself.
    let is_refused = any_of(is_service.chain([is_port(own_port)]).collect());
    choose_chain(is_refused.map(|is_refused| (not(is_refused), OPEN_CHAIN)))
}

/// What the chains for one port let through.
#[derive(Default)]
struct Openings {
    any_address: bool,
    ranges: BTreeSet<IpNet>,
}

/// The chains of a MeshPassthrough cannot be combined with a matcher. Envoy chooses them by port, and then by the longest
/// prefix, so each port gets a chain without filters. It costs about 3 KiB for each address, so it lists only those that the other
/// chains would let through. An address that a match names exactly stays open.
fn add_refusing_chains(services: &RangesByPort, chains: &mut Vec<Chain>) {
    let mut by_port = BTreeMap::<_, Openings>::new();
    for chain in chains.iter_mut() {
        let matched = chain.chain.filter_chain_match.clone().unwrap_or_default();
        let open = by_port.entry(matched.destination_port.map(|port| port.value)).or_default();
        open.any_address |= matched.prefix_ranges.is_empty() && matched.server_names.is_empty() && has_any_host(chain);
        open.ranges.extend(matched.prefix_ranges.iter().filter_map(|range| {
            IpNet::new(range.address_prefix.parse().ok()?, range.prefix_len?.value.try_into().ok()?).ok()
        }));
    }
    for (port, open) in by_port {
        let on_port = services.iter().filter(|(own, _)| own.zip(port).is_none_or(|(own, port)| u32::from(own) == port));
        let is_let_through =
            |service: &&IpNet| open.any_address || open.ranges.iter().any(|range| range.contains(*service));
        let refused: BTreeSet<_> = on_port.flat_map(|(_, ranges)| ranges).filter(is_let_through).copied().collect();
        let prefix_ranges: Vec<_> = refused.difference(&open.ranges).map(cidr_range).collect();
        if !prefix_ranges.is_empty() {
            let mut refusing = Chain::from_filters(Vec::new());
            let destination_port = port.map(|value| UInt32Value { value });
            refusing.chain.filter_chain_match =
                Some(FilterChainMatch { destination_port, prefix_ranges, ..Default::default() });
            chains.push(refusing);
        }
    }
}

/// Whether a chain connects to the address that the client has chosen. The proxy resolves domains without a wildcard itself.
fn has_any_host(chain: &mut Chain) -> bool {
    chain.hcm_mut().and_then(route_config_mut).is_none_or(|routes| {
        routes.virtual_hosts.iter().flat_map(|host| &host.domains).any(|domain| domain.starts_with("*."))
    })
}
