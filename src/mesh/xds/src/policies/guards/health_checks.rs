//! Protects a proxy from the servers whose health it checks. It checks all that it can reach, also those that it never calls.

use prost::Message;

use crate::envoy::UInt32Value;
use crate::envoy::core::RequestMethod;
use crate::envoy::core::health_check::{GrpcHealthCheck, HealthChecker, HttpHealthCheck, Payload, payload};
use crate::envoy::types::CodecClientType;
use crate::generators::envoy_builders::added_header;
use crate::resource_set::{ClusterResource, ResourceSet};

/// What Envoy reads from one connection before it serves others. Its default is 1 MiB.
const BUFFER_BYTES: u32 = 32 << 10;

/// The method and the messages are those of `grpc/health/v1/health.proto`.
pub(crate) const CHECK_PATH: &str = "/grpc.health.v1.Health/Check";
/// A `HealthCheckResponse` with the status `SERVING`.
const SERVING: [u8; 2] = [0x08, 0x01];

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

/// Envoy's main thread reads the answers to health checks. It also applies changes and tells whether the proxy is ready, so long
/// answers must take turns with that.
pub(crate) fn read_in_turns(set: &mut ResourceSet) {
    for checked in set.clusters.values_mut().filter(|resource| !resource.cluster.health_checks.is_empty()) {
        checked.cluster.per_connection_buffer_limit_bytes.get_or_insert(UInt32Value { value: BUFFER_BYTES });
    }
}

/// Envoy would keep a removed endpoint, and call it, as long as it passes its checks. That includes the proxy of a revoked token.
pub(crate) fn forget_removed_endpoints(set: &mut ResourceSet) {
    for ClusterResource { cluster, .. } in set.clusters.values_mut() {
        cluster.ignore_health_on_host_removal |=
            !cluster.health_checks.is_empty() && cluster.eds_cluster_config.is_some();
    }
}

/// Envoy's checker for gRPC keeps an answer of any length in memory. Its checker for HTTP can make the same call, and keeps 1 KiB.
/// That one sends a body since Envoy 1.36.
pub(crate) fn keep_little_of_grpc_answers(set: &mut ResourceSet) {
    for check in set.clusters.values_mut().flat_map(|resource| &mut resource.cluster.health_checks) {
        if let Some(HealthChecker::GrpcHealthCheck(grpc)) = &check.health_checker {
            check.health_checker = Some(HealthChecker::HttpHealthCheck(as_http(grpc)));
        }
    }
}

fn as_http(grpc: &GrpcHealthCheck) -> HttpHealthCheck {
    let request = HealthCheckRequest { service: grpc.service_name.clone() };
    let headers = [added_header("content-type", "application/grpc"), added_header("te", "trailers")];
    HttpHealthCheck {
        host: grpc.authority.clone(),
        path: CHECK_PATH.to_owned(),
        method: RequestMethod::Post.into(),
        codec_client_type: CodecClientType::Http2.into(),
        request_headers_to_add: headers.into_iter().chain(grpc.initial_metadata.iter().cloned()).collect(),
        send: Some(framed(&request.encode_to_vec())),
        receive: vec![framed(&SERVING)],
        ..Default::default()
    }
}

/// A message of gRPC: a byte that says that it is not compressed, four bytes of length, and its content.
fn framed(message: &[u8]) -> Payload {
    let len = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    Payload { payload: Some(payload::Payload::Binary([&[0][..], &len, message].concat())) }
}
