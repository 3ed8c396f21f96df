//! The table from the addresses of Pods to their SPIFFE IDs.
//!
//! Each shard is a listener filter that Envoy gets as a resource of its own (ECDS). So a change of a Pod sends one shard, and
//! drains no connection. Envoy has no filter for such a lookup: the shard is a text that an expression (CEL) searches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use envoy_types::pb::envoy::extensions::filters::listener::set_filter_state::v3::Config;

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

/// What callers know of a Pod.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct MeshedPod {
    pub(crate) address: IpAddr,
    /// Its certificate must have one of these.
    pub(crate) spiffe_ids: BTreeSet<String>,
    /// Ports that bypass its sidecar.
    pub(crate) excluded_ports: Vec<u16>,
}

impl MeshedPod {
    /// IDs come from labels, so they must not be able to end an entry or the expression.
    fn result(&self) -> String {
        let is_safe = |id: &&str| id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:/".contains(&byte));
        let ids: Vec<_> = self.spiffe_ids.iter().map(String::as_str).filter(is_safe).collect();
        if ids.is_empty() { NOBODY.to_owned() } else { ids.join(",") }
    }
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

/// The resource of a shard. Its entries are ` ADDRESS#PORT=!` and ` ADDRESS=IDS`, without the common prefix of all IDs.
pub(crate) fn shard(index: usize, pods: &[Arc<MeshedPod>]) -> TypedExtensionConfig {
    let results: Vec<_> = pods.iter().map(|pod| pod.result()).collect();
    let prefix = results.iter().map(String::as_str).reduce(common_prefix).unwrap_or_default();
    let mut texts = Vec::<String>::new();
    for (pod, result) in pods.iter().zip(&results) {
        let excluded = pod.excluded_ports.iter().map(|port| format!(" {}#{port}={EXCLUDED}", pod.address));
        let entries = excluded.chain([format!(" {}={}", pod.address, &result[prefix.len()..])]);
        match texts.last_mut().filter(|text| text.len() < TEXT_LEN_MAX) {
            Some(text) => text.extend(entries),
            None => texts.push(entries.collect()),
        }
    }
    let is_in_shard = has_ending_of(pods);
    let lookup = |text: &String| {
        let format = format!(r"%CEL({is_in_shard} ? re.extract('{text}', {ENTRY_PATTERN}, r'{prefix}\1') : '')%");
        FilterStateValue { skip_if_empty: true, ..filter_state_value(RESULT, "envoy.string", &format) }
    };
    let config = Config { on_accept: texts.iter().map(lookup).collect() };
    TypedExtensionConfig { name: shard_name(index), typed_config: Some(pack(&config)) }
}

/// Both texts are ASCII.
fn common_prefix<'a>(a: &'a str, b: &'a str) -> &'a str {
    &a[..a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count()]
}

/// An expression that rules out most other shards with one comparison.
fn has_ending_of(pods: &[Arc<MeshedPod>]) -> String {
    let contains = |text: &str| format!("destination.address.contains('{text}')");
    let mut endings = BTreeMap::<_, BTreeSet<_>>::new();
    for pod in pods {
        let ([tens, ones], end) = (ending(pod.address), if pod.address.is_ipv4() { ':' } else { ']' });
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

    fn pod(address: IpAddr, id: &str) -> Arc<MeshedPod> {
        Arc::new(MeshedPod { address, spiffe_ids: [id.to_owned()].into(), excluded_ports: Vec::new() })
    }

    #[test]
    fn an_id_cannot_add_an_entry_or_end_the_expression() {
        for id in ["spiffe://td/a 10.0.0.2=!", "spiffe://td/a'", "spiffe://td/a,spiffe://td/b", "spiffe://td/)%"] {
            assert_eq!(pod([10, 0, 0, 1].into(), id).result(), NOBODY);
        }
    }

    #[test]
    fn a_large_shard_has_several_expressions() {
        let pods: Vec<_> = (0..=255).map(|n| pod([10, 0, n, 1].into(), &format!("spiffe://td/{n:x<500}"))).collect();
        let config: Config = unpack(&shard(1, &pods).typed_config.unwrap()).unwrap();
        assert_eq!(config.on_accept.len(), 4);
    }
}
