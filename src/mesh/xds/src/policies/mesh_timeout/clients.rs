//! Timeouts for particular clients.

use std::sync::Arc;

use model::kinds::matches::Match;
use model::kinds::mesh_timeout::TimeoutConf;
use policy::merge::{Strategy, merge};
use policy::{InboundRule, InboundRules};

use crate::envoy::duration;
use crate::envoy::route::Route;
use crate::policies::UnappliedPolicies;
use crate::policies::client_routes::{add, clients, forwarding};
use crate::resource_set::Chain;

/// Prefix of the filter state that identifies the client.
const NAMESPACE: &str = "kuma.mesh_timeout";

/// The conf for a filter chain with these server names: rules for all clients, overridden by rules for
/// one of the names. `None` without any rule.
pub(super) fn conf_of_server_names(
    rules: &InboundRules,
    names: &[String],
    unapplied: &mut UnappliedPolicies,
) -> Option<Arc<TimeoutConf>> {
    let applies = |matched: Option<&Match>| match matched {
        None => true,
        Some(Match { spiffe_id: None, sni: Some(sni) }) => names.contains(&sni.value),
        Some(_) => false,
    };
    let mut stated: Vec<_> = rules.rules.iter().filter(|rule| applies(rule.matched.as_ref())).collect();
    stated.sort_by_key(|rule| rule.matched.is_some());
    let last = stated.last()?;
    let conf = policy::Conf::new(merge(Strategy::Patch, stated.iter().map(|rule| rule.conf.value())));
    unapplied.read(&conf, Some(&last.origin.policy))
}

/// Adds the routes for particular clients.
pub(super) fn edit<'c>(
    rules: &InboundRules,
    chains: impl Iterator<Item = &'c mut Chain>,
    unapplied: &mut UnappliedPolicies,
) {
    let mut stated: Vec<(&Match, &InboundRule)> = Vec::new();
    for rule in &rules.rules {
        let Some(matched) = rule.matched.as_ref().filter(|matched| matched.spiffe_id.is_some()) else { continue };
        let http =
            unapplied.read::<TimeoutConf>(&rule.conf, Some(&rule.origin.policy)).and_then(|conf| conf.http.clone());
        if http.is_some_and(|http| http.request_timeout.is_some() || http.stream_idle_timeout.is_some()) {
            stated.push((matched, rule));
        }
    }
    let clients = clients::<TimeoutConf>(stated, None);
    for chain in chains {
        add(chain, NAMESPACE, &clients, change);
    }
}

/// Changes only what the conf sets.
fn change(route: &mut Route, conf: &TimeoutConf) {
    let (Some(http), Some(action)) = (&conf.http, forwarding(route)) else { return };
    if let Some(request) = http.request_timeout {
        action.timeout = Some(duration(request.to_std()));
    }
    if let Some(stream_idle) = http.stream_idle_timeout {
        action.idle_timeout = Some(duration(stream_idle.to_std()));
    }
}
