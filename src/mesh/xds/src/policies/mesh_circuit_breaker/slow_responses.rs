//! Lets Envoy's outlier detection count slow responses as errors, without failing them.
//!
//! Envoy has no detector for latency. But it can judge a response by its headers, and a filter of the cluster can write the
//! response time into one.

use std::time::Duration;

use envoy_types::pb::envoy::config::common::matcher::v3::match_predicate::{MatchSet, Rule};
use envoy_types::pb::envoy::config::common::matcher::v3::{HttpHeadersMatch, MatchPredicate};
use envoy_types::pb::envoy::config::common::mutation_rules::v3::{HeaderMutation, header_mutation::Action};

use crate::envoy::core::header_value_option::HeaderAppendAction;
use crate::envoy::http::header_mutation::v3::{HeaderMutation as MutationFilter, Mutations};
use crate::envoy::http::upstream_codec::v3::UpstreamCodec;
use crate::envoy::pack;
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::types::Int64Range;
use crate::envoy::upstream_http::http_protocol_options::OutlierDetection;
use crate::generators::envoy_builders::{header_option, name_filter};
use crate::policies::mesh_http_route::matches::header;
use crate::resource_set::{ClusterResource, Origin, ResourceSet};

const RESPONSE_TIME_HEADER: &str = "x-kuma-response-ms";
/// From the end of the request to the beginning of the response. It is no number while the request is still being sent.
const RESPONSE_TIME: &str = "%COMMON_DURATION(US_TX_END:US_RX_BEG:ms)%";

/// Makes responses that take longer than `threshold` errors for the outlier detection of a cluster.
pub(super) fn count_as_errors(cluster: &mut ClusterResource, threshold: Duration) {
    let time = header_option(RESPONSE_TIME_HEADER, RESPONSE_TIME, HeaderAppendAction::OverwriteIfExistsOrAdd);
    let response_mutations = vec![HeaderMutation { action: Some(Action::Append(time)) }];
    let mutation = MutationFilter {
        mutations: Some(Mutations { response_mutations, ..Default::default() }),
        ..Default::default()
    };
    let options = cluster.http_options_mut();
    options.http_filters = vec![
        name_filter("envoy.filters.http.header_mutation", pack(&mutation)),
        name_filter("envoy.filters.http.upstream_codec", pack(&UpstreamCodec {})),
    ];
    let slow_ms = i64::try_from(threshold.as_millis()).unwrap_or(i64::MAX).clamp(1, i64::MAX - 1);
    // The matcher replaces Envoy's own rule, which counts 5xx and the gRPC codes that it maps to 5xx: 2, 4 and 12 to 15.
    let errors = [
        (RESPONSE_TIME_HEADER, slow_ms..i64::MAX),
        (":status", 500..600),
        ("grpc-status", 2..3),
        ("grpc-status", 4..5),
        ("grpc-status", 12..16),
    ];
    let rules = errors.map(|(name, range)| {
        let range = HeaderMatchSpecifier::RangeMatch(Int64Range { start: range.start, end: range.end });
        MatchPredicate {
            rule: Some(Rule::HttpResponseHeadersMatch(HttpHeadersMatch { headers: vec![header(name, range)] })),
        }
    });
    let any = MatchPredicate { rule: Some(Rule::OrMatch(MatchSet { rules: rules.into() })) };
    options.outlier_detection = Some(OutlierDetection { error_matcher: Some(any) });
}

/// Keeps the header of [`count_as_errors`] from the callers. It is set on each route, because gateways take only the routes.
pub(super) fn hide_header(set: &mut ResourceSet) {
    let listeners = set.listeners.values_mut().filter(|it| matches!(it.origin, Origin::Outbound | Origin::Egress));
    for route in listeners.flat_map(|listener| listener.routes_mut()) {
        route.response_headers_to_remove.push(RESPONSE_TIME_HEADER.to_owned());
    }
}
