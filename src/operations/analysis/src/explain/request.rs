//! Follows a request through the listener and the routes of its caller.

use api_types::{EffectiveValue, ExplainedRoute, PolicyField, RequestExplanation, RequestVerdict};
use model::Timestamp;
use model::registry::{MESH_RETRY, MESH_TCP_ROUTE, MESH_TIMEOUT};
use xds::envoy::route::Route;

use super::address::passthrough;
use super::address::target::Target;
use super::endpoints::Backends;
use super::generated::{Configured, MeshFacts};
use super::matching::{Regexes, SampleRequest};
use super::names::{ExplainError, describe_port};
use super::outbound::Outbound;
use super::verdict::CallerSide;
use super::{gateway, values};
use crate::envoy_config::{find_response_status, list_route_clusters};

pub(super) const NO_TCP_BACKEND: &str = "closes the connection: none of its backends exists and has a weight";

pub(crate) const NO_ROUTE: &str = "status 404: no route matches the hostname and the request";

/// What the zone of the Dataplane `from` knows about its request to the service or address `to`. For a gateway, `to` can be
/// the URL that a client requests.
///
/// # Errors
/// If `to` is not exactly one port, or the configuration of the caller cannot be read.
pub fn request(
    facts: MeshFacts<'_>,
    from: &str,
    to: &str,
    sample: &SampleRequest,
    now: Timestamp,
) -> Result<CallerSide, ExplainError> {
    let proxy = Configured::new(facts, from)?;
    if let Some(own) = proxy.entry.gateway.as_ref().filter(|_| to.contains("://")) {
        return gateway::explain(&proxy, own, to, sample, now);
    }
    let mut steps = Vec::new();
    let (service, port) = match Target::find(&proxy, to)? {
        Target::Service(service, port) => (service, port),
        Target::Address(address) => {
            return Ok(CallerSide {
                explanation: passthrough::explain(&proxy, &address, sample)?,
                questions: [].into(),
            });
        }
    };
    let outbound = Outbound::new(&proxy, service, port)?;
    let mut backends = Backends::new(&proxy);
    let routes = if outbound.scope.address.is_none() {
        Vec::new()
    } else if let Some(cluster) = proxy.find_gateway_cluster(&outbound.kri) {
        steps.push(gateway::build_step(
            "Port",
            RequestVerdict::Allowed,
            "not checked: explain a URL to see the listener and the route",
        ));
        let backends = backends.follow(&[(cluster, 1.0)], 100.0, Some(&sample.to_arriving()))?;
        let message = "any with this backend".to_owned();
        let values = outbound.values(&[MESH_TIMEOUT, MESH_RETRY], None, &[]);
        vec![ExplainedRoute { percent: 100.0, message, values, backends, ..ExplainedRoute::default() }]
    } else if !outbound.filter.is_http() {
        let rules = proxy.rules(MESH_TCP_ROUTE).to;
        let rule = rules.compute(&outbound.kri).and_then(|rule| values::collect_for_destination(rule).pop()?.policy);
        vec![tcp_route(&outbound, rule, &mut backends, sample)?]
    } else if let Some(filter) = &outbound.filter.actual
        && let Some(selected) = sample.select(filter, &Regexes::default()).filter(|routes| !routes.is_empty())
    {
        let routes =
            selected.into_iter().map(|(route, percent)| http_route(&outbound, &mut backends, route, percent, sample));
        routes.collect::<Result<_, _>>()?
    } else {
        vec![unknown_route()]
    };
    let explanation = RequestExplanation {
        observed: None,
        verdict: RequestVerdict::Unknown,
        partial: false,
        from: proxy.summary(),
        to: describe_port(service, port),
        scope: outbound.scope,
        gateway: steps,
        routes,
        caveats: backends.caveats.into_iter().chain(facts.caveats_of(proxy.entry)).collect(),
    };
    Ok(CallerSide { explanation, questions: backends.questions })
}

