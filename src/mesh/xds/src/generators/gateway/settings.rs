//! The HTTP filters for the settings of a hostname or a rule.
//!
//! The connection manager has three filters that run whatever the host and the route of a request list for them. The filters of both
//! levels run, except that one of a route replaces the one of the host with the same name.

use std::collections::HashMap;

use envoy_types::pb::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac, permission, principal, rbac};
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::{LocalRateLimitDescriptor, rate_limit_descriptor};
use envoy_types::pb::envoy::extensions::compression::gzip::compressor::v3::Gzip;
use envoy_types::pb::google::protobuf::UInt64Value;
use model::kinds::mesh_http_route::GatewaySettings;
use model::kinds::mesh_rate_limit::Rate;

use super::client_headers::set_header;
use super::responses::build_error_pages;
use crate::envoy::core::RuntimeFractionalPercent;
use crate::envoy::core::header_value_option::HeaderAppendAction::OverwriteIfExists;
use crate::envoy::http::basic_auth::v3::BasicAuth;
use crate::envoy::http::body_size_limit::v3::BodySizeLimit;
use crate::envoy::http::compressor::v3::{Compressor, compressor};
use crate::envoy::http::filter_chain::v3::{FilterChain, FilterChainConfigPerRoute};
use crate::envoy::http::header_mutation::v3::{HeaderMutation as MutationFilter, Mutations};
use crate::envoy::http::local_ratelimit::v3::LocalRateLimit;
use crate::envoy::http::rbac::v3::Rbac as RbacFilter;
use crate::envoy::matcher::StringMatcher;
use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::envoy::route::{FilterConfig, RateLimit, rate_limit};
use crate::envoy::types::FractionalPercent;
use crate::envoy::{Any, UInt32Value, pack, parse_cidr_ranges};
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;
use crate::generators::envoy_builders::{build_bucket, name_extension};
use crate::generators::tls::inline_bytes;

/// Runs the checks and the compression.
pub(super) const CHECKS_FILTER: &str = "kuma.filters.http.checks";
/// Runs the limit of the body, except for upgraded connections.
pub(super) const BODY_LIMIT_FILTER: &str = "kuma.filters.http.body_limit";

/// Runs the error pages. It gets a response after the CORS filter.
pub(super) const PAGES_FILTER: &str = "kuma.filters.http.error_pages";

/// The application learns the name of the user from this header.
const USER_HEADER: &str = "x-forwarded-user";
/// Envoy would name the URL as the realm, and browsers would ask for the password again in each directory.
const PASSWORD_CHALLENGE: &str = r#"Basic realm="Restricted", charset="UTF-8""#;
/// A rate limit forgets the client that it has not seen for the longest time, if there are more than these.
const RATE_LIMITED_CLIENTS_MAX: u32 = 10_000;
/// One customer of a provider gets a whole IPv6 network of this size.
const IPV6_CLIENT_PREFIX_LEN: u32 = 64;
/// A smaller response fits into one packet anyway.
const COMPRESSED_MIN_BYTES: u32 = 1000;
/// Events and other streams are missing on purpose.
const COMPRESSED_TYPES: [&str; 14] = [
    "application/atom+xml",
    "application/javascript",
    "application/json",
    "application/rss+xml",
    "application/wasm",
    "application/xhtml+xml",
    "application/xml",
    "image/svg+xml",
    "text/css",
    "text/csv",
    "text/html",
    "text/javascript",
    "text/plain",
    "text/xml",
];
const PARTIAL_CONTENT: u32 = 206;

/// The filters of a host or a route.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayFilters {
    /// Address lists and rate limits. They run first, because they are cheap and slow down the guessing of passwords.
    limits: Vec<Any>,
    /// Tokens, passwords and authorization services.
    pub(crate) checks: Vec<Any>,
    /// The headers that only these checks may set.
    pub(crate) protected_headers: Vec<String>,
    compression: Option<Any>,
    error_pages: Option<Any>,
    /// Zero lifts the limit.
    pub(crate) max_body_bytes: Option<u64>,
}

