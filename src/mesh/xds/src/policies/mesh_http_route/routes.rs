//! Converts merged rules into the ordered routes of an outbound.

use model::kinds::mesh_http_route::{BackendTls, HttpBackendRef, HttpRouteRule, HttpRouteRuleConf, RouteMatch};
use model::kinds::target_ref::BackendRef;

use super::filters::{RouteFilter, backend_headers, move_headers_to_backends, share};
use super::matches::{catch_all, compare, compare_with_catch_all_last, is_catch_all, matchers};
use super::{HttpRules, RuleApi, RuleSource, attempts, cors};
use crate::envoy::core::{DataSource, RuntimeFractionalPercent, data_source::Specifier};
use crate::envoy::route::route::Action;
use crate::envoy::route::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use crate::envoy::route::weighted_cluster::ClusterWeight;
use crate::envoy::route::{DirectResponseAction, Route, RouteAction, RouteMatch as EnvoyMatch, WeightedCluster};
use crate::envoy::{BoolValue, UInt32Value, seconds};
use crate::generators::envoy_builders::prefix_match;
use crate::generators::gateway::respond_directly;
use crate::generators::outbound::Split;
use crate::policies::destinations::{Backend, Clusters, Destinations, keep_failover};
use crate::protocol::Protocol;

/// Name of the default route: the hash of its matches in Kuma's JSON. Policies and metrics refer to it.
const CATCH_ALL: &str = "9Zuf5Tg79OuZcQITwBbQykxAk2u4fRKrwYn3//AL4Yo=";

/// Status of the response when no rule matches.
const NOT_FOUND: u32 = 404;
/// Status of the response when the backends of a route do not exist.
const SERVER_ERROR: u32 = 500;
/// Status of the response when no backend of a route accepts requests.
const SERVICE_UNAVAILABLE: u32 = 503;

