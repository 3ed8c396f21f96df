//! Converts merged rules into the ordered routes of an outbound.

use model::kinds::mesh_http_route::{HttpRouteRule, RouteMatch};

use super::filters::{RouteFilter, share};
use super::matches::{catch_all, compare, is_catch_all, matchers};
use super::{HttpRules, RuleSource};
use crate::envoy::core::{DataSource, RuntimeFractionalPercent, data_source::Specifier};
use crate::envoy::route::route::Action;
use crate::envoy::route::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use crate::envoy::route::weighted_cluster::ClusterWeight;
use crate::envoy::route::{DirectResponseAction, Route, RouteAction, RouteMatch as EnvoyMatch, WeightedCluster};
use crate::envoy::{BoolValue, UInt32Value, seconds};
use crate::generators::envoy_builders::prefix_match;
use crate::generators::outbound::Split;
use crate::policies::destinations::{Backend, Clusters, Destinations};

/// Name of the default route: the hash of its matches in Kuma's JSON. Policies and metrics refer to it.
const CATCH_ALL: &str = "9Zuf5Tg79OuZcQITwBbQykxAk2u4fRKrwYn3//AL4Yo=";

/// Status of the response when no rule matches.
const NOT_FOUND: u32 = 404;
/// Status of the response when the backends of a route do not exist.
const SERVER_ERROR: u32 = 500;
/// Status of the response when no backend of a route accepts requests.
const SERVICE_UNAVAILABLE: u32 = 503;

/// One match of one rule, with its backends and filters.
struct Entry<'a> {
    name: &'a str,
    matches: RouteMatch,
    filters: Vec<RouteFilter<'a>>,
    splits: Vec<Split>,
    /// Weight of backends that do not exist. Their share of requests is rejected.
    unresolved: u32,
}

/// The routes of an outbound in the order in which Envoy tries them. Without rules, all requests go to the destination.
/// With rules, a request that matches none gets 404.
pub(super) fn routes(
    rules: &HttpRules,
    own: &Backend,
    destinations: &dyn Destinations,
    clusters: &mut Clusters<'_>,
) -> Vec<Route> {
    let mut entries: Vec<Entry<'_>> = Vec::new();
    for (rule, source) in rules.iter() {
        let (splits, unresolved) = splits(rule, source, own, destinations, clusters);
        let filters = filters(rule, source, own, destinations, clusters);
        for matches in &rule.matches {
            entries.push(Entry {
                name: &source.route_name,
                matches: matches.clone(),
                filters: filters.clone(),
                splits: splits.clone(),
                unresolved,
            });
        }
    }
    entries.sort_by(|a, b| compare(&a.matches, &b.matches));
    if entries.is_empty() {
        entries.push(Entry {
            name: CATCH_ALL,
            matches: catch_all(),
            filters: Vec::new(),
            splits: vec![clusters.split(own)],
            unresolved: 0,
        });
    }
    let unmatched = (!entries.iter().any(|entry| is_catch_all(&entry.matches))).then(|| Route {
        name: CATCH_ALL.to_owned(),
        r#match: Some(prefix_match("/")),
        action: Some(Action::DirectResponse(refusal(NOT_FOUND))),
        ..Default::default()
    });
    entries.iter().flat_map(Entry::routes).chain(unmatched).collect()
}

/// The backends of a rule, and the weight of those that do not exist.
fn splits(
    rule: &HttpRouteRule,
    source: &RuleSource,
    own: &Backend,
    destinations: &dyn Destinations,
    clusters: &mut Clusters<'_>,
) -> (Vec<Split>, u32) {
    let refs = rule.default.backend_refs.as_deref().unwrap_or_default();
    if refs.is_empty() {
        return (vec![clusters.split(own)], 0);
    }
    let mut splits = Vec::new();
    let mut unresolved: u32 = 0;
    for reference in refs.iter().filter(|reference| reference.weight > 0) {
        match Backend::resolve(destinations, &source.namespace, &own.name, reference) {
            Some(backend) if backend.port.protocol.is_http() => splits.push(clusters.split(&backend)),
            Some(_) | None => unresolved = unresolved.saturating_add(reference.weight),
        }
    }
    (splits, unresolved)
}

