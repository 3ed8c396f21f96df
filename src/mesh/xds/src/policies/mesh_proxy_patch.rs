//! MeshProxyPatch: changes of the Envoy configuration by users, after all other policies.
//! Resource: Kuma `MeshProxyPatch`. Touches: any cluster, listener, filter or virtual host.
//!
//! A modification that fails is reported and ignored; the others are applied. One that matches nothing gets a warning.

mod budget;
mod check;
mod filters;
mod merge;
mod patch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_proxy_patch::{
    ClusterMod, FilterMatch, ListenerMod, ModOperation, Modification, ProxyPatchConf, VirtualHostMod,
};
use model::{Unapplied, UnappliedReason, registry, shortened};
use policy::Policy;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::cluster::Cluster;
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::Listener;
use crate::envoy::route::VirtualHost;
use crate::envoy::value;
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, ListenerResource, Origin, ResourceSet, route_config_mut};
use budget::Budget;
pub use check::faults;
use patch::Change;

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_PROXY_PATCH, edits: &[(Part::Whole, &[Reads::ProxyConf])], edit };

/// Metadata namespace of listener tags.
const TAGS_NAMESPACE: &str = "io.kuma.tags";

/// Maximum number of modifications for one proxy. Each looks at all of its clusters or listeners.
const MODIFICATIONS_MAX: usize = 1000;

fn edit(edit: &mut Edit<'_>) {
    let Some(rules) = &edit.rules.proxy else { return };
    let Some(conf) = edit.unapplied.read::<ProxyPatchConf>(&rules.conf, rules.origin.last()) else { return };
    let budget = Budget::of(edit.set.clusters.len() + edit.set.listeners.len());
    let mut unmatched = BTreeMap::<_, Vec<_>>::new();
    let modifications = conf.append_modifications.iter().flatten().zip(rules.origin.iter().flat_map(positions));
    for (i, (modification, (policy, index))) in modifications.enumerate().take_while(|_| !budget.is_spent()) {
        if i == MODIFICATIONS_MAX {
            edit.unapplied
                .blame(rules.origin.last(), &format!("only the first {i} modifications of a proxy are applied"));
            break;
        }
        if modification.is_patch() && !budget.begin_patch() {
            if edit.unapplied.0.iter().all(|item| item.key != policy.resource.key) {
                edit.unapplied.blame(Some(policy), "a Patch is skipped: the patches of this proxy change too much");
            }
            continue;
        }
        match modify(modification, edit.set, &budget) {
            Ok(true) => {}
            Ok(false) => unmatched.entry(&policy.resource.key).or_default().push(index),
            Err(why) => {
                edit.unapplied.blame(Some(policy), &format!("could not apply {index} modification: {why}"));
                let later = rules.origin.iter().skip_while(|other| !Arc::ptr_eq(other, policy)).skip(1);
                for skipped in later.filter(|_| budget.is_spent()) {
                    edit.unapplied.blame(Some(skipped), &format!("it is not applied: {why}"));
                }
            }
        }
    }
    edit.unapplied.0.extend(unmatched.into_iter().map(|(key, indices)| {
        let message =
            format!("nothing in the proxy's configuration matches spec.default.appendModifications{indices:?}");
        Unapplied::new(key, UnappliedReason::NoMatch, shortened(message))
    }));
    edit.set.listeners.values_mut().flat_map(ListenerResource::hcms_mut).for_each(keep_last_upgrades);
    // A patch can remove a cluster, or give it another source of endpoints.
    let ResourceSet { clusters, endpoints, .. } = &mut *edit.set;
    endpoints.retain(|name, _| clusters.get(name).is_some_and(ClusterResource::needs_endpoints));
}

/// The policy and index of each of its modifications.
fn positions(policy: &Arc<Policy>) -> impl Iterator<Item = (&Arc<Policy>, usize)> {
    let modifications = policy.spec.default.as_ref().and_then(|conf| conf["appendModifications"].as_array());
    (0..modifications.map_or(0, Vec::len)).map(move |index| (policy, index))
}

/// Envoy refuses two upgrades of one type. A patch that adds one which proxies allow by themselves (Kuma's
/// need it for WebSocket) takes its place.
fn keep_last_upgrades(hcm: &mut HttpConnectionManager) {
    let mut seen = BTreeSet::new();
    hcm.upgrade_configs.reverse();
    hcm.upgrade_configs.retain(|upgrade| seen.insert(upgrade.upgrade_type.to_ascii_lowercase()));
    hcm.upgrade_configs.reverse();
}

/// Returns whether the modification matched or added anything.
fn modify(modification: &Modification, set: &mut ResourceSet, budget: &Budget) -> Result<bool, String> {
    let mut found = false;
    if let Some(cluster) = &modification.cluster {
        found |= modify_clusters(cluster, set, budget)?;
    }
    if let Some(listener) = &modification.listener {
        found |= modify_listeners(listener, set, budget)?;
    }
    if let Some(filter) = &modification.network_filter {
        found |= filters::modify_network(filter, set, budget)?;
    }
    if let Some(filter) = &modification.http_filter {
        found |= filters::modify_http(filter, set, budget)?;
    }
    if let Some(host) = &modification.virtual_host {
        found |= modify_virtual_hosts(host, set, budget)?;
    }
    Ok(found)
}

/// Whether the wanted text is absent or equal.
fn is(wanted: Option<&str>, actual: &str) -> bool {
    wanted.is_none_or(|wanted| wanted.is_empty() || wanted == actual)
}

fn unsupported<T>(operation: &ModOperation) -> Result<T, String> {
    Err(format!("operation {operation} is not supported here"))
}

