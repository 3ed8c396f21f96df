//! Finds the routes of a gateway that take requests from another route for the same hostname.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_gateway::SHARED_ROUTE_LABEL;
use model::kinds::mesh_http_route::{HttpRouteRuleConf, MeshHttpRoute, PathMatchType, RouteMatch};
use model::labels::NAMESPACE;

use crate::policy::{Policy, RuleOrigin};

/// One match of a rule.
struct RuleMatch<'a> {
    item: &'a RuleOrigin,
    matched: &'a RouteMatch,
    conf: &'a HttpRouteRuleConf,
}

impl RuleMatch<'_> {
    /// The path with which all its requests start, without a final slash.
    fn read_prefix(&self) -> &str {
        let literal = self.matched.path.as_ref().filter(|path| path.kind != PathMatchType::RegularExpression);
        literal.map_or("", |path| path.value.trim_end_matches('/'))
    }

    /// Whether it matches all requests below its prefix.
    fn is_whole_prefix(&self) -> bool {
        let RouteMatch { path, method, query_params, headers } = self.matched;
        path.as_ref().is_none_or(|path| path.kind == PathMatchType::PathPrefix)
            && method.is_none()
            && query_params.as_ref().is_none_or(Vec::is_empty)
            && headers.as_ref().is_none_or(Vec::is_empty)
    }
}

/// Each item that takes requests, with a description. `items` serve `hostname`, and have the highest precedence first.
pub(super) fn list_overlaps<'a>(hostname: &str, items: &'a [RuleOrigin]) -> Vec<(&'a RuleOrigin, String)> {
    let all = Vec::from_iter(items.iter().filter(|_| items.len() > 1).flat_map(list_matches));
    let whole_prefixes = all.iter().filter(|it| it.is_whole_prefix());
    let by_prefix = BTreeMap::from_iter(whole_prefixes.rev().map(|it| (it.read_prefix(), it)));
    let overlaps = all.iter().filter_map(|taker| {
        let own = taker.read_prefix();
        let parents = own.rmatch_indices('/').map(|(at, _)| &own[..at]);
        let loser =
            (!taker.is_whole_prefix()).then_some(own).into_iter().chain(parents).find_map(|it| by_prefix.get(it))?;
        let lost_check = loser.conf.gateway.list_access_fields().find(|field| {
            taker.conf.backend_refs.is_some() && taker.conf.gateway.list_access_fields().all(|own| own != *field)
        });
        let taking = &taker.item.policy;
        let losing = &loser.item.policy;
        // A redirect or a fixed response for the remaining paths is meant to lose requests.
        let is_intended = Arc::ptr_eq(taking, losing)
            || loser.conf.backend_refs.is_none()
            || losing.resource.label(SHARED_ROUTE_LABEL).is_some()
            || lost_check.is_none() && have_same_owner(taking, losing);
        let path = taker.matched.path.as_ref().map_or("/", |path| &path.value);
        let without = lost_check.map(|field| format!(", without its {field}")).unwrap_or_default();
        let message =
            format!("it takes requests for {hostname}{path} from the route {:?}{without}", losing.display_name());
        (!is_intended).then_some((taker.item, message))
    });
    overlaps.collect()
}

fn list_matches(item: &RuleOrigin) -> impl Iterator<Item = RuleMatch<'_>> {
    let to = item.policy.resource.spec::<MeshHttpRoute>().and_then(|route| route.to.get(item.rule_index));
    let rules = to.into_iter().flat_map(|to| &to.rules);
    rules.flat_map(move |rule| rule.matches.iter().map(move |matched| RuleMatch { item, matched, conf: &rule.default }))
}

/// On Kubernetes, a namespace is a team. The routes of the Gateway API share one, and `allowedRoutes` decides about them. Machines have no owners.
fn have_same_owner(a: &Policy, b: &Policy) -> bool {
    let namespace = a.resource.label(NAMESPACE);
    namespace.is_some() && namespace == b.resource.label(NAMESPACE)
}
