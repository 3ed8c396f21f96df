//! The virtual hosts of a gateway.

use model::kinds::mesh_gateway::GatewayListener;

use super::http::CHECKS_FILTER;
use crate::envoy::pack;
use crate::envoy::route::redirect_action::SchemeRewriteSpecifier;
use crate::envoy::route::route_match::PathSpecifier;
use crate::envoy::route::{
    DirectResponseAction, FilterConfig, HeaderMatcher, RedirectAction, Route, RouteMatch, VirtualHost, route::Action,
};
use crate::generators::envoy_builders::{match_header, prefix_match};
use crate::generators::tls::inline_bytes;
use crate::names::part_of;
use crate::resource_set::FilterStage;

/// Applications may take other spellings, such as `a.com:1:2`, for a name whose own listener or routes they have escaped.
const HOST: &str = r"(?:[\w-]+(?:\.[\w-]+)*|\[[0-9a-fA-F:.]+\])(?::\d+)?";
/// A regular expression for the start of the paths that get 400.
///
/// Servlet containers remove the parameters of each segment. `/public/..;/admin` and `/;a/admin` are then `/admin`.
pub const AMBIGUOUS_PATH: &str = r"[^?]*(?:/\.\.?(?:;|%3[bB])|;[^?]*/)";
const BAD_REQUEST: u32 = 400;
/// Asks the client for another connection (RFC 9110, section 15.5.20).
const MISDIRECTED_REQUEST: u32 = 421;

/// The name of the virtual host for a hostname of a listener.
pub(crate) fn name_host(listener: &GatewayListener, hostname: &str) -> String {
    part_of(listener.hostname(), hostname)
}

/// Requests that match none of the routes get 404.
pub(crate) fn build_host(listener: &GatewayListener, hostname: &str, mut routes: Vec<Route>) -> VirtualHost {
    for route in &mut routes {
        if let Some(Action::Redirect(redirect)) = &mut route.action {
            route.typed_per_filter_config.remove(FilterStage::RedirectPort.name());
            redirect.port_redirect = choose_redirect_port(redirect, listener);
        }
    }
    let malformed_host =
        hostname.starts_with('*').then(|| HeaderMatcher { invert_match: true, ..match_header(":authority", HOST) });
    let ambiguous = malformed_host.into_iter().chain([match_header(":path", &format!(r"{AMBIGUOUS_PATH}\C*"))]);
    // On its way over HTTP/2, every upgrade becomes a `GET`. With another method, it would be routed and authorized as that method.
    let other_method = HeaderMatcher { invert_match: true, ..match_header(":method", "GET") };
    let malformed_upgrade = vec![match_header("upgrade", r"\C*"), other_method];
    let refused = ambiguous.map(|header| vec![header]).chain([malformed_upgrade]);
    routes.splice(..0, refused.map(|headers| build_refusal(BAD_REQUEST, headers)));
    VirtualHost {
        name: name_host(listener, hostname),
        domains: vec![hostname.to_owned()],
        routes,
        ..Default::default()
    }
}

/// For the hostname of another listener on the port. Browsers use one connection for all names of its certificate.
pub(crate) fn build_misdirected_host(other: &GatewayListener) -> VirtualHost {
    build_host(other, other.hostname(), vec![build_refusal(MISDIRECTED_REQUEST, Vec::new())])
}

fn build_refusal(status: u32, headers: Vec<HeaderMatcher>) -> Route {
    let action = Action::DirectResponse(DirectResponseAction { status, ..Default::default() });
    Route { r#match: Some(RouteMatch { headers, ..prefix_match("/") }), action: Some(action), ..Default::default() }
}

/// Answers the challenge HTTP-01 of ACME (RFC 8555, section 8.3). The CA has no token for the listener.
pub(crate) fn build_challenge_route(token: &str, response: &str) -> Route {
    let path_specifier = Some(PathSpecifier::Path(format!("/.well-known/acme-challenge/{token}")));
    let body = Some(inline_bytes(response.as_bytes()));
    let disable = |filter: &str| (filter.to_owned(), pack(&FilterConfig { disabled: true, ..Default::default() }));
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
    let (own, own_default) = (u32::from(listener.port), default_port(listener.uses_tls()));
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
