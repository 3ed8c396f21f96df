//! The headers that describe the client. A gateway removes those that a client could forge, and sets its own.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;
use envoy_types::pb::envoy::extensions::http::original_ip_detection::xff::v3::{XffConfig, XffTrustedCidrs};
use model::kinds::mesh_gateway::{ADDRESS_HEADERS, ClientValidationMode, GatewayListener};

use super::http::FAILURE_NAMESPACE;
use crate::envoy::core::header_value_option::HeaderAppendAction::{self, AddIfAbsent, OverwriteIfExistsOrAdd};
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter};
use crate::envoy::http::header_mutation::v3::{HeaderMutation as MutationFilter, Mutations};
use crate::envoy::http::header_to_metadata::v3::config as to_metadata;
use crate::envoy::matcher::{RegexMatchAndSubstitute, RegexMatcher};
use crate::envoy::{Any, BoolValue, pack, parse_cidr_ranges};
use crate::generators::envoy_builders::predicate::{is_from_peers, run_unless};
use crate::generators::envoy_builders::protected_headers::{ProtectedHeaders, match_any_separator, remove_matching};
use crate::generators::envoy_builders::{header_option, name_extension, name_filter};

/// Unlike [`ADDRESS_HEADERS`], it has the verified address already while Envoy chooses the route, except on a listener with `trustedProxies`.
pub const ROUTED_ADDRESS_HEADER: &str = "x-envoy-external-address";

/// The headers that control proxies, or that frameworks take for the client or the path. A dash stands for any separator.
/// CGI programs read `proxy` as the variable `HTTP_PROXY`.
const UNTRUSTED_HEADERS: &str = concat!(
    "x-(?:envoy|kuma)-.*|(?:x-)?forwarded|forwarded-for|x-original-forwarded-for|x-(?:original|rewrite)-url",
    "|(?:.*-)?(?:real|client|connecting)-ip|client-cert(?:-chain)?|proxy",
);
/// Some servers would take these for the headers that delimit a body.
const OTHER_FRAMING_HEADERS: &str = "transfer[^a-z0-9-]encoding|content[^a-z0-9-]length";
const FORWARDED_HEADERS: &str = "x-forwarded-.*";
/// The ends of the names `x-forwarded-*` that a trusted proxy may set.
const TRUSTED_SUFFIXES: [&str; 4] = ["for", "host", "port", "proto"];
/// `x-forwarded-client-cert` cannot name the client, because the sidecar of the application replaces it.
const CERTIFICATE_HEADERS: [(&str, &str); 3] = [
    ("x-forwarded-client-subject", "%DOWNSTREAM_PEER_SUBJECT%"),
    ("x-forwarded-client-uri", "%DOWNSTREAM_PEER_URI_SAN%"),
    ("x-forwarded-client-dns", "%DOWNSTREAM_PEER_DNS_SAN%"),
];
/// The key of the dynamic metadata with the port in `Host`.
const PORT_KEY: &str = "port";

/// Whether a proxy before the gateway may name the client in `X-Forwarded-For`.
pub(super) fn trusts_proxies(listener: &GatewayListener) -> bool {
    listener.trusted_hops > 0 || !listener.forwarding_proxies().is_empty()
}

/// Sets how Envoy finds the address of the client, and removes the untrusted headers before Envoy reads any of them.
pub(super) fn detect_client(hcm: &mut HttpConnectionManager, listener: &GatewayListener) {
    let proxies = parse_cidr_ranges(listener.forwarding_proxies());
    hcm.use_remote_address = Some(BoolValue { value: proxies.is_empty() });
    hcm.xff_num_trusted_hops = listener.trusted_hops;
    if !proxies.is_empty() {
        let config = XffConfig { xff_trusted_cidrs: Some(XffTrustedCidrs { cidrs: proxies }), ..Default::default() };
        hcm.original_ip_detection_extensions = vec![name_extension("trusted_proxies", pack(&config))];
    }
    let mut mutations = vec![remove_matching(match_untrusted_names(trusts_proxies(listener)))];
    let validation = listener.tls.as_ref().and_then(|tls| tls.client_validation.as_ref());
    if validation.is_some_and(|it| it.mode != Some(ClientValidationMode::InsecureAllowAny)) {
        mutations.extend(CERTIFICATE_HEADERS.map(|(name, value)| set_header(name, value, OverwriteIfExistsOrAdd)));
    }
    hcm.early_header_mutation_extensions =
        vec![name_extension("untrusted_headers", pack(&EarlyMutation { mutations }))];
}

/// The first filter of a connection manager.
pub(super) fn remove_untrusted_trailers() -> HttpFilter {
    ProtectedHeaders::default().with_trailers(match_untrusted_names(false)).build_filter()
}

