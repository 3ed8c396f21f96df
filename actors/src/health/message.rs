//! HDS request messages, reduced to the fields that the control plane uses. Decoding skips all other fields, as it does for
//! [`WireRequest`](crate::transport::WireRequest).

use envoy_types::pb::envoy::service::health::v3::ClusterEndpointsHealth;
use prost::Message;

use crate::transport::WireNode;

/// `HealthCheckRequestOrEndpointHealthResponse`.
#[derive(Message)]
pub(super) struct HealthMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) request: Option<HealthRequest>,
    #[prost(message, optional, tag = "2")]
    pub(super) report: Option<HealthReport>,
}

/// `HealthCheckRequest`.
#[derive(Message)]
pub(super) struct HealthRequest {
    #[prost(message, optional, tag = "1")]
    pub(super) node: Option<WireNode>,
}

/// `EndpointHealthResponse`.
#[derive(Message)]
pub(super) struct HealthReport {
    #[prost(message, repeated, tag = "2")]
    pub(super) clusters: Vec<ClusterEndpointsHealth>,
}
