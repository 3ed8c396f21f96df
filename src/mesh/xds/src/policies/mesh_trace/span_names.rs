//! The names and attributes of spans, by the semantic conventions of OpenTelemetry. Envoy's own attributes stay beside them.

use envoy_types::pb::envoy::r#type::tracing::v3::{CustomTag, custom_tag};
use model::envoy::format::literal;

use crate::envoy::hcm::http_connection_manager::Tracing;
use crate::protocol::Protocol;
use crate::resource_set::ListenerResource;

/// Without the query, which often has a credential.
const PATH: &str = "%PATH(NQ:PATH)%";
const METHOD: &str = "%REQ(:METHOD)%";
const OF_HTTP: [(&str, &str); 3] =
    [("http.request.method", METHOD), ("url.path", PATH), ("http.response.status_code", "%RESPONSE_CODE%")];
const OF_GRPC: [(&str, &str); 2] =
    [("rpc.system.name", "grpc"), ("rpc.response.status_code", "%GRPC_STATUS(SNAKE_STRING)%")];
const OF_SERVERS: [(&str, &str); 2] = [
    ("client.address", "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("kuma.caller", "%DOWNSTREAM_PEER_URI_SAN%"),
];

/// Texts with Envoy's operators, for the spans of one listener.
pub(super) struct SpanNames {
    operation: &'static str,
    attributes: Vec<(&'static str, String)>,
}

impl SpanNames {
    /// A path is the name only for gRPC. Other paths have identifiers, and a name must have few values.
    pub(super) fn for_listener(listener: &ListenerResource) -> Self {
        let is_grpc = listener.protocol == Protocol::Grpc;
        let of_grpc = OF_GRPC.iter().filter(|_| is_grpc);
        let of_servers = OF_SERVERS.iter().filter(|_| listener.destination.is_none());
        let attributes =
            OF_HTTP.iter().chain(of_grpc).chain(of_servers).map(|(name, value)| (*name, (*value).to_owned()));
        let called = listener.destination.iter().map(|it| ("service.peer.name", literal(&it.name)));
        Self { operation: if is_grpc { PATH } else { METHOD }, attributes: attributes.chain(called).collect() }
    }

    /// The tags of the policy take precedence.
    pub(super) fn add_to(&self, tracing: &mut Tracing) {
        self.operation.clone_into(&mut tracing.operation);
        for (name, value) in &self.attributes {
            if tracing.custom_tags.iter().all(|own| own.tag != *name) {
                let value = Some(custom_tag::Type::Value(value.clone()));
                tracing.custom_tags.push(CustomTag { tag: (*name).to_owned(), r#type: value });
            }
        }
    }
}
