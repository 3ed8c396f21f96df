//! Cross-origin resource sharing for the requests of a rule.

use model::kinds::mesh_http_route::RouteCors;

use super::matches::{regex, string};
use crate::envoy::http::cors::v3::{Cors, CorsPolicy};
use crate::envoy::matcher::{StringMatcher, string_matcher::MatchPattern};
use crate::envoy::route::Route;
use crate::envoy::{BoolValue, pack};
use crate::resource_set::{FilterStage, ListenerResource, add_http_filter};

const FILTER: &str = FilterStage::Cors.name();

/// Sets the CORS policy of a route.
pub(super) fn apply(cors: &RouteCors, route: &mut Route) {
    let policy = CorsPolicy {
        allow_origin_string_match: cors.allow_origins.iter().map(|origin| origin_matcher(origin)).collect(),
        allow_methods: cors.allow_methods.join(", "),
        allow_headers: cors.allow_headers.join(", "),
        expose_headers: cors.expose_headers.join(", "),
        max_age: cors.max_age.map(|seconds| seconds.to_string()).unwrap_or_default(),
        allow_credentials: Some(BoolValue { value: cors.allow_credentials }),
        forward_not_matching_preflights: Some(BoolValue { value: false }),
        ..Default::default()
    };
    route.typed_per_filter_config.insert(FILTER.to_owned(), pack(&policy));
}

/// Browsers send an origin in lower case, and without the default port of its scheme.
fn origin_matcher(origin: &str) -> StringMatcher {
    let default_port = if origin.starts_with("https:") { ":443" } else { ":80" };
    let origin = origin.strip_suffix(default_port).unwrap_or(origin).to_ascii_lowercase();
    string(MatchPattern::SafeRegex(regex(&::regex::escape(&origin).replace(r"\*", ".+"))))
}

/// Adds the filter if a route needs it.
pub(super) fn add_filter(listener: &mut ListenerResource) {
    if listener.routes_mut().any(|route| route.typed_per_filter_config.contains_key(FILTER)) {
        for hcm in listener.hcms_mut() {
            add_http_filter(hcm, FilterStage::Cors, pack(&Cors {}));
        }
    }
}