/// One match of one rule, with its backends and filters.
pub(super) struct Entry<'a> {
    source: &'a RuleSource,
    conf: &'a HttpRouteRuleConf,
    matches: RouteMatch,
    filters: Vec<RouteFilter<'a>>,
    /// Each backend with its header changes.
    splits: Vec<(Split, ClusterWeight)>,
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
    let default_source = RuleSource { route_name: CATCH_ALL.to_owned(), ..RuleSource::default() };
    let default_conf = HttpRouteRuleConf::default();
    let mut entries: Vec<Entry<'_>> = Vec::new();
    for (rule, source) in rules.iter() {
        let mut resolve = |reference: &BackendRef, _: Option<&BackendTls>| {
            Backend::resolve(destinations, &source.namespace, &own.name, reference).filter(|it| serves(it, own))
        };
        entries.extend(list_entries(rule, source, Some((own, destinations)), &mut resolve, clusters));
    }
    let has_gateway_route = rules.sources.iter().any(|source| source.written_as == RuleApi::HttpRoute);
    let order = if has_gateway_route { compare_with_catch_all_last } else { compare };
    entries.sort_by(|a, b| order(&a.matches, &b.matches));
    if entries.is_empty() {
        entries.push(Entry {
            source: &default_source,
            conf: &default_conf,
            matches: catch_all(),
            filters: Vec::new(),
            splits: vec![(clusters.split(own), ClusterWeight::default())],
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

/// An entry for each match of a rule. The `called` service gets the requests if the rule names no backends; a gateway has none.
/// `resolve` finds those that can be used.
pub(super) fn list_entries<'a>(
    rule: &'a HttpRouteRule,
    source: &'a RuleSource,
    called: Option<(&Backend, &dyn Destinations)>,
    resolve: &mut impl FnMut(&BackendRef, Option<&BackendTls>) -> Option<Backend>,
    clusters: &mut Clusters<'_>,
) -> Vec<Entry<'a>> {
    let conf = &rule.default;
    let mut unresolved = 0_u32;
    let refs = conf.backend_refs.as_deref().unwrap_or_default();
    let mut backends =
        Vec::from_iter(called.filter(|_| refs.is_empty()).map(|(own, _)| (own.clone(), ClusterWeight::default())));
    for reference in refs.iter().filter(|reference| reference.backend.weight > 0) {
        match resolve(&reference.backend, reference.tls.as_ref()) {
            Some(backend) => backends.push((backend, backend_headers(reference))),
            None => unresolved = unresolved.saturating_add(reference.backend.weight),
        }
    }
    if let Some((own, destinations)) = called {
        keep_failover(destinations, own, backends.iter_mut().map(|(backend, _)| backend));
    }
    let splits = Vec::from_iter(backends.into_iter().map(|(backend, headers)| (clusters.split(&backend), headers)));
    let filters = Vec::from_iter(conf.filters.iter().flatten().filter_map(|filter| {
        RouteFilter::resolve(filter, |mirror| {
            Some(clusters.cluster(&resolve(&mirror.backend_ref, None).filter(|it| it.weight > 0)?))
        })
    }));
    let entry = |matches| Entry { source, conf, matches, filters: filters.clone(), splits: splits.clone(), unresolved };
    rule.matches.iter().cloned().map(entry).collect()
}

/// Whether a backend can serve the requests for `called`. Proxies send HTTP/2, and a TCP port passes it on unchanged.
fn serves(backend: &Backend, called: &Backend) -> bool {
    let is_tcp = backend.port.protocol == Protocol::Tcp && !backend.port.is_external();
    backend.port.protocol.is_http() || is_tcp && matches!(called.port.protocol, Protocol::Http2 | Protocol::Grpc)
}

impl Entry<'_> {
    pub(super) fn routes(&self) -> Vec<Route> {
        let mut routes = Vec::new();
        for matcher in matchers(&self.matches) {
            let mut route = Route {
                name: self.source.route_name.clone(),
                r#match: Some(matcher.message.clone()),
                action: Some(self.action()),
                ..Default::default()
            };
            for filter in &self.filters {
                filter.apply(&mut route, matcher.twin);
            }
            if let Some(response) = &self.conf.direct_response {
                respond_directly(&mut route, response);
            }
            if let Some(conf) = &self.conf.cors {
                cors::apply(conf, &mut route);
            }
            if self.unresolved > 0 && !self.splits.is_empty() && !is_redirect(&route) {
                routes.push(refused_share(&route, &matcher.message, self));
            }
            if self.conf.backend_refs.iter().flatten().any(HttpBackendRef::changes_headers) {
                move_headers_to_backends(&mut route);
            }
            routes.push(route);
        }
        routes
    }

    fn weight(&self) -> u32 {
        self.splits.iter().fold(0, |sum, (split, _)| sum.saturating_add(split.weight))
    }

    /// The response for a backend that does not exist. A GRPCRoute must answer `UNAVAILABLE`, which Envoy makes of 503.
    fn unresolved_action(&self) -> Action {
        let is_grpc = self.source.written_as == RuleApi::GrpcRoute;
        Action::DirectResponse(refusal(if is_grpc { SERVICE_UNAVAILABLE } else { SERVER_ERROR }))
    }

    fn action(&self) -> Action {
        let specifier = match self.splits.as_slice() {
            // If every backend has the weight 0, no backend accepts requests.
            [] if self.unresolved == 0 => return Action::DirectResponse(refusal(SERVICE_UNAVAILABLE)),
            [] => return self.unresolved_action(),
            splits => cluster_specifier(splits.iter().map(cluster_weight).collect()),
        };
        // An external service expects its own host name, not the one in the mesh.
        let external = self.splits.iter().any(|(split, _)| split.external);
        let mut action = RouteAction {
            timeout: Some(seconds(0)),
            cluster_specifier: Some(specifier),
            host_rewrite_specifier: external
                .then_some(HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true })),
            ..Default::default()
        };
        attempts::apply(self.conf, &mut action);
        Action::Route(action)
    }
}

/// The destination of a route with these clusters. Only a weighted cluster can change headers.
pub(in crate::policies) fn cluster_specifier(clusters: Vec<ClusterWeight>) -> ClusterSpecifier {
    let plain =
        |one: &ClusterWeight| ClusterWeight { name: one.name.clone(), weight: one.weight, ..Default::default() };
    match clusters.as_slice() {
        [one] if *one == plain(one) => ClusterSpecifier::Cluster(one.name.clone()),
        _ => ClusterSpecifier::WeightedClusters(WeightedCluster { clusters, ..Default::default() }),
    }
}

fn cluster_weight((split, headers): &(Split, ClusterWeight)) -> ClusterWeight {
    ClusterWeight { name: split.cluster.clone(), weight: Some(UInt32Value { value: split.weight }), ..headers.clone() }
}

fn is_redirect(route: &Route) -> bool {
    matches!(route.action, Some(Action::Redirect(_)))
}

/// The route that rejects the share of requests for backends that do not exist.
fn refused_share(route: &Route, matches: &EnvoyMatch, entry: &Entry<'_>) -> Route {
    let fraction = RuntimeFractionalPercent {
        default_value: Some(share(entry.unresolved, entry.unresolved.saturating_add(entry.weight()))),
        ..Default::default()
    };
    Route {
        r#match: Some(EnvoyMatch { runtime_fraction: Some(fraction), ..matches.clone() }),
        action: Some(entry.unresolved_action()),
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
