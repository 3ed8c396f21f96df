//! Finds the open connections that a new configuration closes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::{Message, Name};

use super::chain::MARK_DENIALS;
use super::revocation::{intersect, list_covering};
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::filter::ConfigType;
use crate::envoy::listener::{FilterChain, Listener};
use crate::names::{PASSTHROUGH_INBOUND, is_service_in_mesh, is_system, takes_calls};
use crate::proxy_config::{ChainGrants, ContentHash, ProxyConfig, ProxyResource, ResourceType};

/// Connections of a listener that a change closes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Closure {
    pub cause: ClosureCause,
    pub listener: Arc<str>,
    /// The name of the filter chain, which is that of its destination; empty for all chains, and for one without a name.
    pub chain: String,
}

/// Why connections are closed. Unless a permission is revoked or narrowed, Envoy drains them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosureCause {
    /// Some callers lose their permission. Only their connections are closed.
    Revoked,
    /// A permission is removed, and another one still allows some of its callers. Connections that are older than the other one
    /// do not know it.
    Narrowed,
    /// The denials within a wider permission change.
    PartialDenial,
    /// The port or the destination is gone.
    Removed,
    /// It changes between HTTP and TCP.
    Protocol,
    /// The TLS mode, the TLS settings or the source of the certificate change.
    Tls,
    /// Anything else that is part of the listener.
    Listener,
}

/// Compares the configurations of many proxies. Equal listeners are compared once.
pub fn find_closures<'a>(pairs: impl IntoIterator<Item = [&'a ProxyConfig; 2]>) -> Vec<BTreeSet<Closure>> {
    let mut compared = BTreeMap::<(ContentHash, Option<ContentHash>), Vec<Closure>>::new();
    let of_proxy = |[before, after]: [&ProxyConfig; 2]| {
        let mut found = BTreeSet::new();
        for old in list_replaced_listeners([before, after]).filter(|old| !is_renamed(*old, after)) {
            let new = after.get(ResourceType::Listener, &old.resource.name);
            let known = compared.entry((old.resource.hash, new.map(|new| new.resource.hash)));
            found.extend(known.or_insert_with(|| compare_listeners(old, new)).iter().cloned());
        }
        for old in before.grants() {
            let new = after.grants().iter().find(|new| new.chain_key == old.chain_key);
            let cause = new.filter(|new| !Arc::ptr_eq(old, new)).and_then(|new| compare_grants(old, new));
            found.extend(cause.map(|cause| Closure {
                cause,
                listener: Arc::clone(&old.listener),
                chain: String::new(),
            }));
        }
        found
    };
    pairs.into_iter().map(of_proxy).collect()
}

/// The listeners for calls that the second configuration replaces or removes.
pub fn list_replaced_listeners(configs: [&ProxyConfig; 2]) -> impl Iterator<Item = ProxyResource<'_>> {
    let [old, new] = configs.map(|config| config.resources(ResourceType::Listener));
    old.keep_different(new, old.listed_differently(new))
        .filter(|name| !is_system(name))
        .filter_map(|name| old.get(name))
}

/// Whether only the name of a service's port has changed. `kuma-dp` then keeps the listener.
fn is_renamed(old: ProxyResource<'_>, after: &ProxyConfig) -> bool {
    let name = &*old.resource.name;
    let listeners = after.resources(ResourceType::Listener);
    let is_removed = is_service_in_mesh(name) && listeners.get(name).is_none();
    let Some(end) = name.match_indices('_').nth(5).filter(|_| is_removed).map(|(at, _)| at) else { return false };
    let list_protocols = |listener| Vec::from_iter(take_chains(listener).1.values().map(is_http));
    let mut others = listeners.list_with_prefix(&name[..=end]).into_iter();
    others.any(|new| {
        new.version.address_mark() == old.version.address_mark() && list_protocols(new) == list_protocols(old)
    })
}

