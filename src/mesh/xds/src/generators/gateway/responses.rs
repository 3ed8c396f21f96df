//! The responses that a gateway writes itself: refusals, fixed responses and error pages.

use call_stats::{FIXED_RESPONSE_MARK, PROXY_FAILURE_HEADER};
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use envoy_types::pb::envoy::extensions::http::custom_response::local_response_policy::v3::local_response_policy::ResponseCodeDetailsAction;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use model::kinds::mesh_http_route::{DirectResponse, ErrorPage, ResponseContent};

use super::http::FAILURE_NAMESPACE;
use crate::envoy::core::header_value_option::HeaderAppendAction::OverwriteIfExistsOrAdd;
use crate::envoy::http::custom_response::v3::CustomResponse;
use crate::envoy::matcher::{HttpResponseLocalReplyMatchInput, HttpResponseStatusCodeMatchInput};
use crate::envoy::route::{DirectResponseAction, HeaderMatcher, Route, RouteMatch, route::Action};
use crate::envoy::{Any, pack};
use crate::generators::envoy_builders::predicate::{all_of, any_of, extension, first_of, has_metadata, not, single};
use crate::generators::envoy_builders::{header_option, prefix_match};
use crate::generators::tls::inline_bytes;

const BAD_REQUEST: u32 = 400;
/// The statuses with which proxies report that they got no response from a backend.
const GATEWAY_ERRORS: [u32; 3] = [502, 503, 504];
/// The headers of a response that its replacement keeps. Without the first two, a script could not read the status.
pub(super) const KEPT_HEADERS: [&str; 3] =
    ["access-control-allow-origin", "access-control-allow-credentials", "retry-after"];
const UNAVAILABLE_TEXT: &str = "The service is not available. Try again later.\n";

/// Why a gateway answers 400 instead of forwarding a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatewayRefusal {
    MalformedHost,
    AmbiguousPath,
    AmbiguousSpelling,
    UpgradeWithoutGet,
    UnreadableAddress,
}

impl GatewayRefusal {
    const ALL: [Self; 5] = [
        Self::MalformedHost,
        Self::AmbiguousPath,
        Self::AmbiguousSpelling,
        Self::UpgradeWithoutGet,
        Self::UnreadableAddress,
    ];

    /// The refusal that a generated route stands for.
    pub fn from_route(route: &Route) -> Option<Self> {
        Self::ALL.into_iter().find(|refusal| refusal.name() == route.name)
    }

    /// The name of its routes, and the detail in reports about calls.
    fn name(self) -> &'static str {
        match self {
            Self::MalformedHost => "malformed_host",
            Self::AmbiguousPath => "ambiguous_path",
            Self::AmbiguousSpelling => "ambiguous_spelling",
            Self::UpgradeWithoutGet => "upgrade_without_GET",
            Self::UnreadableAddress => "port_or_mapped_address_in_x-forwarded-for",
        }
    }

    /// The reason, as the client reads it.
    pub fn describe(self) -> &'static str {
        match self {
            Self::MalformedHost => "The Host header is malformed",
            Self::AmbiguousPath => "The path is ambiguous: a server could resolve it to one that has another route",
            Self::AmbiguousSpelling => "The spelling of this path, method, query or header is ambiguous",
            Self::UpgradeWithoutGet => "An upgrade needs the method GET",
            Self::UnreadableAddress => {
                "X-Forwarded-For must have plain IP addresses, without a port or the prefix ::ffff:"
            }
        }
    }

    /// A route that refuses the requests with all these headers.
    pub(super) fn build_route(self, headers: Vec<HeaderMatcher>) -> Route {
        self.build_route_for(RouteMatch { headers, ..prefix_match("/") })
    }

    pub(super) fn build_route_for(self, matched: RouteMatch) -> Route {
        let mut route = Route { name: self.name().to_owned(), r#match: Some(matched), ..Default::default() };
        respond(&mut route, BAD_REQUEST, &format!("{}.\n", self.describe()), &format!("- {}", self.name()));
        route
    }
}

/// Makes a route answer with the `directResponse` of its rule.
pub(crate) fn respond_directly(route: &mut Route, DirectResponse { status, content }: &DirectResponse) {
    respond(route, *status, &content.body, FIXED_RESPONSE_MARK);
    // Envoy applies the changes in their order, so a filter of the rule can replace the type.
    let content_type = header_option("content-type", content.content_type(), OverwriteIfExistsOrAdd);
    route.response_headers_to_add.splice(..0, (!content.body.is_empty()).then_some(content_type));
}

/// `mark` tells `kuma-dp` the reason. Clients do not get it.
pub(super) fn respond(route: &mut Route, status: u32, body: &str, mark: &str) {
    let body = (!body.is_empty()).then(|| inline_bytes(body.as_bytes()));
    route.action = Some(Action::DirectResponse(DirectResponseAction { status, body, ..Default::default() }));
    route.response_headers_to_add.push(header_option(PROXY_FAILURE_HEADER, mark, OverwriteIfExistsOrAdd));
}

/// The filter that replaces the texts with which this proxy, or the sidecar of a backend, describes a failure. They are meant for
/// operators, and can name addresses and certificates.
pub(super) fn hide_internal_errors() -> Any {
    let is_local =
        single(extension("local", &HttpResponseLocalReplyMatchInput {}), MatchPattern::Exact("true".to_owned()));
    let has_mark = |mark| has_metadata(FAILURE_NAMESPACE, PROXY_FAILURE_HEADER, mark);
    let is_of_proxy = any_of(vec![is_local, has_mark(None)]);
    let conditions = [has_status(&GATEWAY_ERRORS), is_of_proxy, Some(not(has_mark(Some(FIXED_RESPONSE_MARK))))];
    let content = ResponseContent { body: UNAVAILABLE_TEXT.to_owned(), content_type: None };
    replace_responses([(all_of(conditions.into_iter().flatten().collect()), &content)])
}

/// The filter for the `errorPages` of a hostname or a rule.
pub(super) fn build_error_pages(pages: &[ErrorPage]) -> Any {
    replace_responses(pages.iter().filter_map(|page| Some((has_status(&page.statuses)?, &page.content))))
}

fn has_status(statuses: &[u32]) -> Option<Predicate> {
    let input = || extension("status", &HttpResponseStatusCodeMatchInput {});
    any_of(statuses.iter().map(|status| single(input(), MatchPattern::Exact(status.to_string()))).collect())
}

fn replace_responses<'a>(pages: impl IntoIterator<Item = (Predicate, &'a ResponseContent)>) -> Any {
    let matchers = pages.into_iter().map(|(predicate, content)| {
        let kept = KEPT_HEADERS.map(|name| (name, format!("%DYNAMIC_METADATA({FAILURE_NAMESPACE}:{name})%")));
        let headers = kept.into_iter().chain([("content-type", content.content_type().to_owned())]);
        let policy = LocalResponsePolicy {
            body: Some(inline_bytes(content.body.as_bytes())),
            response_headers_to_add: headers
                .map(|(name, value)| header_option(name, &value, OverwriteIfExistsOrAdd))
                .collect(),
            response_code_details_action: Some(ResponseCodeDetailsAction::PreserveResponseCodeDetails(true)),
            ..Default::default()
        };
        let on_match = Some(on_match::OnMatch::Action(extension("page", &policy)));
        FieldMatcher { predicate: Some(predicate), on_match: Some(OnMatch { on_match, ..Default::default() }) }
    });
    let matcher = first_of(matchers.collect());
    pack(&CustomResponse { custom_response_matcher: matcher.matcher_type.is_some().then_some(matcher) })
}
