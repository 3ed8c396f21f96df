//! Converts the conditions of filter chains to a matcher. Only a matcher can read the filter state, and a listener that has
//! one ignores these conditions.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::{
    ApplicationProtocolInput, TransportProtocolInput,
};
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::envoy::listener::FilterChainMatch;
use crate::generators::envoy_builders::predicate::{
    all_of, any_of, choose_chain, extension, is_to_port, is_to_ranges, not, server_name, single,
};
use crate::resource_set::Chain;

/// A filter chain has a condition on its client.
#[derive(Debug, thiserror::Error)]
#[error(
    "calls to the addresses of instances use no mTLS: remove the MeshProxyPatch that chooses a filter chain of the outbound \
     passthrough by the source"
)]
pub(crate) struct OtherCondition;

/// Envoy's order: port, length of the address prefix, exact and then long server name, transport, application protocol.
type Specificity = (bool, u32, (bool, usize), bool, bool);

/// A matcher for the most specific chain whose conditions hold. The chains lose their conditions, and get names.
pub(crate) fn convert(chains: &mut [Chain]) -> Result<Matcher, OtherCondition> {
    if chains.iter().flat_map(|chain| &chain.chain.filter_chain_match).any(depends_on_source) {
        return Err(OtherCondition);
    }
    let mut all = Vec::new();
    for (index, Chain { chain, .. }) in chains.iter_mut().enumerate() {
        if chain.name.is_empty() {
            chain.name = format!("passthrough_{index}");
        }
        let alternatives = alternatives(&chain.filter_chain_match.take().unwrap_or_default());
        let name = chain.name.as_str();
        all.extend(alternatives.into_iter().map(|(specificity, predicate)| (specificity, (predicate, name))));
    }
    all.sort_by_key(|(specificity, _)| Reverse(*specificity));
    Ok(choose_chain(all.into_iter().map(|(_, choice)| choice)))
}

fn depends_on_source(matched: &FilterChainMatch) -> bool {
    matched.source_type != 0
        || !matched.source_ports.is_empty()
        || !matched.source_prefix_ranges.is_empty()
        || !matched.direct_source_prefix_ranges.is_empty()
}

/// One predicate for each prefix length and server name.
fn alternatives(matched: &FilterChainMatch) -> Vec<(Specificity, Predicate)> {
    let port = matched.destination_port.map_or_else(|| not(is_to_port(0)), |port| is_to_port(port.value));
    let transport = Some(matched.transport_protocol.clone()).filter(|name| !name.is_empty());
    let transport =
        transport.map(|name| single(extension("transport", &TransportProtocolInput {}), MatchPattern::Exact(name)));
    let speaks = |name: &String| {
        single(extension("application", &ApplicationProtocolInput {}), MatchPattern::Contains(format!("'{name}'")))
    };
    let application = any_of(matched.application_protocols.iter().map(speaks).collect());
    let mut by_length = BTreeMap::<_, Vec<_>>::new();
    for range in &matched.prefix_ranges {
        by_length.entry(range.prefix_len.map_or(0, |len| len.value)).or_default().push(range.clone());
    }
    let addresses = or_any(by_length.into_iter().map(|(len, ranges)| (len, is_to_ranges("passthrough", ranges))));
    let names = or_any(matched.server_names.iter().map(|name| match name.strip_prefix('*') {
        Some(suffix) => ((false, name.len()), server_name(MatchPattern::Suffix(suffix.to_owned()))),
        None => ((true, name.len()), server_name(MatchPattern::Exact(name.clone()))),
    }));
    let has_port = matched.destination_port.is_some();
    let mut all = Vec::new();
    for (prefix_len, address) in &addresses {
        for (name_rank, name) in &names {
            let conditions = [&port].into_iter().chain([address, name, &transport, &application].into_iter().flatten());
            let specificity = (has_port, *prefix_len, *name_rank, transport.is_some(), application.is_some());
            all.push((specificity, all_of(conditions.cloned().collect())));
        }
    }
    all
}

/// An empty list is no condition, and has the lowest rank.
fn or_any<R: Default>(ranked: impl Iterator<Item = (R, Predicate)>) -> Vec<(R, Option<Predicate>)> {
    let all: Vec<_> = ranked.map(|(rank, predicate)| (rank, Some(predicate))).collect();
    if all.is_empty() { vec![(R::default(), None)] } else { all }
}
