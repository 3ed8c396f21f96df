//! MeshProxyPatch: changes of the Envoy configuration by users, after all other policies.
//! Resource: Kuma `MeshProxyPatch`. Touches: any cluster, listener, filter or virtual host.
//!
//! A modification that fails is reported and ignored; the others are applied. One that matches nothing gets a warning.

mod budget;
mod check;
mod error;
mod fields;
mod filters;
mod merge;
mod patch;
mod resources;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::mesh_proxy_patch::{FilterMatch, ModOperation, Modification, ProxyPatchConf};
use model::{Fault, FaultReason, Labels, Resource, shortened};
use policy::{Policy, ProxyConf};

use super::destinations::names_in_patches;
use super::{Part, UnappliedPolicies};
use crate::envoy::cluster::Cluster;
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::Listener;
use crate::envoy::value;
use crate::generators::envoy_builders::TAGS_NAMESPACE;
use crate::names;
use crate::resource_set::{ListenerResource, Origin, ResourceSet};
use budget::Budget;
pub(crate) use budget::added_len_max;
pub(crate) use check::validate;
use error::PatchError;
use patch::{Change, ParsedValue};

/// Maximum number of modifications for one proxy. Each looks at all of its clusters or listeners.
const MODIFICATIONS_MAX: usize = 1000;

/// The fields, filters and functions with which Envoy chooses a cluster by a request, in lower case and without underscores.
const COMPUTED_CLUSTER_NAMES: [&str; 5] =
    ["clusterheader", "clusterspecifierplugin", "snicluster", "tcpproxy.cluster", "httpcall"];

/// Whether a patch has filters or sockets that authenticate, authorise or run code.
pub(crate) fn may_control_access(patch: &Resource) -> bool {
    /// Parts of their names.
    const GUARDS: [&str; 11] = [
        "auth",
        "rbac",
        "tls",
        "transport_socket",
        "transportsocket",
        "lua",
        "wasm",
        "ext_proc",
        "golang",
        "dynamic_modules",
        "csrf",
    ];
    let spec = patch.spec.json().to_ascii_lowercase();
    GUARDS.iter().any(|guard| spec.contains(guard))
}

/// All patches of a proxy. Their values are parsed once, for all resources and all proxies with the same patches.
///
/// A modification looks at one resource at a time, so each part of a configuration is patched by itself.
#[derive(Debug)]
pub(crate) struct Patches {
    rules: Arc<ProxyConf>,
    conf: Arc<ProxyPatchConf>,
    /// For each modification, and each of its five fields.
    values: Vec<[ParsedValue; 5]>,
    invalid: UnappliedPolicies,
    /// See [`names_in_patches`].
    pub(crate) names: BTreeSet<String>,
    /// Whether a modification may read or change the name, the addresses or the tags of an inbound.
    pub(crate) touches_own_inbound_fields: bool,
    /// Whether Envoy may need a cluster that no resource names. See [`COMPUTED_CLUSTER_NAMES`].
    pub(crate) computes_cluster_names: bool,
    /// The indices of the modifications whose patches [may control access](may_control_access).
    pub(crate) guards: BTreeSet<usize>,
}

/// The result of patching one part.
#[derive(Debug, Default)]
pub(crate) struct PatchOutcome {
    pub(crate) unapplied: UnappliedPolicies,
    /// The indices of the modifications that matched nothing.
    pub(crate) unmatched: BTreeSet<usize>,
    /// What the modifications have added, in bytes. See [`added_len_max`].
    pub(crate) added_len: usize,
}

impl Patches {
    pub(crate) fn new(rules: &Arc<ProxyConf>) -> Self {
        let mut invalid = UnappliedPolicies::default();
        let conf = invalid.read::<ProxyPatchConf>(&rules.conf, rules.origin.last()).unwrap_or_default();
        let all = conf.append_modifications.as_deref().unwrap_or_default();
        if all.len() > MODIFICATIONS_MAX {
            invalid.blame(
                rules.origin.last(),
                &format!("only the first {MODIFICATIONS_MAX} modifications of a proxy are applied"),
            );
        }
        let values: Vec<_> = all.iter().take(MODIFICATIONS_MAX).map(|_| Default::default()).collect();
        let touches =
            all.iter().zip(&values).any(|(modification, values)| touches_own_inbound_fields(modification, values));
        let names = names_in_patches(rules.conf.value());
        let text = rules.conf.value().to_string().to_ascii_lowercase().replace('_', "");
        let is_guard = rules
            .origin
            .iter()
            .flat_map(|policy| std::iter::repeat_n(may_control_access(&policy.resource), positions(policy).count()));
        Self {
            guards: is_guard.take(values.len()).enumerate().filter(|(_, it)| *it).map(|(index, _)| index).collect(),
            rules: Arc::clone(rules),
            conf,
            names,
            values,
            invalid,
            touches_own_inbound_fields: touches,
            computes_cluster_names: COMPUTED_CLUSTER_NAMES.iter().any(|word| text.contains(word)),
        }
    }