impl GatewayFilters {
    /// The filters that need nothing but the settings. The caller adds those for `basicAuth` and `externalAuth`.
    pub(crate) fn new(settings: &GatewaySettings) -> Self {
        let denied = Some(&settings.denied_addresses).filter(|ranges| !ranges.is_empty());
        let limits = [
            denied.map(|ranges| filter_addresses(rbac::Action::Deny, ranges)),
            settings.allowed_addresses.as_ref().map(|ranges| filter_addresses(rbac::Action::Allow, ranges)),
            settings.client_rate_limit.as_ref().map(limit_client_rate),
        ];
        Self {
            limits: limits.into_iter().flatten().collect(),
            compression: settings
                .compress
                .map(|is_on| if is_on { compress() } else { pack(&MutationFilter::default()) }),
            error_pages: settings.error_pages.as_deref().map(build_error_pages),
            max_body_bytes: settings.max_body_bytes(),
            ..Self::default()
        }
    }

    /// Asks for a password. `users` are in the format of `htpasswd`.
    pub(crate) fn require_password(&mut self, users: &str) {
        let response_mutations = vec![set_header("www-authenticate", PASSWORD_CHALLENGE, OverwriteIfExists)];
        let mutations = Some(Mutations { response_mutations, ..Default::default() });
        let users = Some(inline_bytes(users.as_bytes()));
        self.checks.extend([
            pack(&MutationFilter { mutations, ..Default::default() }),
            pack(&BasicAuth { users, forward_username_header: USER_HEADER.to_owned(), ..Default::default() }),
        ]);
    }

    /// Adds filters with a lower precedence: all their checks, and the other settings unless these have them.
    pub(crate) fn inherit(&mut self, other: &Self) {
        self.limits.extend_from_slice(&other.limits);
        self.checks.extend_from_slice(&other.checks);
        self.protected_headers.extend_from_slice(&other.protected_headers);
        self.compression = self.compression.take().or_else(|| other.compression.clone());
        self.error_pages = self.error_pages.take().or_else(|| other.error_pages.clone());
        self.max_body_bytes = self.max_body_bytes.or(other.max_body_bytes);
    }

    /// Adds the filters to the `typed_per_filter_config` of a host or a route. `level` keeps the checks of both apart.
    pub(crate) fn add_to(&self, level: &str, filter_configs: &mut HashMap<String, Any>) {
        let checks =
            self.limits.iter().chain(&self.checks).enumerate().map(|(index, it)| (format!("{level}.{index}"), it));
        let compression = self.compression.iter().map(|it| ("compression".to_owned(), it));
        let pages = self.error_pages.iter().map(|it| ("pages".to_owned(), it));
        for (name, config) in
            [(CHECKS_FILTER, list_filters(checks.chain(compression))), (PAGES_FILTER, list_filters(pages))]
        {
            filter_configs.extend(config.map(|config| (name.to_owned(), config)));
        }
        let body_limit = self.max_body_bytes.and_then(|value| match value {
            0 => Some(disable_filter()),
            _ => list_filters([(
                "limit".to_owned(),
                &pack(&BodySizeLimit { max_request_bytes: Some(UInt64Value { value }) }),
            )]),
        });
        filter_configs.extend(body_limit.map(|config| (BODY_LIMIT_FILTER.to_owned(), config)));
        let protected = ProtectedHeaders::default().with_names(self.protected_headers.iter().map(String::as_str));
        protected.add_to_routes(filter_configs);
    }

