//! Converts matches of clients and connections into Envoy's matching API.

use model::kinds::matches::{Match, SniMatchType, SpiffeMatchType};

use crate::envoy::core::CidrRange;
use crate::envoy::{Any, matcher, pack};
use envoy_types::pb::envoy::config::rbac::v3::{Action, rbac::Action as Verdict};
use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use envoy_types::pb::envoy::extensions::filters::common::matcher::action::v3::SkipFilter;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::{
    DestinationIpInput, DestinationPortInput, DirectSourceIpInput, DynamicMetadataInput, ServerNameInput,
    dynamic_metadata_input,
};
use envoy_types::pb::envoy::extensions::matching::common_inputs::ssl::v3::UriSanInput;
use envoy_types::pb::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use envoy_types::pb::envoy::extensions::matching::input_matchers::metadata::v3::Metadata;
use envoy_types::pb::google::protobuf::StringValue;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::FieldMatcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{RegexMatcher, StringMatcher};

/// The syntax of [`model::spiffe::SpiffeId`]. No segment of the path is empty, `.` or `..`.
const SPIFFE_ID: &str = r"spiffe://[a-z0-9._-]+(/(\.?\.?[\w-]|\.{3})[\w.-]*)*";

/// Converts a match; `None` when it is empty or has an unknown type.
pub(crate) fn from_match(matched: &Match) -> Option<Predicate> {
    let spiffe_id = match &matched.spiffe_id {
        Some(id) => Some(uri_san(match id.kind {
            SpiffeMatchType::Exact => MatchPattern::Exact(id.value.clone()),
            SpiffeMatchType::Prefix => MatchPattern::Prefix(id.value.clone()),
            SpiffeMatchType::Unknown(_) => return None,
        })),
        None => None,
    };
    let sni = match &matched.sni {
        Some(sni) => Some(match sni.kind {
            SniMatchType::Exact => server_name(MatchPattern::Exact(sni.value.clone())),
            SniMatchType::Unknown(_) => return None,
        }),
        None => None,
    };
    match (spiffe_id, sni) {
        (Some(id), Some(sni)) => Some(all_of(vec![id, sni])),
        (Some(one), None) | (None, Some(one)) => Some(one),
        (None, None) => None,
    }
}

/// Matches every client with a certificate.
pub(crate) fn everyone() -> Predicate {
    let named = uri_san(MatchPattern::Prefix("spiffe://".to_owned()));
    let nameless = not(named.clone());
    Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate: vec![named, nameless] })) }
}

/// Matches unless the URI SANs of the client, which Envoy joins with commas, are exactly one SPIFFE ID.
pub(crate) fn has_malformed_id() -> Predicate {
    not(uri_san(regex_pattern(SPIFFE_ID)))
}

/// A regular expression that must match the whole input.
pub(crate) fn regex_pattern(regex: &str) -> MatchPattern {
    let engine_type = Some(EngineType::GoogleRe2(GoogleRe2 {}));
    MatchPattern::SafeRegex(RegexMatcher { regex: regex.to_owned(), engine_type })
}

/// Matches if any predicate does; `None` without predicates.
pub(crate) fn any_of(mut predicates: Vec<Predicate>) -> Option<Predicate> {
    match predicates.len() {
        0 => None,
        1 => predicates.pop(),
        _ => Some(Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate: predicates })) }),
    }
}

/// Negates a predicate.
pub(crate) fn not(predicate: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::NotMatcher(Box::new(predicate))) }
}

/// The matcher of an `ExtensionWithMatcher` whose filter does not run if the predicate holds.
pub(crate) fn skip_filter_if(predicate: Predicate) -> Matcher {
    let skip =
        OnMatch { on_match: Some(on_match::OnMatch::Action(extension("skip", &SkipFilter {}))), ..Default::default() };
    first_of(vec![FieldMatcher { predicate: Some(predicate), on_match: Some(skip) }])
}

/// The configuration of an HTTP filter that does not run if the predicate holds.
pub(crate) fn run_unless(predicate: Predicate, config: Any) -> Any {
    let inner = super::name_extension("conditional", config);
    let xds_matcher = Some(skip_filter_if(predicate));
    pack(&ExtensionWithMatcher { extension_config: Some(inner), xds_matcher, ..Default::default() })
}

/// The matcher of a listener that chooses the first of these filter chains whose predicate holds.
pub(crate) fn choose_chain<'a>(chains: impl IntoIterator<Item = (Predicate, &'a str)>) -> Matcher {
    let matchers = chains.into_iter().map(|(predicate, name)| {
        let on_match = Some(on_match::OnMatch::Action(extension(name, &StringValue { value: name.to_owned() })));
        FieldMatcher { predicate: Some(predicate), on_match: Some(OnMatch { on_match, ..Default::default() }) }
    });
    let list = MatcherList { matchers: matchers.collect() };
    Matcher { matcher_type: Some(MatcherType::MatcherList(list)), on_no_match: None }
}