fn compare_grants(old: &ChainGrants, new: &ChainGrants) -> Option<ClosureCause> {
    let is_covered = |callers| list_covering(&old.chain_key, callers).any(|(key, _)| new.callers.contains_key(&key));
    let lost = old.callers.values().filter(|callers| !is_covered(callers));
    let is_narrowed = lost.map(|lost| new.callers.values().any(|kept| intersect(lost, kept).is_some())).max()?;
    Some(if is_narrowed { ClosureCause::Narrowed } else { ClosureCause::Revoked })
}

/// Follows Envoy's rule: if only the chains or their matcher differ, it keeps the chains that are equal.
fn compare_listeners(old: ProxyResource<'_>, new: Option<ProxyResource<'_>>) -> Vec<Closure> {
    let name = &old.resource.name;
    let closure = |cause, chain: &str| Closure { cause, listener: Arc::clone(name), chain: chain.to_owned() };
    let Some(new) = new else { return vec![closure(ClosureCause::Removed, "")] };
    let [(old_rest, old_chains), (new_rest, new_chains)] = [old, new].map(take_chains);
    let is_permissive = |rest: &Listener| rest.continue_on_listener_filters_timeout;
    if takes_calls(name) && is_permissive(&old_rest) != is_permissive(&new_rest) {
        return vec![closure(ClosureCause::Tls, "")];
    }
    if old_rest != new_rest {
        return vec![closure(ClosureCause::Listener, "")];
    }
    let has_port = |chain: &FilterChain| chain.filter_chain_match.iter().any(|it| it.destination_port.is_some());
    let drained = old_chains.iter().filter_map(|(key, old)| match new_chains.get(key) {
        // The inbound of that port takes its connections.
        None if name.starts_with(PASSTHROUGH_INBOUND) && has_port(old) => None,
        None => Some(closure(ClosureCause::Removed, &old.name)),
        Some(new) => (old != new).then(|| closure(compare_chains(old, new), &old.name)),
    });
    // The chains of a permissive port are replaced together, and one of them shows why.
    let mut found: Vec<_> = drained.collect();
    found.sort_by(|a, b| (&a.chain, a.cause).cmp(&(&b.chain, b.cause)));
    found.dedup_by(|a, b| a.chain == b.chain);
    found
}

/// The listener without its chains, and those chains that keep connections, by name and conditions.
fn take_chains(resource: ProxyResource<'_>) -> (Listener, BTreeMap<(String, Vec<u8>), FilterChain>) {
    let mut rest = Listener::decode(&*resource.bytes()).unwrap_or_default();
    rest.filter_chain_matcher = None;
    let chains = std::mem::take(&mut rest.filter_chains).into_iter().chain(rest.default_filter_chain.take());
    let by_key = chains.filter(|chain| !chain.filters.is_empty()).map(|chain| {
        let conditions = chain.filter_chain_match.as_ref().map(Message::encode_to_vec).unwrap_or_default();
        ((chain.name.clone(), conditions), chain)
    });
    (rest, by_key.collect())
}

fn compare_chains(old: &FilterChain, new: &FilterChain) -> ClosureCause {
    let denials = |chain: &FilterChain| {
        chain.metadata.as_ref()?.filter_metadata.keys().find(|key| key.starts_with(MARK_DENIALS)).cloned()
    };
    if is_http(old) != is_http(new) {
        ClosureCause::Protocol
    } else if old.transport_socket != new.transport_socket {
        ClosureCause::Tls
    } else if denials(old) != denials(new) {
        ClosureCause::PartialDenial
    } else {
        ClosureCause::Listener
    }
}

fn is_http(chain: &FilterChain) -> bool {
    let type_url = chain.filters.last().and_then(|filter| match filter.config_type.as_ref()? {
        ConfigType::TypedConfig(config) => Some(&config.type_url),
        ConfigType::ConfigDiscovery(source) => source.type_urls.first(),
    });
    type_url.is_some_and(|url| url.ends_with(HttpConnectionManager::NAME))
}
