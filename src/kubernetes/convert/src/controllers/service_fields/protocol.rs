//! The protocol of a port. MeshServices and inbounds must agree: callers send HTTP/2 to an HTTP port, and only an HTTP inbound
//! converts that for its application.

use model::kinds::protocol::Protocol;

use crate::objects::{ServicePortView, ServiceView};

/// Follows the port number in the key of the annotation that sets its protocol.
pub(super) const ANNOTATION_SUFFIX: &str = ".service.kuma.io/protocol";

/// The protocol in `appProtocol`, or else in the annotation, or else TCP.
pub(crate) fn protocol_of(service: &ServiceView, port: &ServicePortView) -> Protocol {
    declared(service, port).find_map(known_protocol).unwrap_or(Protocol::Tcp)
}

/// The names that a Service gives to the protocol of a port, in order of precedence.
pub(super) fn declared<'a>(service: &'a ServiceView, port: &'a ServicePortView) -> impl Iterator<Item = &'a str> {
    let annotation = service.metadata.annotations.get(&format!("{}{ANNOTATION_SUFFIX}", port.port));
    port.app_protocol.iter().chain(annotation).map(String::as_str)
}

/// The protocol of an inbound that two Services lead to. An HTTP inbound also serves the callers of a TCP port, and HTTP/2
/// carries the requests of HTTP/1.1.
pub(crate) fn shared_protocol(first: Protocol, second: Protocol) -> Protocol {
    let rank = |protocol| [Protocol::Http, Protocol::Http2, Protocol::Grpc].iter().position(|it| *it == protocol);
    if rank(second) > rank(first) { second } else { first }
}

/// A protocol by the names that Kubernetes and Kuma have for it.
pub(super) fn known_protocol(name: &str) -> Option<Protocol> {
    match name {
        "kubernetes.io/h2c" => Some(Protocol::Http2),
        "kubernetes.io/ws" => Some(Protocol::Http),
        other => Some(Protocol::parse(other)).filter(|protocol| *protocol != Protocol::Unknown),
    }
}
