//! Closes the connections of a caller whose permission is removed, and no others.
//!
//! A connection keeps the filters that it began with, and only Envoy's runtime changes for it. So each entry of `allow` has a
//! runtime key, and a filter checks the keys whenever the caller sends data. It never refuses a new connection: that is left to
//! the permissions.
//!
//! A filter cannot know the keys of later permissions. So a connection is also closed if its permission is replaced by a narrower one.

use std::collections::{BTreeMap, BTreeSet};

use envoy_types::pb::envoy::config::rbac::v3::rbac::Action as Verdict;
use envoy_types::pb::envoy::extensions::matching::input_matchers::runtime_fraction::v3::RuntimeFraction;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_tree::{MatchMap, TreeType};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherTree, MatcherType, OnMatch, on_match};
use model::kinds::matches::{Match, SpiffeIdMatch, SpiffeMatchType};

use crate::envoy::core::RuntimeFractionalPercent;
use crate::envoy::listener::FilterChain;
use crate::envoy::network::rbac::v3::{Rbac, rbac::EnforcementType};
use crate::envoy::types::FractionalPercent;
use crate::generators::envoy_builders::predicate::{
    all_of, any_of, custom, decide, decide_if, extension, first_of, from_match, uri_san_input,
};
use crate::names::REVOCATION;
use crate::proxy_config::{ChainGrants, ContentHash};
use crate::resource_set::CallerRules;

const EVERYONE: &str = "spiffe://";

/// The grants of the chain `name`, and a text for the denials that take only a part of a grant. No key can express those.
pub(crate) fn collect_grants(
    listener: &str,
    name: &str,
    chain: &FilterChain,
    is_http: bool,
    rules: &CallerRules,
) -> (ChainGrants, String) {
    let server_name = chain.filter_chain_match.as_ref().and_then(|matched| matched.server_names.first());
    let permissions = rules.permissions.with_protocol(is_http);
    let everyone = prefix(EVERYONE);
    // An HTTP connection stays open while any of its requests may be allowed.
    let denials = permissions.list_denials().filter(|denial| denial.conditions.is_none());
    let denied: Vec<_> = denials.filter_map(|it| normalize(it.callers.unwrap_or(&everyone), server_name)).collect();
    let mut allowed: Vec<_> = permissions.list_grants().filter_map(|it| normalize(it.callers, server_name)).collect();
    allowed.retain(|callers| !denied.iter().any(|denial| denial.subsumes(callers)));
    let partial = denied.iter().filter(|denial| allowed.iter().any(|callers| intersect(denial, callers).is_some()));
    let denials = partial.map(|denial| key_of("", denial)).collect::<BTreeSet<_>>().into_iter().collect();
    if let Some(domains) = &rules.trust_domains {
        let trusted: Vec<_> = domains.iter().map(|domain| prefix(&format!("{EVERYONE}{domain}/"))).collect();
        allowed =
            allowed.iter().flat_map(|callers| trusted.iter().filter_map(|domain| intersect(callers, domain))).collect();
    }
    // `…/ns/shop` must also keep the connections that look for the key of `…/ns/shop/`.
    let with_slash = allowed.iter().filter(|callers| !is_exact(callers) && !id_of(callers).ends_with('/'));
    allowed.extend(
        with_slash.map(|it| Match { sni: it.sni.clone(), ..prefix(&format!("{}/", id_of(it))) }).collect::<Vec<_>>(),
    );
    let chain_key = format!("kuma.chain.{}", ContentHash::from_content(name.as_bytes()));
    let callers = allowed.into_iter().map(|callers| (key_of(&chain_key, &callers), callers)).collect();
    (ChainGrants { listener: listener.into(), chain_key, is_http, callers }, denials)
}

/// The same callers with a SPIFFE ID, and without the server name of the chain; `None` if they use another chain.
fn normalize(callers: &Match, server_name: Option<&String>) -> Option<Match> {
    let sni = match (&callers.sni, server_name) {
        (Some(sni), Some(of_chain)) if sni.value != *of_chain => return None,
        (_, Some(_)) => None,
        (sni, None) => sni.clone(),
    };
    let is_everyone = !is_exact(callers) && EVERYONE.starts_with(id_of(callers));
    Some(Match { sni, ..if is_everyone { prefix(EVERYONE) } else { callers.clone() } })
}

