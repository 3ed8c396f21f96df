//! The table from the addresses of instances to their SPIFFE IDs.
//!
//! Each shard is a listener filter that Envoy gets as a resource of its own (ECDS). So a change of an instance sends one shard,
//! and drains no connection. Envoy has no filter for such a lookup: the shard is a text that an expression (CEL) searches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use envoy_types::pb::envoy::extensions::filters::listener::set_filter_state::v3::Config;
use model::instances::{format_name_entry, format_port_entry};

use crate::envoy::core::{ExtensionConfigSource, TypedExtensionConfig};
use crate::envoy::listener::{ListenerFilter, listener_filter::ConfigType};
use crate::envoy::{pack, required_ads_source};
use crate::generators::envoy_builders::filter_state_value;
use crate::names::{POD_ADDRESSES, POD_IDENTITY_KEY};

/// With more shards a change is smaller, but each costs every outbound connection about 3 microseconds. With a multiple of 10,
/// the IPv4 addresses of a shard have the same last digit.
pub(crate) const SHARDS: usize = 30;
/// Envoy refuses an expression of 100,000 characters. After this many bytes, a shard continues with another expression.
const TEXT_LEN_MAX: usize = 32 << 10;
/// The key in the filter state for the result: SPIFFE IDs, separated by commas.
pub(super) const RESULT: &str = POD_IDENTITY_KEY;
/// The end of the result for a port that bypasses the sidecar.
pub(super) const EXCLUDED: &str = "!";
/// No certificate has this ID.
const NOBODY: &str = "spiffe://";
/// Converts `ADDRESS:PORT` to a regular expression for its entry. Its dots match only dots, as each address has three.
const ENTRY_PATTERN: &str = r"re.extract(destination.address, r'([^[\]]+)]?:(\d+)$', r' \1(?:#\2)?=([^ ]*)')";

/// What callers know of an instance.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct MeshedInstance {
    pub(crate) address: IpAddr,
    /// Its certificate must have one of these.
    pub(crate) spiffe_ids: BTreeSet<String>,
    pub(crate) ports: MeshedPorts,
}

/// The ports of an instance that accept mTLS.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) enum MeshedPorts {
    /// All ports of a Pod, except those that bypass its sidecar.
    Pod { excluded: Vec<u16> },
    /// The inbounds of the Dataplane with this name. Several proxies on a machine can share an address.
    Machine { name: Arc<str>, declared: Vec<u16> },
}

impl MeshedPorts {
    fn contains(&self, port: u16) -> bool {
        match self {
            Self::Pod { excluded } => !excluded.contains(&port),
            Self::Machine { declared, .. } => declared.contains(&port),
        }
    }
}

/// The SPIFFE IDs that callers accept at a port, given the instances with its address; `None` if the port has no mTLS. If several
/// machines claim the port, all their IDs count, so that a wrong claim cannot lock the real owner out.
pub(crate) fn collect_ids(at_address: &[Arc<MeshedInstance>], port: u16) -> Option<BTreeSet<String>> {
    let owners = at_address.iter().filter(|instance| instance.ports.contains(port));
    owners.map(|instance| instance.spiffe_ids.clone()).reduce(|all, more| &all | &more)
}

/// IDs come from labels, so they must not be able to end an entry or the expression.
fn join_ids(ids: &BTreeSet<String>) -> String {
    let is_safe = |id: &&str| id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:/".contains(&byte));
    let ids: Vec<_> = ids.iter().map(String::as_str).filter(is_safe).collect();
    if ids.is_empty() { NOBODY.to_owned() } else { ids.join(",") }
}

/// The last two characters of an address.
fn ending(address: IpAddr) -> [char; 2] {
    let mut text = address.to_string();
    let last = text.pop();
    [text.pop(), last].map(Option::unwrap_or_default)
}

/// The shard of an address. It follows from the text, because expressions cannot compute with addresses.
pub(crate) fn shard_of(address: IpAddr) -> usize {
    let [tens, ones] = ending(address).map(|digit| digit.to_digit(16).unwrap_or(0) as usize);
    (10 * tens + ones) % SHARDS
}

fn shard_name(index: usize) -> String {
    format!("{POD_ADDRESSES}_{index:02}")
}

/// The listener filters that refer to the shards.
pub(super) fn filters() -> impl Iterator<Item = ListenerFilter> {
    let type_urls = vec![pack(&Config::default()).type_url];
    // No timeout: without a shard Envoy closes all outbound connections, so it must not get ready.
    let config_source = Some(required_ads_source());
    let source = ExtensionConfigSource { config_source, type_urls, ..Default::default() };
    (0..SHARDS).map(move |index| ListenerFilter {
        name: shard_name(index),
        config_type: Some(ConfigType::ConfigDiscovery(source.clone())),
        filter_disabled: None,
    })
}