/// The filters that set these headers. They follow [`read_requested_port`].
pub(super) fn build_filters(listener: &GatewayListener) -> Vec<HttpFilter> {
    let address = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%";
    let mut mutations = Vec::from(ADDRESS_HEADERS.map(|name| set_header(name, address, OverwriteIfExistsOrAdd)));
    mutations.push(set_header("x-forwarded-host", "%REQ(:AUTHORITY)%", AddIfAbsent));
    let mut filters = Vec::new();
    let proxies = parse_cidr_ranges(listener.forwarding_proxies());
    if !proxies.is_empty() {
        let config = run_unless(is_from_peers(proxies), mutate_requests(describe_direct_request(listener)));
        filters.push(name_filter("kuma.filters.http.direct_client", config));
    } else if listener.trusted_hops == 0 {
        mutations.extend(describe_direct_request(listener));
    }
    filters.push(name_filter("kuma.filters.http.client_address", mutate_requests(mutations)));
    filters
}

/// The port is the one that the client has asked for, because a load balancer may forward it to another port of the gateway.
fn describe_direct_request(listener: &GatewayListener) -> Vec<HeaderMutation> {
    let (scheme, default_port) = if listener.uses_tls() { ("https", "443") } else { ("http", "80") };
    // Envoy sets no header to an empty value, so the default stays if `Host` has no port.
    let requested_port = format!("%DYNAMIC_METADATA({FAILURE_NAMESPACE}:{PORT_KEY})%");
    let headers = [
        ("x-forwarded-proto", scheme),
        ("x-forwarded-host", "%REQ(:AUTHORITY)%"),
        ("x-forwarded-port", default_port),
        ("x-forwarded-port", &requested_port),
    ];
    headers.map(|(name, value)| set_header(name, value, OverwriteIfExistsOrAdd)).into()
}

/// The rule that copies the port in `Host` to the dynamic metadata.
pub(super) fn read_requested_port() -> to_metadata::Rule {
    let pattern = Some(RegexMatcher { regex: r"^(?:.*:(\d+)|.*)$".to_owned(), ..Default::default() });
    let port = to_metadata::KeyValuePair {
        metadata_namespace: FAILURE_NAMESPACE.to_owned(),
        key: PORT_KEY.to_owned(),
        regex_value_rewrite: Some(RegexMatchAndSubstitute { pattern, substitution: r"\1".to_owned() }),
        ..Default::default()
    };
    to_metadata::Rule { header: ":authority".to_owned(), on_header_present: Some(port), ..Default::default() }
}

/// A regular expression for the names that a client must not send.
fn match_untrusted_names(has_trusted_proxy: bool) -> String {
    let forwarded = if has_trusted_proxy {
        format!("x[^a-z0-9-]forwarded.*|x-forwarded(?:[^a-z0-9-].*|-{})", match_other_words(&TRUSTED_SUFFIXES))
    } else {
        match_any_separator(FORWARDED_HEADERS)
    };
    format!("{}|{OTHER_FRAMING_HEADERS}|{forwarded}", match_any_separator(UNTRUSTED_HEADERS))
}

/// A regular expression for all texts except these sorted words of letters. RE2 has no negative lookahead.
fn match_other_words(words: &[&str]) -> String {
    let mut first_letters = Vec::from_iter(words.iter().filter_map(|word| word.chars().next()));
    first_letters.dedup();
    if first_letters.is_empty() {
        return ".+".to_owned();
    }
    let continuations = first_letters.iter().map(|letter| {
        let rests = Vec::from_iter(words.iter().filter_map(|word| word.strip_prefix(*letter)));
        format!("|{letter}{}", match_other_words(&rests))
    });
    let optional = if words.contains(&"") { "" } else { "?" };
    format!("(?:[^{}].*{}){optional}", String::from_iter(&first_letters), String::from_iter(continuations))
}

fn mutate_requests(request_mutations: Vec<HeaderMutation>) -> Any {
    let mutations = Some(Mutations { request_mutations, ..Default::default() });
    pack(&MutationFilter { mutations, ..Default::default() })
}

pub(super) fn set_header(name: &str, value: &str, action: HeaderAppendAction) -> HeaderMutation {
    HeaderMutation { action: Some(Action::Append(header_option(name, value, action))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trusted_proxy_may_set_four_headers_in_one_spelling() {
        let [direct, proxied] = [false, true]
            .map(|is_trusted| regex::Regex::new(&format!("^(?:{})$", match_untrusted_names(is_trusted))).unwrap());
        for (name, is_removed) in [
            ("x-forwarded-for", [true, false]),
            ("x-forwarded-host", [true, false]),
            ("x-forwarded-port", [true, false]),
            ("x-forwarded-proto", [true, false]),
            ("x-forwarded_host", [true, true]),
            ("x_forwarded-for", [true, true]),
            ("x-forwarded-prefix", [true, true]),
            ("x-forwarded-protocol", [true, true]),
            ("x-forwarded-p", [true, true]),
            ("x-forwarded-user", [true, true]),
            ("transfer_encoding", [true, true]),
            ("content-length", [false, false]),
            ("trace_id", [false, false]),
        ] {
            assert_eq!([direct.is_match(name), proxied.is_match(name)], is_removed, "{name}");
        }
    }
}