/// The grants that keep a connection of these callers open, by key: their own, and the prefixes that end in a slash.
/// So a permission can be replaced by one for a namespace, a trust domain or everyone.
pub(super) fn list_covering(chain_key: &str, callers: &Match) -> impl Iterator<Item = (String, Match)> {
    let id = id_of(callers);
    let prefixes = id.match_indices('/').skip(1).map(|(at, _)| prefix(&id[..=at]));
    let all = [callers.clone(), Match { sni: None, ..callers.clone() }].into_iter().chain(prefixes);
    all.map(move |callers| (key_of(chain_key, &callers), callers))
}

/// The callers that match both; `None` if there are none.
pub(super) fn intersect(a: &Match, b: &Match) -> Option<Match> {
    let sni = a.sni.as_ref().or(b.sni.as_ref());
    let mut narrower = [a, b].into_iter().map(|it| Match { spiffe_id: it.spiffe_id.clone(), sni: sni.cloned() });
    narrower.find(|both| a.subsumes(both) && b.subsumes(both))
}

/// The filter. It closes a connection that one of these grants has allowed, and that no runtime key covers any more.
pub(super) fn build_filter(grants: &ChainGrants) -> Rbac {
    let covering: BTreeMap<_, _> =
        grants.callers.values().flat_map(|it| list_covering(&grants.chain_key, it)).collect();
    // It runs for every read. So exact IDs are in a map, and the keys that exist come first.
    let (exact, mut others): (Vec<_>, Vec<_>) = covering.iter().partition(|(_, it)| is_exact(it) && it.sni.is_none());
    others.sort_by_key(|(key, _)| !grants.callers.contains_key(*key));
    let keep_if = |predicate| decide_if(predicate, "granted", Verdict::Allow);
    let is_covered = others.iter().filter_map(|(key, callers)| Some(all_of(vec![from_match(callers)?, has_key(key)])));
    // Without the key of the chain, Envoy is about to drain it, and running calls may finish.
    let revoked = any_of(grants.callers.values().filter_map(from_match).collect())
        .map(|was_allowed| decide_if(all_of(vec![has_key(&grants.chain_key), was_allowed]), "revoked", Verdict::Deny));
    let mut matcher = Matcher {
        on_no_match: Some(Box::new(decide("default", Verdict::Allow))),
        ..first_of(any_of(is_covered.collect()).map(keep_if).into_iter().chain(revoked).collect())
    };
    if !exact.is_empty() {
        let by_id = exact.iter().map(|(key, it)| (id_of(it).to_owned(), nested(first_of(vec![keep_if(has_key(key))]))));
        let tree_type = Some(TreeType::ExactMatchMap(MatchMap { map: by_id.collect() }));
        let matcher_type = Some(MatcherType::MatcherTree(MatcherTree { input: Some(uri_san_input()), tree_type }));
        matcher = Matcher { matcher_type, on_no_match: Some(Box::new(nested(matcher))) };
    }
    Rbac {
        matcher: Some(matcher),
        stat_prefix: format!("{REVOCATION}."),
        enforcement_type: EnforcementType::Continuous.into(),
        ..Default::default()
    }
}

fn nested(matcher: Matcher) -> OnMatch {
    OnMatch { on_match: Some(on_match::OnMatch::Matcher(Box::new(matcher))), ..Default::default() }
}

/// A key is 100 percent, and a missing one is 0.
fn has_key(key: &str) -> Predicate {
    let fraction =
        RuntimeFractionalPercent { runtime_key: key.to_owned(), default_value: Some(FractionalPercent::default()) };
    custom(uri_san_input(), extension("key", &RuntimeFraction { runtime_fraction: Some(fraction), seed: 0 }))
}

fn key_of(chain_key: &str, callers: &Match) -> String {
    let sni = callers.sni.as_ref().map_or("", |sni| &sni.value);
    let text = format!("{chain_key} {} {sni} {}", is_exact(callers), id_of(callers));
    format!("kuma.grant.{}", ContentHash::from_content(text.as_bytes()))
}

fn prefix(value: &str) -> Match {
    Match { spiffe_id: Some(SpiffeIdMatch { kind: SpiffeMatchType::Prefix, value: value.to_owned() }), sni: None }
}

fn id_of(callers: &Match) -> &str {
    callers.spiffe_id.as_ref().map_or("", |id| &id.value)
}

fn is_exact(callers: &Match) -> bool {
    callers.spiffe_id.as_ref().is_some_and(|id| id.kind == SpiffeMatchType::Exact)
}
