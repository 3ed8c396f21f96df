//! Follows a request to a URL through a listener and its routes.

use std::cmp::Reverse;

use api_types::{
    ExplainedRoute, ExplainedService, GatewayStep, PolicyField, RequestExplanation, RequestVerdict, ScopeDecision,
};
use model::Timestamp;
use model::kinds::mesh_gateway::{ADDRESS_HEADERS, GatewayListener, hostname};
use policy::RuleOrigin;
use policy::selection::gateway_routes::attach_routes;
use xds::generators::gateway::ROUTED_ADDRESS_HEADER;
use xds::names;
use xds::view::GatewayEntry;

use super::hosts::ListenerHosts;
use super::steps::{self, build_step};
use super::url::{GatewayUrl, list_urls};
use crate::envoy_config::{TerminalFilter, list_route_clusters};
use crate::explain::endpoints::Backends;
use crate::explain::generated::{Configured, Fragment};
use crate::explain::matching::{Regexes, SampleRequest};
use crate::explain::names::ExplainError;
use crate::explain::outbound::Outbound;
use crate::explain::request::{NO_ROUTE, http_route, tcp_route, unknown_route};
use crate::explain::verdict::CallerSide;
use crate::policy_field::policy_field;

/// A path in the URL replaces that of `sample`.
pub(in crate::explain) fn explain(
    proxy: &Configured<'_>,
    gateway: &GatewayEntry,
    url: &str,
    sample: &SampleRequest,
    now: Timestamp,
) -> Result<CallerSide, ExplainError> {
    let url = GatewayUrl::parse(url)?;
    let conf = &gateway.spec.conf;
    let mut request = build_request(&url, sample);
    let host = request.host().and_then(|it| it.split(':').next()).unwrap_or(&url.host).to_ascii_lowercase();
    // Without TLS, only the header names the host.
    let connection = if url.scheme == "http" { GatewayUrl { host: host.clone(), ..url.clone() } } else { url.clone() };
    let mut steps = Vec::new();
    let mut routes = Vec::new();
    let mut backends = Backends::new(proxy);
    match connection.find_listener(conf) {
        Err(why) => steps.push(build_step(
            "Port",
            RequestVerdict::Failed,
            format!("{why} (listeners: {})", list_urls(&conf.listeners)),
        )),
        Ok(listener) => {
            steps.push(steps::describe_listener(proxy, listener));
            steps.extend(steps::check_handshake(gateway, listener, &url.host, now));
            steps.extend(steps::check_access(proxy, listener, &mut request));
            let hosts = proxy.resource(&names::gateway(url.port))?.narrow(|it| Some(ListenerHosts::new(it)));
            let with_refusals = hosts.actual.as_ref().and_then(|it| it.read_host_with_refusals(&url.host, &host));
            steps.extend(with_refusals.and_then(|filter| steps::check_form(&filter, &request)));
            let filter = hosts.narrow(|it| it.read_host(&url.host, &host));
            if filter.is_http() {
                routes = follow_http(proxy, &filter, &mut backends, &request)?;
                let is_redirected = routes.iter().all(|route| route.status.is_some_and(|it| (300..400).contains(&it)));
                let items = list_items(proxy, gateway, listener, &host).into_iter().filter(|_| !is_redirected);
                steps.extend(steps::describe_hostname(&Vec::from_iter(items), &host));
            } else if let Some(rule) =
                find_tcp_rule(proxy, gateway, listener, &url.host).filter(|_| !has_failed(&steps))
            {
                routes.push(tcp_route(
                    &Outbound::for_gateway(proxy, &filter, &filter.tcp_clusters()),
                    Some(rule),
                    &mut backends,
                    &request,
                )?);
            } else if !has_failed(&steps) {
                routes.push(explain_closure(listener));
            }
        }
    }
    let values = steps.iter().flat_map(|step| &step.values).chain(routes.iter().flat_map(|route| &route.values));
    steps.extend(steps::describe_checks(values));
    let explanation = RequestExplanation {
        verdict: RequestVerdict::Unknown,
        partial: false,
        from: proxy.summary(),
        to: ExplainedService { name: format!("{url}{}", url.target), kri: String::new() },
        scope: ScopeDecision {
            address: Some(url.to_string()),
            message: format!("at the MeshGateway {}", gateway.name()),
            policy: None,
        },
        gateway: steps,
        routes,
        caveats: backends.caveats.into_iter().chain(proxy.facts.caveats_of(proxy.entry)).collect(),
        observed: None,
    };
    Ok(CallerSide { explanation, questions: backends.questions })
}

