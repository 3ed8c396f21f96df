//! The virtual hosts of a gateway.

use std::collections::HashMap;

use envoy_types::pb::google::protobuf::UInt64Value;
use model::kinds::mesh_gateway::{GatewayListener, hostname};
use model::kinds::mesh_http_route::{PathRewriteType, RouteMatch as RuleMatch};

use super::buffers::RETRY_BUFFER_BYTES;
use super::client_headers::trusts_proxies;
use super::responses::{GatewayRefusal, respond};
use super::settings::{CHECKS_FILTER, GatewayFilters, disable_filter};
use super::spellings::refuse_other_spellings;
use crate::envoy::Any;
use crate::envoy::route::redirect_action::SchemeRewriteSpecifier;
use crate::envoy::route::route_match::PathSpecifier;
use crate::envoy::route::{
    DirectResponseAction, HeaderMatcher, RedirectAction, Route, RouteMatch, VirtualHost, route::Action,
};
use crate::generators::envoy_builders::{match_header, prefix_match};
use crate::generators::tls::inline_bytes;
use crate::names::part_of;
use crate::proxy_config::digest::InputsHash;
use crate::resource_set::FilterStage;

/// Applications may take other spellings, such as `a.com:1:2`, for a name whose own listener or routes they have escaped.
const HOST: &str = r"(?:[\w-]+(?:\.[\w-]+)*|\[[0-9a-fA-F:.]+\])(?::\d+)?";
/// Envoy takes the address of the trusted proxy instead of one with a port, and does not find a mapped one in IPv4 ranges.
const UNREADABLE_ADDRESS: &str = r"(?i)\C*(?:\.\d+:|\]|::ffff:)\C*";
/// Asks the client for another connection (RFC 9110, section 15.5.20).
const MISDIRECTED_REQUEST: u32 = 421;

/// One match of a rule, with its Envoy routes.
#[derive(Debug, Default)]
pub(crate) struct HostRule {
    pub(crate) matched: RuleMatch,
    pub(crate) routes: Vec<Route>,
    /// A hash of the fields that decide who may call; `None` if everybody may.
    pub(crate) access: Option<InputsHash>,
    /// Whether the rule has an address list or a rate limit for each client.
    pub(crate) reads_address: bool,
    /// Whether the rule asks an authorization service.
    pub(crate) is_authorized: bool,
    /// How the rule changes the path.
    pub(crate) path_change: Option<PathRewriteType>,
}

/// The name of the virtual host for a hostname of a listener.
pub(crate) fn name_host(listener: &GatewayListener, hostname: &str) -> String {
    part_of(listener.hostname(), hostname)
}

/// Requests that match none of the rules get 404. `filter_configs` are those of the listener's policies.
pub(crate) fn build_host(
    listener: &GatewayListener,
    hostname: &str,
    rules: &[&HostRule],
    filters: &GatewayFilters,
    mut filter_configs: HashMap<String, Any>,
) -> VirtualHost {
    let mut routes = Vec::new();
    if hostname.starts_with('*') {
        let is_malformed = HeaderMatcher { invert_match: true, ..match_header(":authority", HOST) };
        routes.push(GatewayRefusal::MalformedHost.build_route(vec![is_malformed]));
    }
    // On its way over HTTP/2, every upgrade becomes a `GET`. With another method, it would be routed and authorized as that method.
    if filters.has_checks() || rules.iter().any(|rule| rule.access.is_some() || rule.matched.method.is_some()) {
        let other_method = HeaderMatcher { invert_match: true, ..match_header(":method", "GET") };
        routes.push(GatewayRefusal::UpgradeWithoutGet.build_route(vec![match_header("upgrade", r"\C*"), other_method]));
    }
    if trusts_proxies(listener) && (filters.reads_address() || rules.iter().any(|rule| rule.reads_address)) {
        routes.push(
            GatewayRefusal::UnreadableAddress.build_route(vec![match_header("x-forwarded-for", UNREADABLE_ADDRESS)]),
        );
    }
    routes.extend(refuse_other_spellings(rules, !filters.checks.is_empty()));
    routes.iter_mut().for_each(|route| adapt_redirect(route, listener));
    filters.add_to("host", &mut filter_configs);
    VirtualHost {
        name: name_host(listener, hostname),
        domains: vec![hostname.to_owned()],
        routes,
        typed_per_filter_config: filter_configs,
        request_body_buffer_limit: Some(UInt64Value { value: RETRY_BUFFER_BYTES }),
        ..Default::default()
    }
}