    /// Whether a modification has matched a part, given those that have not.
    pub(crate) fn has_matched(&self, unmatched: &BTreeSet<usize>) -> bool {
        unmatched.len() < self.values.len()
    }

    fn modifications(&self) -> impl Iterator<Item = &Modification> {
        self.conf.append_modifications.iter().flatten()
    }

    /// Patches a part. An added resource belongs to the base part, and to a part in which it replaces one.
    pub(crate) fn apply(&self, part: Part, set: &mut ResourceSet) -> PatchOutcome {
        let mut outcome = PatchOutcome { unapplied: self.invalid.clone(), ..PatchOutcome::default() };
        let budget = Budget::for_resources(set.clusters.len() + set.listeners.len());
        let unapplied = &mut outcome.unapplied;
        let own = (!part.has(Origin::MeshProxyPatch)).then(|| OwnNames {
            clusters: set.clusters.keys().cloned().collect(),
            listeners: set.listeners.keys().cloned().collect(),
        });
        let all = self.modifications().zip(&self.values).zip(self.rules.origin.iter().flat_map(positions));
        for (i, ((modification, values), (policy, index))) in all.enumerate().take_while(|_| !budget.is_spent()) {
            if modification.is_patch() && !budget.begin_patch() {
                if unapplied.0.iter().all(|item| item.key != policy.resource.key) {
                    unapplied.blame(Some(policy), "a Patch is skipped: the patches of this proxy change too much");
                }
                continue;
            }
            match modify(modification, values, own.as_ref(), set, &budget) {
                Ok(is_matched) => outcome.unmatched.extend((!is_matched).then_some(i)),
                Err(why) => {
                    unapplied.blame(Some(policy), &format!("could not apply {index} modification: {why}"));
                    let later = self.rules.origin.iter().skip_while(|other| !Arc::ptr_eq(other, policy)).skip(1);
                    for skipped in later.filter(|_| budget.is_spent()) {
                        unapplied.blame(Some(skipped), &format!("it is not applied: {why}"));
                    }
                }
            }
        }
        set.listeners.values_mut().flat_map(ListenerResource::hcms_mut).for_each(keep_last_upgrades);
        PatchOutcome { added_len: budget.added(), ..outcome }
    }

    /// Warnings for the modifications with these indices, which match nothing in any part.
    pub(crate) fn no_match(&self, unmatched: &BTreeSet<usize>) -> impl Iterator<Item = Fault> {
        let mut by_policy = BTreeMap::<_, Vec<_>>::new();
        let all = self.rules.origin.iter().flat_map(positions).enumerate();
        for (_, (policy, index)) in all.filter(|(i, _)| unmatched.contains(i)).take(unmatched.len()) {
            by_policy.entry(&policy.resource.key).or_default().push(index);
        }
        by_policy.into_iter().map(|(key, indices)| {
            let message =
                format!("nothing in the proxy's configuration matches spec.default.appendModifications{indices:?}");
            Fault::new(key, FaultReason::NoMatch, shortened(message))
        })
    }

    /// Reports that some outbounds are not patched, because the others have reached [`added_len_max`].
    pub(crate) fn too_large(&self) -> impl Iterator<Item = Fault> {
        const WHY: &str = "some outbounds are not patched, because the patches of this proxy add too much: \
            make their values smaller, or match fewer resources";
        let policies = self.rules.origin.iter();
        policies.map(|policy| Fault::new(&policy.resource.key, FaultReason::InvalidConfiguration, WHY.to_owned()))
    }

    /// For each match by tags, whether it selects the inbounds of a Dataplane with these labels.
    pub(crate) fn tag_matches(&self, labels: &Labels) -> Vec<bool> {
        let matches =
            self.modifications().flat_map(|Modification { listener, network_filter, http_filter, .. }| {
                let of_filters = network_filter
                    .iter()
                    .chain(http_filter)
                    .filter_map(|it| it.matched.as_ref()?.listener_tags.as_ref());
                of_filters.chain(listener.iter().filter_map(|it| it.matched.as_ref()?.tags.as_ref()))
            });
        matches.map(|tags| tags_match(tags, |key| labels.get(key))).collect()
    }
}

