//! Where two versions of an outbound listener send each kind of request. Pairs are in the order before and after.

use std::collections::BTreeSet;

use xds::envoy::route::RouteMatch;
use xds::view::{Destination, Port};
use xds::{ProxyResource, inspect};

use super::samples::{make_excluded_request, make_request};
use crate::envoy_config::{TerminalFilter, find_response_status, list_route_clusters};
use crate::explain::generated::{Configured, MeshFacts};
use crate::explain::matching::{Regexes, SampleRequest};
use crate::explain::names::ExplainError;
use crate::explain::outbound::Outbound;
use crate::explain::request::{NO_TCP_BACKEND, explain_response};
use crate::route_match::{self, ALL_REQUESTS, is_retry_copy};

/// Each sample is tried on each route. So many are made for single matches, and so many for combinations of two.
const SAMPLES_MAX: usize = 500;

/// What the proxy of a caller does with a request.
#[derive(PartialEq)]
pub(crate) enum Action {
    /// With the name of the cluster.
    Forward(String),
    Redirect,
    /// With the cause.
    Fail(String),
    NoListener,
    NoRoute,
}

/// An action, and the percentage of the requests that get it.
pub(crate) type Share = (Action, f64);

/// Requests that are treated alike.
pub(crate) struct RequestClass {
    /// Their matches, in words.
    pub(crate) requests: BTreeSet<String>,
    pub(crate) shares: [Vec<Share>; 2],
}

/// The requests to one port of a service.
#[derive(Default)]
pub(crate) struct Routing {
    pub(crate) classes: Vec<RequestClass>,
    /// Whether some routes could not be evaluated.
    pub(crate) is_partial: bool,
}

impl Routing {
    pub(crate) fn compare(listeners: [Option<ProxyResource<'_>>; 2]) -> Self {
        let read = |side: usize| listeners[side].map_or(Some(None), |it| read_filter(it).map(Some));
        let [old, new] = listeners.map(|it| it.map(|it| it.version));
        let before = read(0);
        let after = if old == new { before.clone() } else { read(1) };
        let (Some(before), Some(after)) = (before, after) else {
            return Self { classes: Vec::new(), is_partial: true };
        };
        Self::compare_filters([before, after])
    }

    /// Takes connection managers with one virtual host, TCP proxies, or `None` for a missing listener.
    pub(super) fn compare_filters(mut filters: [Option<TerminalFilter>; 2]) -> Self {
        filters.iter_mut().flatten().for_each(|filter| filter.retain_routes(|route| !is_retry_copy(route)));
        let filters = filters.each_ref().map(Option::as_ref);
        let regexes = Regexes::default();
        let mut routing = Self::default();
        for sample in routing.make_samples(filters, &regexes) {
            let [Some(old), Some(new)] = filters.map(|filter| follow(filter, &sample, &regexes)) else {
                routing.is_partial = true;
                continue;
            };
            let mut matches = [new.0, old.0].into_iter().flatten().map(|it| route_match::describe(it, str::to_owned));
            let requests = matches.find(|it| it != ALL_REQUESTS).unwrap_or_else(|| "other requests".to_owned());
            let shares = [old.1, new.1];
            match routing.classes.iter_mut().find(|class| class.shares == shares) {
                Some(class) => class.requests.extend([requests]),
                None => routing.classes.push(RequestClass { requests: [requests].into(), shares }),
            }
        }
        routing
    }

    /// The names of the clusters that get requests afterwards.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = &str> {
        self.classes.iter().flat_map(|class| &class.shares[1]).filter_map(|(action, _)| match action {
            Action::Forward(cluster) => Some(cluster.as_str()),
            Action::Redirect | Action::Fail(_) | Action::NoListener | Action::NoRoute => None,
        })
    }

    fn make_samples(&mut self, filters: [Option<&TerminalFilter>; 2], regexes: &Regexes) -> BTreeSet<SampleRequest> {
        let routes = filters.map(|filter| filter.map(TerminalFilter::routes).unwrap_or_default());
        self.is_partial |= routes.iter().any(|routes| routes.len() > SAMPLES_MAX);
        let [old, new] =
            routes.map(|routes| Vec::from_iter(routes.iter().take(SAMPLES_MAX).flat_map(|it| &it.r#match)));
        let mut samples = BTreeSet::from([make_request(&[])]);
        for wanted in old.iter().chain(&new) {
            let sample = make_request(&[wanted]);
            self.is_partial |= sample.matches(wanted, regexes) != Some(true);
            samples.extend([sample, make_excluded_request(wanted)]);
        }
        // A new rule for a path can take requests from a rule for a header, and the other way round.
        let added = new.iter().filter(|wanted| !old.contains(wanted));
        let pairs = added.flat_map(|new| old.iter().flat_map(move |old| [[*new, *old], [*old, *new]]));
        let has_conditions = |wanted: &RouteMatch| !wanted.headers.is_empty() || !wanted.query_parameters.is_empty();
        samples.extend(pairs.filter(|pair| has_conditions(pair[1])).take(SAMPLES_MAX).map(|pair| make_request(&pair)));
        samples
    }
}

/// The connection manager or TCP proxy; `None` if the listener is too large.
fn read_filter(listener: ProxyResource<'_>) -> Option<TerminalFilter> {
    Some(TerminalFilter::from_listener(&inspect::decode_resource(listener)?).unwrap_or(TerminalFilter::Other))
}

/// The match that takes a request, if it is HTTP, and the actions. `None` if they cannot be evaluated.
fn follow<'a>(
    filter: Option<&'a TerminalFilter>,
    sample: &SampleRequest,
    regexes: &Regexes,
) -> Option<(Option<&'a RouteMatch>, Vec<Share>)> {
    let Some(filter) = filter else { return Some((None, vec![(Action::NoListener, 100.0)])) };
    if !filter.is_http() {
        let closed = || vec![(Action::Fail(format!("the route {NO_TCP_BACKEND}")), 100.0)];
        return Some((None, split(&filter.tcp_clusters(), 100.0).unwrap_or_else(closed)));
    }
    let selected = sample.select(filter, regexes)?;
    let mut shares = Vec::new();
    for &(route, percent) in &selected {
        match find_response_status(route) {
            None => shares.extend(split(&list_route_clusters(route), percent)?),
            Some(..400) => shares.push((Action::Redirect, percent)),
            Some(status) => {
                shares.push((Action::Fail(format!("status {status}{}", explain_response(route, status))), percent))
            }
        }
    }
    shares.extend(selected.is_empty().then_some((Action::NoRoute, 100.0)));
    Some((selected.first().and_then(|(route, _)| route.r#match.as_ref()), shares))
}

fn split(clusters: &[(&str, f64)], percent: f64) -> Option<Vec<Share>> {
    let total: f64 = clusters.iter().map(|(_, weight)| weight).sum();
    let share = |&(name, weight): &(&str, f64)| (Action::Forward(name.to_owned()), percent * weight / total);
    (!clusters.is_empty()).then(|| clusters.iter().map(share).collect())
}

/// Why the proxy of the Dataplane `from` has no listener for a port, with the remedy.
pub(crate) fn explain_missing_listener(
    facts: MeshFacts<'_>,
    from: &str,
    service: &Destination,
    port: &Port,
) -> Result<String, ExplainError> {
    Ok(Outbound::new(&Configured::new(facts, from)?, service, port)?.scope.message)
}