fn adapt_redirect(route: &mut Route, listener: &GatewayListener) {
    let Some(Action::Redirect(redirect)) = &mut route.action else { return };
    route.typed_per_filter_config.remove(FilterStage::RedirectPort.name());
    redirect.port_redirect = choose_redirect_port(redirect, listener);
    // Nobody is asked for a password in plain text. The checks of the hostname apply to the request that follows.
    let is_to_https =
        redirect.scheme_rewrite_specifier == Some(SchemeRewriteSpecifier::SchemeRedirect("https".to_owned()));
    if is_to_https && redirect.host_redirect.is_empty() && redirect.path_rewrite_specifier.is_none() {
        route.typed_per_filter_config.entry(CHECKS_FILTER.to_owned()).or_insert_with(disable_filter);
    }
}

/// For the hostnames of the other listeners on the port; `None` if there are none. Browsers use one connection for all names of its
/// certificate. Only the names that `own` would serve are listed, so that the size of a port grows linearly with its listeners.
pub(crate) fn build_misdirected_host<'a>(
    own: &GatewayListener,
    on_port: impl Iterator<Item = &'a GatewayListener>,
) -> Option<VirtualHost> {
    let mut others = on_port.map(GatewayListener::hostname).filter(|name| *name != own.hostname()).peekable();
    others.peek()?;
    let covered = others.filter(|name| hostname::covers(own.hostname(), name));
    let remaining = (own.hostname() != hostname::ANY).then_some(hostname::ANY);
    let mut route = Route { r#match: Some(prefix_match("/")), ..Default::default() };
    respond(&mut route, MISDIRECTED_REQUEST, "", call_stats::FIXED_RESPONSE_MARK);
    Some(VirtualHost {
        name: "misdirected".to_owned(),
        domains: covered.chain(remaining).map(str::to_owned).collect(),
        routes: vec![route],
        ..Default::default()
    })
}

/// Answers the challenge HTTP-01 of ACME (RFC 8555, section 8.3). The CA has no token for the listener.
pub(crate) fn build_challenge_route(token: &str, response: &str) -> Route {
    let path_specifier = Some(PathSpecifier::Path(format!("/.well-known/acme-challenge/{token}")));
    let body = Some(inline_bytes(response.as_bytes()));
    let disable = |filter: &str| (filter.to_owned(), disable_filter());
    Route {
        r#match: Some(RouteMatch { path_specifier, ..Default::default() }),
        action: Some(Action::DirectResponse(DirectResponseAction { status: 200, body, ..Default::default() })),
        typed_per_filter_config: [CHECKS_FILTER, FilterStage::RateLimit.name()].map(disable).into(),
        ..Default::default()
    }
}

/// The default is the port of a new scheme, or else that of the listener, as in the Gateway API. With 0, Envoy writes no port after
/// a new host, and otherwise keeps that of the request.
fn choose_redirect_port(redirect: &RedirectAction, listener: &GatewayListener) -> u32 {
    let default_port = |is_https| if is_https { 443 } else { 80 };
    let own = u32::from(listener.port);
    let own_default = default_port(listener.uses_tls());
    let of_scheme = match &redirect.scheme_rewrite_specifier {
        Some(SchemeRewriteSpecifier::SchemeRedirect(scheme)) => Some(default_port(scheme == "https")),
        Some(SchemeRewriteSpecifier::HttpsRedirect(_)) | None => None,
    };
    let has_new_host = !redirect.host_redirect.is_empty();
    let port = Some(redirect.port_redirect).filter(|port| *port != 0).or(of_scheme).or(has_new_host.then_some(own));
    let is_implied = port == of_scheme.or(Some(own_default)) && (has_new_host || own == own_default);
    port.filter(|_| !is_implied).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_redirect_names_only_the_ports_that_a_client_would_not_choose() {
        for (own, scheme, host, port, expected) in [
            (80, Some("https"), "", 0, 0),
            (8080, Some("https"), "", 0, 443),
            (8080, Some("https"), "a", 0, 0),
            (8080, None, "", 0, 0),
            (8080, None, "a", 0, 8080),
            (8080, None, "a", 80, 0),
            (80, Some("https"), "", 8443, 8443),
        ] {
            let redirect = RedirectAction {
                scheme_rewrite_specifier: scheme.map(|it| SchemeRewriteSpecifier::SchemeRedirect(it.to_owned())),
                host_redirect: host.to_owned(),
                port_redirect: port,
                ..Default::default()
            };
            let listener = serde_json::from_value(json!({"port": own, "protocol": "HTTP"})).unwrap();
            assert_eq!(choose_redirect_port(&redirect, &listener), expected, "{own} {redirect:?}");
        }
    }
}
