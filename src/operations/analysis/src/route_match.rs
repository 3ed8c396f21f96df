//! Reads the conditions in the match of a generated route, and describes them in words.
//!
//! Envoy's matchers are destructured here without `..`, so a new field or variant of its API does not compile until it is read.

use envoy_types::pb::xds::r#type::matcher::v3 as generic;
use xds::envoy::matcher::StringMatcher;
use xds::envoy::matcher::string_matcher::MatchPattern;
use xds::envoy::route::header_matcher::HeaderMatchSpecifier;
use xds::envoy::route::query_parameter_matcher::QueryParameterMatchSpecifier;
use xds::envoy::route::route_match::PathSpecifier;
use xds::envoy::route::{HeaderMatcher, QueryParameterMatcher, Route, RouteMatch};

/// The description of the match for all requests.
pub(crate) const ALL_REQUESTS: &str = "/*";

/// How a text is compared with a pattern.
#[derive(Clone, Copy)]
pub(crate) enum Comparison {
    Exact,
    Prefix,
    Suffix,
    Contains,
    Regex,
    /// Only a MeshProxyPatch compares in other ways.
    Unknown,
}

/// The pattern for a path, or for the value of a header or another input.
#[derive(Clone, Copy)]
pub(crate) struct Pattern<'a> {
    pub(crate) comparison: Comparison,
    pub(crate) text: &'a str,
    pub(crate) ignores_case: bool,
}

impl<'a> Pattern<'a> {
    pub(crate) fn from_path(wanted: &'a RouteMatch) -> Self {
        let (comparison, text) = match &wanted.path_specifier {
            Some(PathSpecifier::Path(path)) => (Comparison::Exact, path.as_str()),
            Some(PathSpecifier::Prefix(prefix)) => (Comparison::Prefix, prefix.as_str()),
            Some(PathSpecifier::SafeRegex(matcher)) => (Comparison::Regex, matcher.regex.as_str()),
            Some(
                PathSpecifier::ConnectMatcher(_)
                | PathSpecifier::PathSeparatedPrefix(_)
                | PathSpecifier::PathMatchPolicy(_),
            )
            | None => (Comparison::Unknown, ""),
        };
        Self { comparison, text, ignores_case: wanted.case_sensitive.is_some_and(|it| !it.value) }
    }

    fn from_matcher(StringMatcher { match_pattern, ignore_case }: &'a StringMatcher) -> Self {
        let (comparison, text) = match match_pattern {
            Some(MatchPattern::Exact(text)) => (Comparison::Exact, text.as_str()),
            Some(MatchPattern::Prefix(text)) => (Comparison::Prefix, text.as_str()),
            Some(MatchPattern::Suffix(text)) => (Comparison::Suffix, text.as_str()),
            Some(MatchPattern::Contains(text)) => (Comparison::Contains, text.as_str()),
            Some(MatchPattern::SafeRegex(matcher)) => (Comparison::Regex, matcher.regex.as_str()),
            Some(MatchPattern::Custom(_)) | None => (Comparison::Unknown, ""),
        };
        Self { comparison, text, ignores_case: *ignore_case }
    }

    /// Envoy's generic matching API has its own copy of the string matcher.
    pub(crate) fn from_generic(
        generic::StringMatcher { match_pattern, ignore_case }: &'a generic::StringMatcher,
    ) -> Self {
        use generic::string_matcher::MatchPattern;

        let (comparison, text) = match match_pattern {
            Some(MatchPattern::Exact(text)) => (Comparison::Exact, text.as_str()),
            Some(MatchPattern::Prefix(text)) => (Comparison::Prefix, text.as_str()),
            Some(MatchPattern::Suffix(text)) => (Comparison::Suffix, text.as_str()),
            Some(MatchPattern::Contains(text)) => (Comparison::Contains, text.as_str()),
            Some(MatchPattern::SafeRegex(matcher)) => (Comparison::Regex, matcher.regex.as_str()),
            Some(MatchPattern::Custom(_)) | None => (Comparison::Unknown, ""),
        };
        Self { comparison, text, ignores_case: *ignore_case }
    }
}

/// The requirement that a condition places on a header or a query parameter.
#[derive(Clone, Copy)]
pub(crate) enum Requirement<'a> {
    Present(bool),
    Value(Pattern<'a>),
    /// Only a MeshProxyPatch has other requirements.
    Unknown,
}

/// A condition on a header or a query parameter.
#[derive(Clone, Copy)]
pub(crate) struct Condition<'a> {
    pub(crate) name: &'a str,
    pub(crate) requirement: Requirement<'a>,
    pub(crate) is_inverted: bool,
    pub(crate) treats_missing_as_empty: bool,
}

