//! The protocol of a port. MeshServices and inbounds must agree: callers send HTTP/2 to an HTTP port, and only an HTTP inbound
//! converts that for its application.

use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::protocol::Protocol;

use crate::objects::{ServicePortView, ServiceView};

/// Follows the port number in the key of the annotation that sets its protocol.
pub(super) const ANNOTATION_SUFFIX: &str = ".service.kuma.io/protocol";

/// The protocol in `appProtocol`, or else in the annotation, or else in the name of the port, or else TCP.
pub(crate) fn protocol_of(service: &ServiceView, port: &ServicePortView) -> Protocol {
    let of_name = || read_name(service, port).filter(|_| port.takes_protocol_from_name);
    declared(service, port).find_map(known_protocol).or_else(of_name).unwrap_or(Protocol::Tcp)
}

/// The names that a Service gives to the protocol of a port, in order of precedence.
pub(super) fn declared<'a>(service: &'a ServiceView, port: &'a ServicePortView) -> impl Iterator<Item = &'a str> {
    let annotation = service.metadata.annotations.get(&format!("{}{ANNOTATION_SUFFIX}", port.port));
    port.app_protocol.iter().chain(annotation).map(String::as_str)
}

/// The protocol in a name such as `http` or `grpc-api`, by Istio's convention. A declared protocol, even an unknown one, overrides it.
fn read_name(service: &ServiceView, port: &ServicePortView) -> Option<Protocol> {
    let mut words = port.name.split('-');
    let protocol = match (words.next()?, words.next()) {
        // Every server of gRPC-Web speaks HTTP/1.1.
        ("http", _) | ("grpc", Some("web")) => Protocol::Http,
        ("http2", _) => Protocol::Http2,
        ("grpc", _) => Protocol::Grpc,
        _ => return None,
    };
    declared(service, port).next().is_none().then_some(protocol)
}

/// Describes the ports whose protocol would change with `protocolFromPortName`; `None` if there are none.
pub fn describe_unused_port_names(service: &ServiceView) -> Option<String> {
    let ports =
        service.spec.ports.iter().take(PORTS_MAX).filter(|port| port.is_tcp() && !port.takes_protocol_from_name);
    let changes =
        ports.filter_map(|port| Some(format!("{} ({}) would be {}", port.port, port.name, read_name(service, port)?)));
    let changes = Vec::from_iter(changes);
    (!changes.is_empty()).then(|| format!("its ports are TCP, but by its name, port {}", changes.join(", and port ")))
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

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_name_decides_unless_a_protocol_is_declared() {
        use Protocol::{Grpc, Http, Http2, Tcp};
        for (name, app_protocol, expected) in [
            ("http", None, Http),
            ("http-web", None, Http),
            ("http2-api", None, Http2),
            ("grpc", None, Grpc),
            ("grpc-web", None, Http),
            ("https", None, Tcp),
            ("web-http", None, Tcp),
            ("http", Some("tcp"), Tcp),
            ("http", Some("https"), Tcp),
            ("http", Some("grpc"), Grpc),
        ] {
            let port = json!({"name": name, "port": 80, "appProtocol": app_protocol});
            let mut service: ServiceView = from_value(json!({"spec": {"ports": [port]}})).unwrap();
            let is_changed = protocol_of(&service, &service.spec.ports[0]) != expected;
            assert_eq!(describe_unused_port_names(&service).is_some(), is_changed, "{name}");
            service.spec.ports[0].takes_protocol_from_name = true;
            assert_eq!(protocol_of(&service, &service.spec.ports[0]), expected, "{name}");
            assert_eq!(describe_unused_port_names(&service), None);
        }
    }
}
