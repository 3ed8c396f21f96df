//! MeshPassthrough: which destinations outside the mesh a transparent proxy lets through.
//! Resource: Kuma `MeshPassthrough`. Touches: filter chains and listener filters of the outbound
//! passthrough. Adds: a cluster for each destination. Removes: the clusters for
//! unrestricted passthrough.

mod chains;
mod matchers;

use std::collections::BTreeSet;

use model::kinds::mesh_passthrough::{PassthroughConf, PassthroughMode};
use model::registry;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::listener::listener_filter::ConfigType;
use crate::envoy::listener::listener_filter_chain_match_predicate::Rule;
use crate::envoy::listener::{ListenerFilter, ListenerFilterChainMatchPredicate};
use crate::envoy::pack;
use crate::generators::envoy_builders::{is_any_port, original_dst, tls_inspector};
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
    let (matchers, refused) = Matchers::from_matches(items);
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
        made.extend(chains::build_chain_for_tls(matcher, &matchers.list, edit.proxy.internal));
        clusters.extend(chains::clusters(matcher, edit.proxy.address));
    }
    if made.is_empty() {
        return;
    }
    listener.chains = made;
    listener.listener.continue_on_listener_filters_timeout = true;
    let filters = &mut listener.listener.listener_filters;
    for filter in inspectors(matchers) {
        if filters.iter().all(|present| present.name != filter.name) {
            filters.push(filter);
        }
    }
    clusters.into_iter().for_each(|cluster| edit.set.add_cluster(cluster));
}

/// Listener filters that detect destination and protocol. They wait for the client, also in calls within the mesh. So they are
/// disabled for MySQL, where the server speaks first, and for ports that no match applies to.
fn inspectors(matchers: &Matchers) -> [ListenerFilter; 3] {
    use envoy_types::pb::envoy::extensions::filters::listener::http_inspector::v3::HttpInspector;
    let mysql_ports = matchers.mysql_ports();
    let filter_disabled = match matchers.list.iter().map(|matcher| matcher.port).collect::<Option<BTreeSet<_>>>() {
        None => is_any_port(&mysql_ports),
        Some(ports) => {
            let inspected: Vec<_> = ports.into_iter().filter(|port| !mysql_ports.contains(port)).collect();
            let others = is_any_port(&inspected).map_or(Rule::AnyMatch(true), |ports| Rule::NotMatch(Box::new(ports)));
            Some(ListenerFilterChainMatchPredicate { rule: Some(others) })
        }
    };
    let http = ListenerFilter {
        name: "envoy.filters.listener.http_inspector".to_owned(),
        config_type: Some(ConfigType::TypedConfig(pack(&HttpInspector::default()))),
        filter_disabled: filter_disabled.clone(),
    };
    [original_dst(), ListenerFilter { filter_disabled, ..tls_inspector() }, http]
}

#[cfg(test)]
mod tests;
