//! The filters and clusters with which a proxy asks authorization services.

use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::extensions::retry::host::previous_hosts::v3::PreviousHostsPredicate;
use model::kinds::mesh_external_authorization::{AuthorizationProtocol, ExternalAuthorizationConf};
use model::kinds::mesh_traffic_permission::build_dot_segment_regex;

use super::envoy_builders::{match_header, static_cluster, workload_http_options};
use crate::envoy::core::grpc_service::{EnvoyGrpc, TargetSpecifier};
use crate::envoy::core::http_uri::HttpUpstreamType;
use crate::envoy::core::retry_policy::{RetryHostPredicate, retry_host_predicate};
use crate::envoy::core::{ApiVersion, BackoffStrategy, GrpcService, HeaderValue, HttpUri, RetryPolicy};
use crate::envoy::http::ext_authz::v3::ext_authz::Services;
use crate::envoy::http::ext_authz::v3::{
    AuthorizationRequest, AuthorizationResponse, BufferSettings, ExtAuthz, HttpService,
};
use crate::envoy::http::fault::v3::{FaultAbort, HttpFault, fault_abort::ErrorType};
use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::envoy::matcher::{ListStringMatcher, StringMatcher};
use crate::envoy::route::HeaderMatcher;
use crate::envoy::types::{FractionalPercent, HttpStatus, StatusCode};
use crate::envoy::{Any, UInt32Value, duration, pack, socket_address};
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, Origin};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT_S: i64 = 5;
const RETRIES: u32 = 2;
const RETRY_BACKOFF: Duration = Duration::from_millis(10);
/// How often Envoy picks again to find an instance that it has not tried.
const HOST_PICKS: i64 = 5;
/// A sign-in service renews the session with this header of its approval, so the client gets it.
const SET_COOKIE: &str = "set-cookie";
/// No cluster has this name.
const MISSING_CLUSTER: &str = "system_authorization_missing";
/// An HTTP service cannot use `x-forwarded-client-cert`, which its own proxy replaces. Envoy leaves out an empty value.
const CALLER_HEADER: (&str, &str) = ("x-kuma-caller-id", "%DOWNSTREAM_PEER_URI_SAN%");
/// The path and query without the prefix of the service. A sign-in service returns a browser there.
const TARGET_HEADER: (&str, &str) = ("x-forwarded-uri", "%REQ(:PATH)%");

/// The HTTP filters, in order, that ask the service in each of these clusters. `names_caller` must be false where client
/// certificates are not those of the mesh.
pub(crate) fn build_filters(services: &[(Arc<ExternalAuthorizationConf>, String)], names_caller: bool) -> Vec<Any> {
    let forwards_body = services.iter().any(|(conf, _)| conf.forward_body.is_some());
    let mut filters = Vec::from_iter(forwards_body.then(refuse_upgrades_with_body));
    // A gateway refuses these paths in its routes.
    filters.extend((names_caller && !services.is_empty()).then(refuse_dot_segments));
    filters.extend(services.iter().map(|(conf, cluster)| pack(&build_check(conf, cluster, names_caller))));
    filters
}

/// The headers that only this service, or the filter that asks it, may set.
pub(crate) fn list_protected_headers(conf: &ExternalAuthorizationConf) -> impl Iterator<Item = &str> {
    conf.list_protected_headers().map(String::as_str).chain([CALLER_HEADER.0, call_stats::FAIL_OPEN_HEADER])
}

/// Envoy sends no body of such a request to the service, but the application would read it.
fn refuse_upgrades_with_body() -> Any {
    refuse(vec![match_header("upgrade", r"\C*"), match_header("content-length", r"0*[^0]\C*")])
}

/// The service and the application may resolve `/../health` differently, and it would leave the prefix of an HTTP service.
fn refuse_dot_segments() -> Any {
    refuse(vec![match_header(":path", &build_dot_segment_regex())])
}

/// Answers 400 to the requests with all these headers.
fn refuse(headers: Vec<HeaderMatcher>) -> Any {
    let percentage = Some(FractionalPercent { numerator: 100, ..Default::default() });
    pack(&HttpFault {
        headers,
        abort: Some(FaultAbort { percentage, error_type: Some(ErrorType::HttpStatus(400)), ..Default::default() }),
        ..Default::default()
    })
}

/// The filter for a service that does not exist. All requests fail as in an outage.
pub(crate) fn build_failing_filter() -> Any {
    pack(&fail_closed(build_grpc_service(MISSING_CLUSTER, DEFAULT_TIMEOUT)))
}

pub(crate) fn name_local_cluster(port: u16, protocol: &AuthorizationProtocol) -> String {
    format!("system_authorization_{}_{port}", protocol.as_str().to_ascii_lowercase())
}

