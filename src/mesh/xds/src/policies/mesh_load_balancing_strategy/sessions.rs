//! Sticky sessions on routes with several backends, by a cookie that Envoy generates. Envoy generates the cookie
//! after it has chosen a backend, so with this cookie alone the second request could go to another backend. A second
//! cookie contains the backend that answered.

use model::envoy::format::literal;

use super::super::mesh_http_route::matches::{header, string};
use super::super::mesh_http_route::routes::cluster_specifier;
use crate::envoy::core::HeaderValueOption;
use crate::envoy::matcher::{RegexMatcher, string_matcher::MatchPattern};
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::route::route_action::{ClusterSpecifier, HashPolicy, hash_policy};
use crate::envoy::route::weighted_cluster::ClusterWeight;
use crate::envoy::route::{Route, route::Action};
use crate::generators::envoy_builders::added_header;
use crate::proxy_config::ContentHash;

/// The route, after one route for the sessions of each backend.
pub(super) fn keep(mut route: Route) -> Vec<Route> {
    let Some(Action::Route(action)) = &mut route.action else { return vec![route] };
    let Some(cookie) = action.hash_policy.iter().find_map(made_cookie).cloned() else { return vec![route] };
    let Some(ClusterSpecifier::WeightedClusters(weighted)) = &mut action.cluster_specifier else { return vec![route] };
    let mut backends = Vec::new();
    for backend in &mut weighted.clusters {
        // A short identifier of a backend that does not depend on the other backends.
        let pair =
            format!("{}-backend={:08x}", cookie.name, ContentHash::from_content(backend.name.as_bytes()).0 >> 32);
        backends.push((backend.clone(), pair.clone()));
        backend.response_headers_to_add.push(set_cookie(&pair, &cookie));
    }
    let mut routes: Vec<_> =
        backends.into_iter().map(|(cluster, pair)| pin_to_backend(route.clone(), cluster, &pair)).collect();
    routes.push(route);
    routes
}

/// The cookie of a hash policy that Envoy generates if the client has none.
fn made_cookie(policy: &HashPolicy) -> Option<&hash_policy::Cookie> {
    match &policy.policy_specifier {
        Some(hash_policy::PolicySpecifier::Cookie(cookie)) if cookie.ttl.is_some() => Some(cookie),
        Some(_) | None => None,
    }
}

fn set_cookie(pair: &str, like: &hash_policy::Cookie) -> HeaderValueOption {
    let age = like.ttl.map(|ttl| ttl.seconds).filter(|seconds| *seconds > 0);
    let age = age.map(|seconds| format!("; Max-Age={seconds}")).unwrap_or_default();
    let path = if like.path.is_empty() { String::new() } else { format!("; Path={}", like.path) };
    added_header("set-cookie", &literal(&format!("{pair}{age}{path}; HttpOnly")))
}

/// The route for requests with this cookie. It has only this backend.
fn pin_to_backend(mut route: Route, cluster: ClusterWeight, pair: &str) -> Route {
    let regex = format!("(?:.*; ?)?{}(?:;.*)?", regex::escape(pair));
    let pattern = MatchPattern::SafeRegex(RegexMatcher { regex, ..Default::default() });
    let cookie = header("cookie", HeaderMatchSpecifier::StringMatch(string(pattern)));
    route.r#match.get_or_insert_default().headers.push(cookie);
    if let Some(Action::Route(action)) = &mut route.action {
        action.cluster_specifier = Some(cluster_specifier(vec![cluster]));
    }
    route
}
