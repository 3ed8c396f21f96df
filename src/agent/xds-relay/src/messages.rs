//! The fields of delta xDS that the cache and the relay read, with the numbers of Envoy's `discovery.proto` and `secret.proto`.

use std::collections::BTreeMap;

use bytes::Bytes;
use identity::x509::{first_certificate, validity_period};
use model::Timestamp;
use prost::Message;

/// The cluster by which Envoy reaches kuma-dp.
pub(crate) const RELAY_CLUSTER: &str = "system_ads";

pub(crate) const LISTENERS: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
pub(crate) const CLUSTERS: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
pub(crate) const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
pub(crate) const FILTERS: &str = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig";
pub(crate) const ROUTES: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
pub(crate) const RUNTIME: &str = "type.googleapis.com/envoy.service.runtime.v3.Runtime";
pub(crate) const SECRETS: &str = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret";

/// A `DeltaDiscoveryRequest`.
#[derive(Message)]
pub(crate) struct DiscoveryRequest {
    /// Encoded; only in the first request of a stream.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(crate) node: Option<Bytes>,
    #[prost(string, tag = "2")]
    pub(crate) type_url: String,
    #[prost(string, repeated, tag = "3")]
    pub(crate) subscribe: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub(crate) unsubscribe: Vec<String>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) initial_versions: BTreeMap<String, String>,
    #[prost(string, tag = "6")]
    pub(crate) nonce: String,
    /// Set in a NACK.
    #[prost(bytes = "vec", optional, tag = "7")]
    pub(crate) error: Option<Vec<u8>>,
}

impl DiscoveryRequest {
    /// The message of a NACK, without the keys that it may quote.
    pub(crate) fn rejection(&self) -> Option<String> {
        #[derive(Message)]
        struct ErrorDetail {
            #[prost(string, tag = "2")]
            message: String,
        }
        let detail = ErrorDetail::decode(self.error.as_deref()?).unwrap_or_default();
        Some(model::envoy::quotes::without_credentials(&detail.message).trim().to_owned())
    }
}

/// A `DeltaDiscoveryResponse`.
#[derive(Message)]
pub(crate) struct DiscoveryResponse {
    #[prost(string, tag = "1")]
    pub(crate) system_version: String,
    /// Each is an encoded `Resource`.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(crate) resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    pub(crate) type_url: String,
    #[prost(string, tag = "5")]
    pub(crate) nonce: String,
    #[prost(string, repeated, tag = "6")]
    pub(crate) removed: Vec<String>,
    /// The encoded identifier of the replica.
    #[prost(bytes = "bytes", optional, tag = "7")]
    pub(crate) control_plane: Option<Bytes>,
}

/// A `Resource` without its content.
#[derive(Message)]
pub(crate) struct ResourceId {
    #[prost(string, tag = "1")]
    pub(crate) version: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
}

impl ResourceId {
    /// Empty for a malformed resource, which Envoy rejects.
    pub(crate) fn read(resource: &[u8]) -> Self {
        Self::decode(resource).unwrap_or_default()
    }
}

/// Any message whose first fields are strings, bytes or messages.
#[derive(Message)]
pub(crate) struct Fields {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) first: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) second: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) third: Vec<u8>,
}

/// When the certificate in a `Resource` with a secret expires; `None` unless it has a SPIFFE ID.
pub(crate) fn identity_expiry(resource: &[u8]) -> Option<Timestamp> {
    const SCHEME: &[u8] = b"spiffe://";
    let read = |message: &[u8]| Fields::decode(message).ok();
    let any = read(&read(resource)?.second)?;
    let secret = read(&any.second)?;
    let tls_certificate = read(&secret.second)?;
    let Fields { second: inline_bytes, third: inline_string, .. } = read(&tls_certificate.first)?;
    let pem = String::from_utf8([inline_bytes, inline_string].concat()).ok()?;
    first_certificate(&pem)?.windows(SCHEME.len()).find(|part| *part == SCHEME)?;
    Some(validity_period(&pem)?.1)
}