pub(crate) fn build_local_cluster(port: u16, protocol: &AuthorizationProtocol) -> ClusterResource {
    let cluster =
        static_cluster(&name_local_cluster(port, protocol), CONNECT_TIMEOUT_S, socket_address("127.0.0.1", port));
    let protocol = if *protocol == AuthorizationProtocol::Grpc { Protocol::Grpc } else { Protocol::Http };
    let http_options = workload_http_options(protocol);
    ClusterResource { origin: Origin::Outbound, destination: None, protocol, cluster, http_options }
}

fn build_check(conf: &ExternalAuthorizationConf, cluster: &str, names_caller: bool) -> ExtAuthz {
    let timeout = conf.timeout.map_or(DEFAULT_TIMEOUT, |it| it.to_std());
    let service = if conf.protocol == AuthorizationProtocol::Http {
        build_http_service(conf, cluster, timeout, names_caller)
    } else {
        build_grpc_service(cluster, timeout)
    };
    ExtAuthz {
        allowed_headers: match_names(conf.list_sent_headers()),
        with_request_body: conf.forward_body.as_ref().map(|body| BufferSettings {
            max_request_bytes: body.max_size,
            allow_partial_message: true,
            pack_as_bytes: true,
        }),
        failure_mode_allow: conf.fail_open == Some(true),
        failure_mode_allow_header_add: conf.fail_open == Some(true),
        ..fail_closed(service)
    }
}

/// By default Envoy would answer 403, so that an outage would look like a denial.
fn fail_closed(service: Services) -> ExtAuthz {
    ExtAuthz {
        services: Some(service),
        transport_api_version: ApiVersion::V3.into(),
        status_on_error: Some(HttpStatus { code: StatusCode::ServiceUnavailable.into() }),
        ..Default::default()
    }
}

fn build_grpc_service(cluster: &str, timeout: Duration) -> Services {
    let target = EnvoyGrpc { cluster_name: cluster.to_owned(), ..Default::default() };
    Services::GrpcService(GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(target)),
        timeout: Some(duration(timeout)),
        retry_policy: Some(build_retries(timeout)),
        ..Default::default()
    })
}

fn build_http_service(
    conf: &ExternalAuthorizationConf,
    cluster: &str,
    timeout: Duration,
    names_caller: bool,
) -> Services {
    let http = conf.http.clone().unwrap_or_default();
    let (key, value) = if names_caller { CALLER_HEADER } else { TARGET_HEADER };
    let is_cookie = |name: &str| name.eq_ignore_ascii_case(SET_COOKIE);
    let added = HeaderValue { key: key.to_owned(), value: value.to_owned(), ..Default::default() };
    Services::HttpService(HttpService {
        server_uri: Some(HttpUri {
            uri: cluster.to_owned(),
            timeout: Some(duration(timeout)),
            http_upstream_type: Some(HttpUpstreamType::Cluster(cluster.to_owned())),
        }),
        path_prefix: http.path.unwrap_or_default(),
        authorization_request: Some(AuthorizationRequest { headers_to_add: vec![added], ..Default::default() }),
        authorization_response: Some(AuthorizationResponse {
            allowed_upstream_headers: match_names(http.allowed_response_headers.iter().filter(|it| !is_cookie(it))),
            allowed_client_headers_on_success: match_names([SET_COOKIE.to_owned()].iter()),
            ..Default::default()
        }),
        retry_policy: Some(build_retries(timeout)),
        ..Default::default()
    })
}

/// A check changes nothing, so it is repeated at another instance. The timeout covers all attempts.
fn build_retries(timeout: Duration) -> RetryPolicy {
    let other_hosts = RetryHostPredicate {
        name: "envoy.retry_host_predicates.previous_hosts".to_owned(),
        config_type: Some(retry_host_predicate::ConfigType::TypedConfig(pack(&PreviousHostsPredicate {}))),
    };
    RetryPolicy {
        retry_on: "gateway-error,reset,connect-failure,refused-stream,unavailable".to_owned(),
        num_retries: Some(UInt32Value { value: RETRIES }),
        retry_back_off: Some(BackoffStrategy {
            base_interval: Some(duration(RETRY_BACKOFF)),
            // Envoy also takes it as the timeout of each attempt.
            max_interval: Some(duration(timeout.max(RETRY_BACKOFF))),
        }),
        retry_host_predicate: vec![other_hosts],
        host_selection_retry_max_attempts: HOST_PICKS,
        ..Default::default()
    }
}

fn match_names<'a>(names: impl Iterator<Item = &'a String>) -> Option<ListStringMatcher> {
    let exact =
        |name: &String| StringMatcher { match_pattern: Some(MatchPattern::Exact(name.clone())), ignore_case: true };
    Some(ListStringMatcher { patterns: names.map(exact).collect() }).filter(|list| !list.patterns.is_empty())
}