fn filters<'a>(
    rule: &'a HttpRouteRule,
    source: &RuleSource,
    own: &Backend,
    destinations: &dyn Destinations,
    clusters: &mut Clusters<'_>,
) -> Vec<RouteFilter<'a>> {
    let mut resolved = Vec::new();
    for filter in rule.default.filters.iter().flatten() {
        let filter = RouteFilter::resolve(filter, |mirror| {
            let backend = Backend::resolve(destinations, &source.namespace, &own.name, &mirror.backend_ref)
                .filter(|backend| backend.weight > 0 && backend.port.protocol.is_http())?;
            Some(clusters.cluster(&backend))
        });
        resolved.extend(filter);
    }
    resolved
}

impl Entry<'_> {
    fn routes(&self) -> Vec<Route> {
        let mut routes = Vec::new();
        for matcher in matchers(&self.matches) {
            let mut route = Route {
                name: self.name.to_owned(),
                r#match: Some(matcher.message.clone()),
                action: Some(self.action()),
                ..Default::default()
            };
            for filter in &self.filters {
                filter.apply(&mut route, matcher.twin);
            }
            if self.unresolved > 0 && !self.splits.is_empty() && !is_redirect(&route) {
                routes.push(refused_share(&route, &matcher.message, self.unresolved, self.weight()));
            }
            routes.push(route);
        }
        routes
    }

    fn weight(&self) -> u32 {
        self.splits.iter().fold(0, |sum, split| sum.saturating_add(split.weight))
    }

    fn action(&self) -> Action {
        let specifier = match self.splits.as_slice() {
            // If every backend has the weight 0, no backend accepts requests.
            [] if self.unresolved == 0 => return Action::DirectResponse(refusal(SERVICE_UNAVAILABLE)),
            [] => return Action::DirectResponse(refusal(SERVER_ERROR)),
            [one] => ClusterSpecifier::Cluster(one.cluster.clone()),
            many => ClusterSpecifier::WeightedClusters(WeightedCluster {
                clusters: many.iter().map(cluster_weight).collect(),
                ..Default::default()
            }),
        };
        // An external service expects its own host name, not the one in the mesh.
        let external = self.splits.iter().any(|split| split.external);
        Action::Route(RouteAction {
            timeout: Some(seconds(0)),
            cluster_specifier: Some(specifier),
            host_rewrite_specifier: external
                .then_some(HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true })),
            ..Default::default()
        })
    }
}

fn cluster_weight(split: &Split) -> ClusterWeight {
    ClusterWeight {
        name: split.cluster.clone(),
        weight: Some(UInt32Value { value: split.weight }),
        ..Default::default()
    }
}

fn is_redirect(route: &Route) -> bool {
    matches!(route.action, Some(Action::Redirect(_)))
}

/// The route that rejects the share of requests for backends that do not exist.
fn refused_share(route: &Route, matches: &EnvoyMatch, unresolved: u32, resolved: u32) -> Route {
    let fraction = RuntimeFractionalPercent {
        default_value: Some(share(unresolved, unresolved.saturating_add(resolved))),
        ..Default::default()
    };
    Route {
        r#match: Some(EnvoyMatch { runtime_fraction: Some(fraction), ..matches.clone() }),
        action: Some(Action::DirectResponse(refusal(SERVER_ERROR))),
        ..route.clone()
    }
}

fn refusal(status: u32) -> DirectResponseAction {
    DirectResponseAction {
        status,
        body: Some(DataSource { specifier: Some(Specifier::InlineString(String::new())), ..Default::default() }),
        ..Default::default()
    }
}