    /// Whether any filter decides by the address of the client.
    pub(crate) fn reads_address(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Whether any filter can refuse a request for who sends it.
    pub(crate) fn has_checks(&self) -> bool {
        self.reads_address() || !self.checks.is_empty()
    }
}

/// The configuration of a route that turns a filter off.
pub(super) fn disable_filter() -> Any {
    pack(&FilterConfig { disabled: true, ..Default::default() })
}

fn list_filters<'a>(filters: impl IntoIterator<Item = (String, &'a Any)>) -> Option<Any> {
    let filters = Vec::from_iter(filters.into_iter().map(|(name, config)| name_extension(&name, config.clone())));
    (!filters.is_empty()).then(|| pack(&FilterChainConfigPerRoute { filter_chain: Some(FilterChain { filters }) }))
}

/// The rules that admit, or refuse, the clients in some ranges. `identify` says which address of a client counts.
pub(super) fn match_addresses(
    action: rbac::Action,
    name: &str,
    ranges: &[String],
    identify: fn(crate::envoy::core::CidrRange) -> principal::Identifier,
) -> Rbac {
    let principals = Vec::from_iter(
        parse_cidr_ranges(ranges).into_iter().map(|range| Principal { identifier: Some(identify(range)) }),
    );
    let permissions = vec![Permission { rule: Some(permission::Rule::Any(true)) }];
    let policy = (!principals.is_empty()).then(|| Policy { principals, permissions, ..Default::default() });
    let policies = policy.map(|policy| (name.to_owned(), policy)).into_iter().collect();
    Rbac { action: action.into(), policies, ..Default::default() }
}

/// `remote_ip` is the verified address: that of the connection, or the one that a trusted proxy has named.
fn filter_addresses(action: rbac::Action, ranges: &[String]) -> Any {
    let rules = match_addresses(action, "addresses", ranges, principal::Identifier::RemoteIp);
    pack(&RbacFilter { rules: Some(rules), ..Default::default() })
}

fn limit_client_rate(rate: &Rate) -> Any {
    let number = |value| Some(UInt32Value { value });
    let address = rate_limit::action::MaskedRemoteAddress {
        v4_prefix_mask_len: number(32),
        v6_prefix_mask_len: number(IPV6_CLIENT_PREFIX_LEN),
    };
    let action_specifier = Some(rate_limit::action::ActionSpecifier::MaskedRemoteAddress(address));
    // A descriptor without a value has a bucket for each value.
    let entry = rate_limit_descriptor::Entry { key: "masked_remote_address".to_owned(), value: String::new() };
    let always = Some(RuntimeFractionalPercent {
        default_value: Some(FractionalPercent { numerator: 100, ..Default::default() }),
        ..Default::default()
    });
    pack(&LocalRateLimit {
        stat_prefix: "client_rate_limit".to_owned(),
        filter_enabled: always.clone(),
        filter_enforced: always,
        rate_limits: vec![RateLimit { actions: vec![rate_limit::Action { action_specifier }], ..Default::default() }],
        descriptors: vec![LocalRateLimitDescriptor {
            entries: vec![entry],
            token_bucket: Some(build_bucket(rate)),
            ..Default::default()
        }],
        always_consume_default_token_bucket: Some(crate::envoy::BoolValue { value: false }),
        max_dynamic_descriptors: number(RATE_LIMITED_CLIENTS_MAX),
        ..Default::default()
    })
}

fn compress() -> Any {
    let match_type =
        |name: &str| StringMatcher { match_pattern: Some(MatchPattern::Exact(name.to_owned())), ignore_case: true };
    let common_config = Some(compressor::CommonDirectionConfig {
        min_content_length: Some(UInt32Value { value: COMPRESSED_MIN_BYTES }),
        content_type_matcher: COMPRESSED_TYPES.map(match_type).into(),
        ..Default::default()
    });
    pack(&Compressor {
        compressor_library: Some(name_extension("gzip", pack(&Gzip::default()))),
        response_direction_config: Some(compressor::ResponseDirectionConfig {
            common_config,
            weaken_etag_on_compress: true,
            uncompressible_response_codes: vec![PARTIAL_CONTENT],
            ..Default::default()
        }),
        ..Default::default()
    })
}