pub(super) fn unknown_route() -> ExplainedRoute {
    let message = "unknown: a patched route or a regular expression cannot be evaluated".to_owned();
    ExplainedRoute { percent: 100.0, message, verdict: Some(RequestVerdict::Unknown), ..ExplainedRoute::default() }
}

pub(super) fn tcp_route(
    outbound: &Outbound<'_>,
    rule: Option<PolicyField>,
    backends: &mut Backends<'_>,
    sample: &SampleRequest,
) -> Result<ExplainedRoute, ExplainError> {
    let name = rule.as_ref().map_or_else(|| "default route".to_owned(), ToString::to_string);
    let mut route = ExplainedRoute { percent: 100.0, rule, ..ExplainedRoute::default() };
    route.backends = backends.follow(&outbound.filter.tcp_clusters(), route.percent, Some(&sample.to_arriving()))?;
    if route.backends.is_empty() {
        route.message = format!("{name} {NO_TCP_BACKEND}");
        route.verdict = Some(RequestVerdict::Failed);
    } else {
        route.message = format!("{name}, as TCP: method, path and headers are not read");
        route.values = outbound.values(&[MESH_TIMEOUT, MESH_RETRY], None, &[]);
        route.values.retain(|it| !it.is(MESH_TIMEOUT, "connectionTimeout"));
    }
    Ok(route)
}

pub(super) fn http_route(
    outbound: &Outbound<'_>,
    backends: &mut Backends<'_>,
    generated: &Route,
    percent: f64,
    sample: &SampleRequest,
) -> Result<ExplainedRoute, ExplainError> {
    let (rule, of_rule) = outbound.source_of(generated).map(|it| (Some(it.origin), it.values)).unwrap_or_default();
    let is_added = outbound.filter.find_route(generated).exists_unpatched() == Some(false);
    let unnamed = if is_added { "route of a MeshProxyPatch" } else { "default route" };
    let message = rule.as_ref().map_or_else(|| unnamed.to_owned(), ToString::to_string);
    let mut route =
        ExplainedRoute { percent, rule, message, status: find_response_status(generated), ..ExplainedRoute::default() };
    if let Some(status) = route.status {
        let cause = if is_added { "" } else { explain_response(generated, status) };
        route.message += &format!(" answers {status}{cause}");
        route.verdict = Some(if status < 400 { RequestVerdict::Redirected } else { RequestVerdict::Failed });
    } else {
        route.backends =
            backends.follow(&list_route_clusters(generated), percent, sample.forward(generated).as_ref())?;
        route.verdict = route.backends.is_empty().then_some(RequestVerdict::Unknown);
        route.values = outbound.values(&[MESH_TIMEOUT, MESH_RETRY], Some(generated), &of_rule);
        route.values.retain(is_of_route);
    }
    // The backends are listed anyway, unless they are missing.
    let is_shown = |it: &EffectiveValue| match it.field.as_str() {
        "backendRefs" => route.status.is_some() || !it.overridden.is_empty(),
        field => !field.starts_with("retry") && !field.starts_with("timeouts"),
    };
    route.values.extend(of_rule.into_iter().filter(is_shown).map(|it| EffectiveValue { matches: None, ..it }));
    Ok(route)
}

/// Whether a value can differ between the routes of a listener.
pub(super) fn is_of_route(value: &EffectiveValue) -> bool {
    value.kind != MESH_TIMEOUT.name || ["http.requestTimeout", "http.streamIdleTimeout"].contains(&value.field.as_str())
}

/// Why a generated route answers with a status, as the text that follows the number.
pub(super) fn explain_response(route: &Route, status: u64) -> &'static str {
    let mut headers = route.response_headers_to_add.iter().flat_map(|option| &option.header);
    match status {
        421 => ": the host belongs to another listener than the server name",
        _ if headers.any(|header| header.value == call_stats::FIXED_RESPONSE_MARK) => " with its directResponse",
        ..400 => " with a redirect",
        404 => ": the service has a MeshHTTPRoute, and none of its rules matches",
        _ => ": a backend does not exist or has another protocol, or all weights are 0",
    }
}