impl<'a> Condition<'a> {
    pub(crate) fn from_header(header: &'a HeaderMatcher) -> Self {
        let HeaderMatcher { name, header_match_specifier, invert_match, treat_missing_header_as_empty } = header;
        #[allow(deprecated, reason = "a MeshProxyPatch can set the deprecated variants")]
        let requirement = match header_match_specifier {
            Some(HeaderMatchSpecifier::PresentMatch(is_present)) => Requirement::Present(*is_present),
            Some(HeaderMatchSpecifier::StringMatch(matcher)) => Requirement::Value(Pattern::from_matcher(matcher)),
            Some(
                HeaderMatchSpecifier::RangeMatch(_)
                | HeaderMatchSpecifier::ExactMatch(_)
                | HeaderMatchSpecifier::PrefixMatch(_)
                | HeaderMatchSpecifier::SuffixMatch(_)
                | HeaderMatchSpecifier::ContainsMatch(_)
                | HeaderMatchSpecifier::SafeRegexMatch(_),
            )
            | None => Requirement::Unknown,
        };
        Self { name, requirement, is_inverted: *invert_match, treats_missing_as_empty: *treat_missing_header_as_empty }
    }

    pub(crate) fn from_parameter(parameter: &'a QueryParameterMatcher) -> Self {
        let QueryParameterMatcher { name, query_parameter_match_specifier } = parameter;
        let requirement = match query_parameter_match_specifier {
            Some(QueryParameterMatchSpecifier::PresentMatch(is_present)) => Requirement::Present(*is_present),
            Some(QueryParameterMatchSpecifier::StringMatch(matcher)) => {
                Requirement::Value(Pattern::from_matcher(matcher))
            }
            None => Requirement::Unknown,
        };
        Self { name, requirement, is_inverted: false, treats_missing_as_empty: false }
    }

    fn describe(self, noun: &str, show: impl Fn(&str) -> String) -> String {
        let subject = match self.name {
            ":method" => "the method".to_owned(),
            name => format!("{noun} {}", show(name)),
        };
        let patched = || format!("{subject} meets the condition of a MeshProxyPatch");
        let pattern = match self.requirement {
            Requirement::Present(is_present) if is_present == self.is_inverted => {
                return format!("{subject} is absent");
            }
            Requirement::Present(_) => return format!("{subject} is present"),
            Requirement::Value(pattern) => pattern,
            Requirement::Unknown => return patched(),
        };
        let verbs = match pattern.comparison {
            Comparison::Exact => ["is", "is not"],
            Comparison::Prefix => ["starts with", "does not start with"],
            Comparison::Suffix => ["ends with", "does not end with"],
            Comparison::Contains => ["contains", "does not contain"],
            Comparison::Regex => ["matches", "does not match"],
            Comparison::Unknown => return patched(),
        };
        let value = if pattern.text.is_empty() { "\"\"".to_owned() } else { show(pattern.text) };
        format!("{subject} {} {value}", verbs[usize::from(self.is_inverted)])
    }
}

/// Whether a match has a condition on more than the path, the headers, the query and the share of the requests.
pub(crate) fn has_patched_condition(wanted: &RouteMatch) -> bool {
    let RouteMatch {
        path_specifier: _,
        headers: _,
        query_parameters: _,
        runtime_fraction: _,
        case_sensitive,
        cookies,
        grpc,
        tls_context,
        dynamic_metadata,
        filter_state,
    } = wanted;
    case_sensitive.is_some()
        || grpc.is_some()
        || tls_context.is_some()
        || !cookies.is_empty()
        || !dynamic_metadata.is_empty()
        || !filter_state.is_empty()
}

/// Whether a route is the copy of another that has fewer retries, for methods that are not idempotent.
pub(crate) fn is_retry_copy(route: &Route) -> bool {
    route.r#match.iter().flat_map(|wanted| &wanted.headers).any(is_for_retries)
}

fn is_for_retries(header: &HeaderMatcher) -> bool {
    header.name == ":method" && header.invert_match
}

/// Such as `/v2/* if the method is GET and header x-test is absent`. Each text of the match passes `show`, which can hide it.
pub(crate) fn describe(wanted: &RouteMatch, show: impl Fn(&str) -> String) -> String {
    let pattern = Pattern::from_path(wanted);
    let is_whole = matches!(pattern.comparison, Comparison::Exact | Comparison::Regex);
    let path = show(pattern.text) + if is_whole { "" } else { "*" };
    let headers = wanted.headers.iter().filter(|it| !is_for_retries(it));
    let headers = headers.map(|it| Condition::from_header(it).describe("header", &show));
    let parameters = wanted.query_parameters.iter();
    let parameters = parameters.map(|it| Condition::from_parameter(it).describe("query parameter", &show));
    let conditions: Vec<_> = headers.chain(parameters).collect();
    if conditions.is_empty() { path } else { format!("{path} if {}", conditions.join(" and ")) }
}