fn has_failed(steps: &[GatewayStep]) -> bool {
    steps.iter().any(|step| step.verdict == RequestVerdict::Failed)
}

fn refuse(status: Option<u64>, message: String) -> ExplainedRoute {
    ExplainedRoute {
        percent: 100.0,
        message,
        status,
        verdict: Some(RequestVerdict::Failed),
        ..ExplainedRoute::default()
    }
}

fn explain_closure(listener: &GatewayListener) -> ExplainedRoute {
    let why = if listener.is_http() {
        "the instance lacks this listener: see kumactl check"
    } else {
        "no MeshTCPRoute serves this listener and hostname"
    };
    refuse(None, format!("the connection is closed: {why}"))
}

fn build_request(url: &GatewayUrl, sample: &SampleRequest) -> SampleRequest {
    let mut request = sample.clone();
    if url.target.len() > 1 {
        request = request.with_target(&url.target);
    }
    // A route that matches the address of the client gets the verified one. These headers of the sample stand for it.
    if let Some(address) = ADDRESS_HEADERS.iter().find_map(|name| request.headers.get(*name)).cloned() {
        request.headers.insert(ROUTED_ADDRESS_HEADER.to_owned(), address);
    }
    request.headers.insert("x-forwarded-proto".to_owned(), url.scheme.clone());
    request
}

fn follow_http(
    proxy: &Configured<'_>,
    filter: &Fragment<TerminalFilter>,
    backends: &mut Backends<'_>,
    request: &SampleRequest,
) -> Result<Vec<ExplainedRoute>, ExplainError> {
    let without_parameters = request.without_path_parameters();
    let Some(selected) = filter.actual.as_ref().and_then(|it| without_parameters.select(it, &Regexes::default()))
    else {
        return Ok(vec![unknown_route()]);
    };
    if selected.is_empty() {
        return Ok(vec![refuse(Some(404), NO_ROUTE.to_owned())]);
    }
    let routes = selected.into_iter().map(|(route, percent)| {
        http_route(
            &Outbound::for_gateway(proxy, filter, &list_route_clusters(route)),
            backends,
            route,
            percent,
            request,
        )
    });
    routes.collect()
}

fn find_tcp_rule(
    proxy: &Configured<'_>,
    gateway: &GatewayEntry,
    listener: &GatewayListener,
    host: &str,
) -> Option<PolicyField> {
    let item = list_items(proxy, gateway, listener, host).into_iter().next()?;
    Some(policy_field(&item.policy, format!("spec.to[{}]", item.rule_index)))
}

/// The items of the routes that apply to a host, with the highest precedence first.
fn list_items(
    proxy: &Configured<'_>,
    gateway: &GatewayEntry,
    listener: &GatewayListener,
    host: &str,
) -> Vec<RuleOrigin> {
    let routes = proxy.rules(listener.route_kind()).policies;
    let attached = attach_routes(&gateway.spec.conf, listener, &routes).into_iter();
    let mut covering = Vec::from_iter(attached.filter(|(name, _)| hostname::covers(name, host)));
    covering.sort_by_key(|(name, _)| Reverse(hostname::rank(name)));
    covering.into_iter().flat_map(|(_, items)| items).collect()
}