fn modify_clusters(conf: &ClusterMod, set: &mut ResourceSet, budget: &Budget) -> Result<bool, String> {
    let change = Change { value: conf.value.as_deref(), json_patches: conf.json_patches.as_deref(), budget };
    let matched = conf.matched.as_ref();
    let matches = |cluster: &ClusterResource| {
        is(matched.and_then(|m| m.origin.as_deref()), cluster.origin.as_str())
            && is(matched.and_then(|m| m.name.as_deref()), cluster.name())
    };
    let found = conf.operation == ModOperation::Add || set.clusters.values().any(matches);
    match &conf.operation {
        ModOperation::Add => {
            let cluster: Cluster = change.read()?;
            set.add_cluster(ClusterResource::new(Origin::ProxyTemplateModifications, cluster));
        }
        ModOperation::Remove => set.clusters.retain(|_, cluster| !matches(cluster)),
        ModOperation::Patch => {
            let names: Vec<_> = set.clusters.values().filter(|c| matches(c)).map(|c| c.name().to_owned()).collect();
            for name in names {
                let Some(cluster) = set.clusters.get(&name).cloned() else { continue };
                let (origin, destination, protocol) = (cluster.origin, cluster.destination.clone(), cluster.protocol);
                let patched = change.apply(&cluster.pack())?;
                set.clusters.remove(&name);
                set.add_cluster(ClusterResource::unpack(origin, destination, protocol, patched));
            }
        }
        other => return unsupported(other),
    }
    Ok(found)
}

fn modify_listeners(conf: &ListenerMod, set: &mut ResourceSet, budget: &Budget) -> Result<bool, String> {
    let change = Change { value: conf.value.as_deref(), json_patches: conf.json_patches.as_deref(), budget };
    let wanted = conf.matched.as_ref().map(|m| FilterMatch {
        origin: m.origin.clone(),
        name: None,
        listener_name: m.name.clone(),
        listener_tags: m.tags.clone(),
    });
    let matches = |listener: &ListenerResource| listener_matches(wanted.as_ref(), listener);
    let found = conf.operation == ModOperation::Add || set.listeners.values().any(matches);
    match &conf.operation {
        ModOperation::Add => {
            let listener: Listener = change.read()?;
            set.add_listener(ListenerResource::unpack(Origin::MeshProxyPatch, None, Protocol::default(), listener));
        }
        ModOperation::Remove => set.listeners.retain(|_, listener| !matches(listener)),
        ModOperation::Patch => {
            let names: Vec<_> = set.listeners.values().filter(|l| matches(l)).map(|l| l.name().to_owned()).collect();
            for name in names {
                let Some(listener) = set.listeners.get(&name).cloned() else { continue };
                let (origin, destination, protocol) =
                    (listener.origin, listener.destination.clone(), listener.protocol);
                let patched = change.apply(&listener.pack())?;
                set.listeners.remove(&name);
                set.add_listener(ListenerResource::unpack(origin, destination, protocol, patched));
            }
        }
        other => return unsupported(other),
    }
    Ok(found)
}

fn modify_virtual_hosts(conf: &VirtualHostMod, set: &mut ResourceSet, budget: &Budget) -> Result<bool, String> {
    let change = Change { value: conf.value.as_deref(), json_patches: conf.json_patches.as_deref(), budget };
    let matched = &conf.matched;
    let matches = |host: &VirtualHost| is(matched.name.as_deref(), &host.name);
    let listeners = set.listeners.values_mut().filter(|l| is(matched.origin.as_deref(), l.origin.as_str()));
    let mut found = false;
    for config in listeners.flat_map(ListenerResource::hcms_mut).filter_map(route_config_mut) {
        if !is(matched.route_configuration_name.as_deref(), &config.name) {
            continue;
        }
        found |= conf.operation == ModOperation::Add || config.virtual_hosts.iter().any(matches);
        match &conf.operation {
            ModOperation::Add => config.virtual_hosts.push(change.read()?),
            ModOperation::Remove => config.virtual_hosts.retain(|host| !matches(host)),
            ModOperation::Patch => {
                for host in config.virtual_hosts.iter_mut().filter(|host| matches(host)) {
                    *host = change.apply(host)?;
                }
            }
            other => return unsupported(other),
        }
    }
    Ok(found)
}

/// Whether a listener has the wanted origin, name and tags.
fn listener_matches(wanted: Option<&FilterMatch>, listener: &ListenerResource) -> bool {
    let Some(wanted) = wanted else { return true };
    let names = wanted.listener_name.as_deref().map(current_name);
    is(wanted.origin.as_deref(), listener.origin.as_str())
        && is(names.as_deref(), listener.name())
        && wanted.listener_tags.as_ref().is_none_or(|tags| has_tags(listener, tags))
}

/// Old names of the passthrough listeners, which patches may still use.
fn current_name(name: &str) -> String {
    match name {
        "outbound:passthrough:ipv4" => crate::names::passthrough_outbound(4),
        "outbound:passthrough:ipv6" => crate::names::passthrough_outbound(6),
        "inbound:passthrough:ipv4" => crate::names::passthrough_inbound(4),
        "inbound:passthrough:ipv6" => crate::names::passthrough_inbound(6),
        other => other.to_owned(),
    }
}

fn has_tags(listener: &ListenerResource, tags: &BTreeMap<String, String>) -> bool {
    let metadata = listener.listener.metadata.as_ref();
    let fields = metadata.and_then(|metadata| metadata.filter_metadata.get(TAGS_NAMESPACE));
    tags.iter().all(|(key, wanted)| {
        let actual = fields.and_then(|tags| tags.fields.get(key)).and_then(|value| value.kind.as_ref());
        matches!(actual, Some(value::Kind::StringValue(text)) if wanted == "*" || wanted == text)
    })
}

#[cfg(test)]
mod tests;