/// The resources that a part has before it is patched.
struct OwnNames {
    clusters: BTreeSet<String>,
    listeners: BTreeSet<String>,
}

/// Returns whether the modification matched or added anything. With `own`, only resources with these names are added.
fn modify(
    modification: &Modification,
    values: &[ParsedValue; 5],
    own: Option<&OwnNames>,
    set: &mut ResourceSet,
    budget: &Budget,
) -> Result<bool, PatchError> {
    let change = |at: usize, value, json_patches| Change { value, json_patches, parsed: &values[at], budget };
    let mut found = false;
    if let Some(it) = &modification.cluster {
        let takes = |name: &str| own.is_none_or(|own| own.clusters.contains(name));
        found |= resources::modify_clusters(it, &takes, set, change(0, &it.value, &it.json_patches))?;
    }
    if let Some(it) = &modification.listener {
        let takes = |name: &str| own.is_none_or(|own| own.listeners.contains(name));
        found |= resources::modify_listeners(it, &takes, set, change(1, &it.value, &it.json_patches))?;
    }
    if let Some(it) = &modification.network_filter {
        found |= filters::modify_network(it, set, change(2, &it.value, &it.json_patches))?;
    }
    if let Some(it) = &modification.http_filter {
        found |= filters::modify_http(it, set, change(3, &it.value, &it.json_patches))?;
    }
    if let Some(it) = &modification.virtual_host {
        found |= resources::modify_virtual_hosts(it, set, change(4, &it.value, &it.json_patches))?;
    }
    Ok(found)
}

/// These fields are those of `inbound::own_of_listener` and `inbound::own_of_cluster`.
fn touches_own_inbound_fields(modification: &Modification, values: &[ParsedValue; 5]) -> bool {
    let budget = &Budget::for_resources(0);
    let change = |at: usize, value, json_patches| Change { value, json_patches, parsed: &values[at], budget };
    let is_inbound = |name: &str| name.starts_with(&names::inbound(""));
    let may_match = |(origin, name): (&Option<String>, &Option<String>)| {
        is(origin.as_deref(), Origin::Inbound.as_str())
            && name.as_ref().is_none_or(|name| name.is_empty() || is_inbound(name))
    };
    let of_cluster = modification.cluster.as_ref().is_some_and(|it| {
        let change = change(0, &it.value, &it.json_patches);
        if it.operation == ModOperation::Add {
            return change.name::<Cluster>().is_ok_and(is_inbound);
        }
        it.matched.as_ref().map(|m| (&m.origin, &m.name)).is_none_or(may_match)
            && change
                .fields::<Cluster>()
                .is_ok_and(|fields| fields.has_any(&["name", "loadAssignment", "load_assignment"]))
    });
    let of_listener = modification.listener.as_ref().is_some_and(|it| {
        let change = change(1, &it.value, &it.json_patches);
        if it.operation == ModOperation::Add {
            return change.name::<Listener>().is_ok_and(is_inbound);
        }
        it.matched.as_ref().map(|m| (&m.origin, &m.name)).is_none_or(may_match)
            && change.fields::<Listener>().is_ok_and(|fields| fields.has_any(&["name", "address", "metadata"]))
    });
    of_cluster || of_listener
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

/// Whether the wanted text is absent or equal.
fn is(wanted: Option<&str>, actual: &str) -> bool {
    wanted.is_none_or(|wanted| wanted.is_empty() || wanted == actual)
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

fn has_tags(listener: &ListenerResource, tags: &Labels) -> bool {
    let metadata = listener.listener.metadata.as_ref();
    let fields = metadata.and_then(|metadata| metadata.filter_metadata.get(TAGS_NAMESPACE));
    tags_match(tags, |key| match fields?.fields.get(key)?.kind.as_ref()? {
        value::Kind::StringValue(text) => Some(text),
        _ => None,
    })
}

/// Whether each wanted tag has its value. `*` matches any value.
fn tags_match<'a>(wanted: &Labels, get_tag: impl Fn(&str) -> Option<&'a String>) -> bool {
    wanted.iter().all(|(key, value)| get_tag(key).is_some_and(|actual| value == "*" || value == actual))
}

#[cfg(test)]
mod tests;
