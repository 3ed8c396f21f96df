//! Matches the claims of a token that Envoy has verified.

use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::DynamicMetadataInput;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::dynamic_metadata_input::{
    PathSegment, path_segment::Segment,
};
use envoy_types::pb::envoy::extensions::matching::input_matchers::metadata::v3::Metadata;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;

use crate::envoy::matcher::value_matcher::MatchPattern;
use crate::envoy::matcher::{ListMatcher, OrMatcher, StringMatcher, ValueMatcher, list_matcher, string_matcher};
use crate::generators::envoy_builders::predicate::{custom, extension};

/// The key of the verified claims in the metadata of the filter.
pub(super) const CLAIMS: &str = "claims";

/// Envoy uses this namespace whatever the name of the filter.
const METADATA_NAMESPACE: &str = "envoy.filters.http.jwt_authn";

/// Matches this string, a list with it, or the boolean that it spells.
pub(in crate::policies) fn has_claim(path: &[&str], value: &str) -> Predicate {
    let matcher = |pattern| ValueMatcher { match_pattern: Some(pattern) };
    let exact = Some(string_matcher::MatchPattern::Exact(value.to_owned()));
    let text = matcher(MatchPattern::StringMatch(StringMatcher { match_pattern: exact, ignore_case: false }));
    let list = ListMatcher { match_pattern: Some(list_matcher::MatchPattern::OneOf(Box::new(text.clone()))) };
    let mut value_matchers = vec![text, matcher(MatchPattern::ListMatch(Box::new(list)))];
    value_matchers.extend(value.parse().ok().map(MatchPattern::BoolMatch).map(matcher));
    let value = Some(matcher(MatchPattern::OrMatch(OrMatcher { value_matchers })));

    let path = [CLAIMS].iter().chain(path).map(|key| PathSegment { segment: Some(Segment::Key((*key).to_owned())) });
    let input = DynamicMetadataInput { filter: METADATA_NAMESPACE.to_owned(), path: path.collect() };
    custom(extension("claim", &input), extension("value", &Metadata { value, invert: false }))
}