/// The resource of a shard, for instances that are ordered by their addresses. A Pod has the entries ` ADDRESS#PORT=!` and
/// ` ADDRESS=IDS`, and a machine those of [`model::instances`]. The common prefix of all IDs is left out.
pub(crate) fn shard(index: usize, instances: &[Arc<MeshedInstance>]) -> TypedExtensionConfig {
    let groups = || instances.chunk_by(|a, b| a.address == b.address);
    let results: Vec<_> = groups().map(list_results).collect();
    let prefix =
        results.iter().flat_map(BTreeMap::values).map(String::as_str).reduce(common_prefix).unwrap_or_default();
    let mut texts = Vec::<String>::new();
    for (group, results) in groups().zip(&results) {
        let address = group[0].address;
        let others = group.iter().map(|instance| match &instance.ports {
            MeshedPorts::Pod { excluded } => {
                excluded.iter().map(|port| format_port_entry(address, *port, EXCLUDED)).collect()
            }
            MeshedPorts::Machine { name, .. } => format_name_entry(address, name),
        });
        let entries = others.chain(results.iter().map(|(port, ids)| match port {
            Some(port) => format_port_entry(address, *port, &ids[prefix.len()..]),
            None => format!(" {address}={}", &ids[prefix.len()..]),
        }));
        match texts.last_mut().filter(|text| text.len() < TEXT_LEN_MAX) {
            Some(text) => text.extend(entries),
            None => texts.push(entries.collect()),
        }
    }
    let is_in_shard = has_ending_of(instances);
    let lookup = |text: &String| {
        let format = format!(r"%CEL({is_in_shard} ? re.extract('{text}', {ENTRY_PATTERN}, r'{prefix}\1') : '')%");
        FilterStateValue { skip_if_empty: true, ..filter_state_value(RESULT, "envoy.string", &format) }
    };
    let config = Config { on_accept: texts.iter().map(lookup).collect() };
    TypedExtensionConfig { name: shard_name(index), typed_config: Some(pack(&config)) }
}

/// The SPIFFE IDs for each port of the instances at one address. `None` stands for all ports.
fn list_results(at_address: &[Arc<MeshedInstance>]) -> BTreeMap<Option<u16>, String> {
    let mut results = BTreeMap::new();
    for instance in at_address {
        match &instance.ports {
            MeshedPorts::Pod { .. } => results.extend([(None, join_ids(&instance.spiffe_ids))]),
            MeshedPorts::Machine { declared, .. } => results.extend(
                declared.iter().filter_map(|port| Some((Some(*port), join_ids(&collect_ids(at_address, *port)?)))),
            ),
        }
    }
    results
}

/// Both texts are ASCII.
fn common_prefix<'a>(a: &'a str, b: &'a str) -> &'a str {
    &a[..a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count()]
}

/// An expression that rules out most other shards with one comparison.
fn has_ending_of(instances: &[Arc<MeshedInstance>]) -> String {
    let contains = |text: &str| format!("destination.address.contains('{text}')");
    let mut endings = BTreeMap::<_, BTreeSet<_>>::new();
    for instance in instances {
        let [tens, ones] = ending(instance.address);
        let end = if instance.address.is_ipv4() { ':' } else { ']' };
        endings.entry(format!("{ones}{end}")).or_default().insert(tens);
    }
    let terms = endings.iter().map(|(last, tens)| {
        let longer: Vec<_> = tens.iter().map(|tens| contains(&format!("{tens}{last}"))).collect();
        format!("{} && ({})", contains(last), longer.join(" || "))
    });
    terms.collect::<Vec<_>>().join(" || ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envoy::unpack;

    fn pod(address: IpAddr, id: &str) -> Arc<MeshedInstance> {
        let ports = MeshedPorts::Pod { excluded: Vec::new() };
        Arc::new(MeshedInstance { address, spiffe_ids: [id.to_owned()].into(), ports })
    }

    #[test]
    fn an_id_cannot_add_an_entry_or_end_the_expression() {
        for id in ["spiffe://td/a 10.0.0.2=!", "spiffe://td/a'", "spiffe://td/a,spiffe://td/b", "spiffe://td/)%"] {
            assert_eq!(join_ids(&[id.to_owned()].into()), NOBODY);
        }
    }

    #[test]
    fn a_large_shard_has_several_expressions() {
        let pods: Vec<_> = (0..=255).map(|n| pod([10, 0, n, 1].into(), &format!("spiffe://td/{n:x<500}"))).collect();
        let config: Config = unpack(&shard(1, &pods).typed_config.unwrap()).unwrap();
        assert_eq!(config.on_accept.len(), 4);
    }
}
