//! MeshPassthrough: which destinations outside the mesh a transparent proxy lets through.
//! Resource: Kuma `MeshPassthrough`. Touches: filter chains and listener filters of the outbound
//! passthrough. Adds: a cluster for each destination. Removes: the clusters for
//! unrestricted passthrough.

mod chains;
mod matchers;

use model::kinds::mesh_passthrough::{PassthroughConf, PassthroughMode};
use model::registry;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::listener::listener_filter::ConfigType;
use crate::envoy::listener::listener_filter_chain_match_predicate::{MatchSet, Rule};
use crate::envoy::listener::{ListenerFilter, ListenerFilterChainMatchPredicate};
use crate::envoy::{Any, pack, types};
use crate::generators::transparent_proxy::IpFamily;
use crate::names::passthrough_outbound;
use matchers::Matchers;

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_PASSTHROUGH, edits: &[(Part::Passthrough, &[Reads::ProxyConf])], edit };

fn edit(edit: &mut Edit<'_>) {
    let Some(rules) = edit.rules.proxy.as_ref().filter(|_| edit.proxy.passthrough.is_some()) else { return };
    let Some(conf) = edit.unapplied.read::<PassthroughConf>(&rules.conf, rules.origin.last()) else { return };
    let items = match conf.passthrough_mode.as_ref().unwrap_or(&PassthroughMode::Matched) {
        PassthroughMode::All => return,
        PassthroughMode::Matched => conf.append_match.as_deref().unwrap_or_default(),
        // Unknown modes let nothing through.
        PassthroughMode::None | PassthroughMode::Unknown(_) => &[],
    };
    for version in [4, 6] {
        edit.set.clusters.remove(&passthrough_outbound(version));
    }
    let (matchers, refused) = Matchers::of(items);
    for message in refused {
        edit.unapplied.blame(rules.origin.last(), &message);
    }
    for (family, version) in [(IpFamily::V4, 4), (IpFamily::V6, 6)] {
        replace_chains(edit, &matchers, family, &passthrough_outbound(version));
    }
}

/// Replaces the filter chains of a passthrough listener. Without any match the old chain stays, but its
/// cluster is gone.
fn replace_chains(edit: &mut Edit<'_>, matchers: &Matchers, family: IpFamily, name: &str) {
    let Some(listener) = edit.set.listeners.get_mut(name) else { return };
    let mut made = Vec::new();
    let mut clusters = Vec::new();
    for matcher in matchers.list.iter().filter(|matcher| matcher.is_of(family)) {
        made.push(chains::chain(matcher, edit.proxy.internal));
        clusters.extend(chains::clusters(matcher, edit.proxy.address));
    }
    if made.is_empty() {
        return;
    }
    listener.chains = made;
    let filters = &mut listener.listener.listener_filters;
    for filter in inspectors(&matchers.mysql_ports()) {
        if filters.iter().all(|present| present.name != filter.name) {
            filters.push(filter);
        }
    }
    clusters.into_iter().for_each(|cluster| edit.set.add_cluster(cluster));
}

/// Listener filters that detect destination and protocol. They are disabled for MySQL, where the server
/// speaks first and the detection would wait forever.
fn inspectors(mysql_ports: &[u16]) -> [ListenerFilter; 3] {
    use envoy_types::pb::envoy::extensions::filters::listener::http_inspector::v3::HttpInspector;
    use envoy_types::pb::envoy::extensions::filters::listener::original_dst::v3::OriginalDst;
    use envoy_types::pb::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;
    let filter = |name: &str, config: Any, filter_disabled| ListenerFilter {
        name: format!("envoy.filters.listener.{name}"),
        config_type: Some(ConfigType::TypedConfig(config)),
        filter_disabled,
    };
    let disabled = is_any_of(mysql_ports);
    [
        filter("original_dst", pack(&OriginalDst::default()), None),
        filter("tls_inspector", pack(&TlsInspector::default()), disabled.clone()),
        filter("http_inspector", pack(&HttpInspector::default()), disabled),
    ]
}

fn is_any_of(ports: &[u16]) -> Option<ListenerFilterChainMatchPredicate> {
    let is = |port: &u16| {
        let start = i32::from(*port);
        let range = types::Int32Range { start, end: start + 1 };
        ListenerFilterChainMatchPredicate { rule: Some(Rule::DestinationPortRange(range)) }
    };
    match ports {
        [] => None,
        [port] => Some(is(port)),
        ports => {
            let rules = ports.iter().map(is).collect();
            Some(ListenerFilterChainMatchPredicate { rule: Some(Rule::OrMatch(MatchSet { rules })) })
        }
    }
}

#[cfg(test)]
mod tests;
