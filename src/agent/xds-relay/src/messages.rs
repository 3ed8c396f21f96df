//! The fields of delta xDS that the cache and the relay read, with the numbers of Envoy's `discovery.proto` and `secret.proto`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::address::Address;
use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::listener::v3::Listener;
use envoy_types::pb::envoy::service::discovery::v3::Resource;
use envoy_types::pb::google::protobuf::Any;
use identity::x509::{first_certificate, validity_period};
use model::Timestamp;
use prost::{Message, Name};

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
#[derive(Clone, Message)]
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

/// The message in a `Resource`; `None` if it is malformed, or has another type.
pub(crate) fn read_content<M: Message + Name + Default>(resource: &[u8]) -> Option<M> {
    unpack(&Resource::decode(resource).ok()?.resource?)
}

pub(crate) fn unpack<M: Message + Name + Default>(packed: &Any) -> Option<M> {
    (packed.type_url == M::type_url()).then(|| M::decode(packed.value.as_slice()).ok())?
}

pub(crate) fn pack<M: Message + Name>(message: &M) -> Any {
    Any { type_url: M::type_url(), value: message.encode_to_vec() }
}

/// Encodes a `Resource`.
pub(crate) fn encode_resource<M: Message + Name>(name: String, version: String, content: &M) -> Bytes {
    Resource { name, version, resource: Some(pack(content)), ..Resource::default() }.encode_to_vec().into()
}

/// `None` unless the listener has exactly one address, which is that of a TCP socket.
pub(crate) fn read_address(listener: &Listener) -> Option<SocketAddr> {
    let Address::SocketAddress(socket) = listener.address.as_ref()?.address.as_ref()? else { return None };
    let PortSpecifier::PortValue(port) = socket.port_specifier.as_ref()? else { return None };
    let address = SocketAddr::new(socket.address.parse().ok()?, u16::try_from(*port).ok()?);
    listener.additional_addresses.is_empty().then_some(address)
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
