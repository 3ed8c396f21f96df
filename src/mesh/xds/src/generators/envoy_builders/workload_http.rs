//! HTTP settings for the traffic of workloads. With Envoy's defaults, a proxy would refuse or change requests and responses that
//! clients and servers accept, and slow readers would stall other requests. See `docs/concepts/sidecar.md`.

use super::{http_connection_manager, select_http_options};
use crate::envoy::core::{Http1ProtocolOptions, Http2ProtocolOptions, HttpProtocolOptions};
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::hcm::http_connection_manager::{ServerHeaderTransformation, UpgradeConfig};
use crate::envoy::matcher::{StringMatcher, string_matcher::MatchPattern};
use crate::envoy::route::RouteConfiguration;
use crate::envoy::{UInt32Value, seconds, upstream_http};
use crate::generators::internal_addresses::InternalAddresses;
use crate::protocol::Protocol;

/// Protocols that clients may upgrade an HTTP/1.1 connection to: WebSocket, and those that Kubernetes and container
/// engines use for terminals and port forwarding. Between proxies they are sent as extended CONNECT of HTTP/2 (RFC
/// 8441).
pub(crate) const UPGRADES: [&str; 3] = ["websocket", "spdy/3.1", "tcp"];
/// Prefix of upgrades that some clients offer with every request and do not require.
const IGNORED_UPGRADE_PREFIX: &str = "TLS/";
/// The host for HTTP/1.0 requests without one: the next hop speaks HTTP/1.1, which requires it.
const DEFAULT_HOST: &str = "localhost";

/// The size of all headers of a message, as in Go's server. Envoy's default is 60.
const HEADERS_KIB: u32 = 1024;
/// The number of headers. Envoy's default is 100, and HTTP/2 counts each cookie.
const HEADERS_COUNT: u32 = 10_000;

/// What a proxy buffers for a slow reader, and what one stream transfers in a round trip.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 2 << 20;
/// The largest window and the largest number of streams in HTTP/2 (RFC 9113). Stalled streams keep their part of the window of
/// their connection. Two of them would use up Envoy's default.
const HTTP2_MAX: u32 = (1 << 31) - 1;
/// Envoy closes a connection with more unsent frames. The default, 10,000, is reached by small messages on a slow link before
/// the write buffer is full and slows down the senders.
const UNSENT_FRAMES: u32 = 1 << 17;

/// The connection manager for traffic of workloads.
pub(crate) fn workload_connection_manager(
    stat_prefix: &str,
    internal: &InternalAddresses,
    routes: RouteConfiguration,
) -> HttpConnectionManager {
    let upgrade = |name: &str| UpgradeConfig { upgrade_type: name.to_owned(), ..Default::default() };
    let ignored_upgrade = StringMatcher {
        match_pattern: Some(MatchPattern::Prefix(IGNORED_UPGRADE_PREFIX.to_owned())),
        ignore_case: true,
    };
    HttpConnectionManager {
        common_http_protocol_options: Some(common_options()),
        max_request_headers_kb: number(HEADERS_KIB),
        http_protocol_options: Some(Http1ProtocolOptions {
            accept_http_10: true,
            default_host_for_http_10: DEFAULT_HOST.to_owned(),
            ignore_http_11_upgrade: vec![ignored_upgrade],
            allow_custom_methods: true,
            ..http1_options()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            allow_connect: true,
            max_concurrent_streams: number(HTTP2_MAX),
            ..http2_options()
        }),
        upgrade_configs: UPGRADES.map(upgrade).into(),
        server_header_transformation: ServerHeaderTransformation::PassThrough.into(),
        proxy_100_continue: true,
        // With `Connection: close`, Envoy would drop the end of a response if the client reads nothing for a second.
        delayed_close_timeout: Some(seconds(0)),
        ..http_connection_manager(stat_prefix, internal, routes)
    }
}

/// The HTTP options of a cluster for traffic of workloads; `None` for protocols other than HTTP.
pub(crate) fn workload_http_options(protocol: Protocol) -> Option<Box<upstream_http::HttpProtocolOptions>> {
    let mut options = select_http_options(protocol, http1_options(), http2_options())?;
    options.common_http_protocol_options =
        Some(HttpProtocolOptions { max_response_headers_kb: number(HEADERS_KIB), ..common_options() });
    Some(options)
}

fn common_options() -> HttpProtocolOptions {
    HttpProtocolOptions { max_headers_count: number(HEADERS_COUNT), ..Default::default() }
}

fn http1_options() -> Http1ProtocolOptions {
    Http1ProtocolOptions { enable_trailers: true, ..Default::default() }
}

fn http2_options() -> Http2ProtocolOptions {
    Http2ProtocolOptions {
        initial_stream_window_size: number(STREAM_WINDOW_BYTES),
        initial_connection_window_size: number(HTTP2_MAX),
        max_outbound_frames: number(UNSENT_FRAMES),
        ..Default::default()
    }
}

fn number(value: u32) -> Option<UInt32Value> {
    Some(UInt32Value { value })
}