/// A matcher in which the first match decides.
pub(crate) fn first_of(matchers: Vec<FieldMatcher>) -> Matcher {
    let matcher_type = (!matchers.is_empty()).then_some(MatcherType::MatcherList(MatcherList { matchers }));
    Matcher { matcher_type, on_no_match: None }
}

/// A rule of an RBAC filter.
pub(crate) fn decide_if(predicate: Predicate, name: &str, verdict: Verdict) -> FieldMatcher {
    FieldMatcher { predicate: Some(predicate), on_match: Some(decide(name, verdict)) }
}

/// The decision of an RBAC filter. Access logs show its name.
pub(crate) fn decide(name: &str, verdict: Verdict) -> OnMatch {
    let config = extension("envoy.filters.rbac.action", &Action { name: name.to_owned(), action: verdict.into() });
    OnMatch { on_match: Some(on_match::OnMatch::Action(config)), ..Default::default() }
}

/// Matches connections to a port.
pub(crate) fn is_to_port(port: u32) -> Predicate {
    single(extension("port", &DestinationPortInput {}), MatchPattern::Exact(port.to_string()))
}

/// Matches connections to these addresses.
pub(crate) fn is_to_ranges(stat_prefix: &str, cidr_ranges: Vec<CidrRange>) -> Predicate {
    let ranges = Ip { cidr_ranges, stat_prefix: stat_prefix.to_owned() };
    custom(extension("address", &DestinationIpInput {}), extension("services", &ranges))
}

/// Matches connections whose peer has one of these addresses, whatever its headers say.
pub(crate) fn is_from_peers(cidr_ranges: Vec<CidrRange>) -> Predicate {
    let ranges = Ip { cidr_ranges, stat_prefix: "peers".to_owned() };
    custom(extension("peer", &DirectSourceIpInput {}), extension("peers", &ranges))
}

/// Matches requests that have a header with any value.
pub(crate) fn has_request_header(name: &str) -> Predicate {
    let input = extension("header", &matcher::HttpRequestHeaderMatchInput { header_name: name.to_owned() });
    single(input, regex_pattern(r"\C*"))
}

/// Matches streams that have this dynamic metadata, with this value or else with any.
pub(crate) fn has_metadata(namespace: &str, key: &str, value: Option<&str>) -> Predicate {
    use matcher::value_matcher::MatchPattern::{PresentMatch, StringMatch};
    let segment = Some(dynamic_metadata_input::path_segment::Segment::Key(key.to_owned()));
    let path = vec![dynamic_metadata_input::PathSegment { segment }];
    let exact = |text: &str| Some(matcher::string_matcher::MatchPattern::Exact(text.to_owned()));
    let match_pattern = Some(value.map_or(PresentMatch(true), |text| {
        StringMatch(matcher::StringMatcher { match_pattern: exact(text), ignore_case: false })
    }));
    let wanted = Metadata { value: Some(matcher::ValueMatcher { match_pattern }), invert: false };
    custom(
        extension("metadata", &DynamicMetadataInput { filter: namespace.to_owned(), path }),
        extension("value", &wanted),
    )
}

/// Matches if an extension accepts the input.
pub(crate) fn custom(input: TypedExtensionConfig, matcher: TypedExtensionConfig) -> Predicate {
    let predicate =
        SinglePredicate { input: Some(input), matcher: Some(single_predicate::Matcher::CustomMatch(matcher)) };
    Predicate { match_type: Some(MatchType::SinglePredicate(predicate)) }
}

/// Matches if all predicates do. There must be at least one.
pub(crate) fn all_of(mut predicate: Vec<Predicate>) -> Predicate {
    if predicate.len() == 1 {
        return predicate.remove(0);
    }
    Predicate { match_type: Some(MatchType::AndMatcher(PredicateList { predicate })) }
}

fn uri_san(pattern: MatchPattern) -> Predicate {
    single(uri_san_input(), pattern)
}

/// Reads the SPIFFE ID of the client.
pub(crate) fn uri_san_input() -> TypedExtensionConfig {
    extension("envoy.matching.inputs.uri_san", &UriSanInput {})
}

pub(crate) fn server_name(pattern: MatchPattern) -> Predicate {
    single(extension("envoy.matching.inputs.server_name", &ServerNameInput {}), pattern)
}

pub(crate) fn single(input: TypedExtensionConfig, pattern: MatchPattern) -> Predicate {
    let value = StringMatcher { match_pattern: Some(pattern), ..Default::default() };
    Predicate {
        match_type: Some(MatchType::SinglePredicate(SinglePredicate {
            input: Some(input),
            matcher: Some(single_predicate::Matcher::ValueMatch(value)),
        })),
    }
}

pub(crate) fn extension<T: prost::Message + prost::Name>(name: &str, config: &T) -> TypedExtensionConfig {
    TypedExtensionConfig { name: name.to_owned(), typed_config: Some(pack(config)) }
}
