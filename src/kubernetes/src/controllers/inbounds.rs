//! The ports of a Pod that its Services lead to.

use model::kinds::dataplane::{Inbound, InboundHealth, InboundState};
use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::protocol::Protocol;

use crate::injector::SIDECAR;
use crate::objects::{ContainerStatus, PodView, PortRef, ServicePortView, ServiceView};

/// A port that nothing can listen on: the inbound of a Pod without Services.
const RESERVED_PORT: u32 = 49151;

/// The port of a Pod that a Service means.
pub(super) struct FoundPort<'a> {
    pub(super) number: u16,
    /// Its name in the Pod; may be empty.
    pub(super) name: &'a str,
    container: Option<&'a str>,
}

/// The port of a Pod behind a port of a Service; `None` when it has no port of that name.
pub(super) fn find_port<'a>(pod: &'a PodView, port: &ServicePortView) -> Option<FoundPort<'a>> {
    let is_meant = |name: &str, number: u16| match &port.target_port {
        PortRef::Name(wanted) => name == wanted,
        PortRef::Number(wanted) => number == *wanted,
    };
    let all = pod.spec.containers.iter().flat_map(|container| container.ports.iter().map(move |own| (container, own)));
    let mut tcp = all.filter(|(_, own)| own.protocol.is_empty() || own.protocol == "TCP");
    let named = tcp.find(|(_, own)| is_meant(&own.name, own.container_port));
    match (&port.target_port, named) {
        (_, Some((container, own))) => {
            Some(FoundPort { number: own.container_port, name: &own.name, container: Some(&container.name) })
        }
        // Containers need not list their ports.
        (PortRef::Number(0), None) => Some(FoundPort { number: port.port, name: "", container: None }),
        (PortRef::Number(number), None) => Some(FoundPort { number: *number, name: "", container: None }),
        (PortRef::Name(_), None) => None,
    }
}

/// Whether the container of a port and the sidecar take requests, as far as they tell.
pub(super) fn is_ready(pod: &PodView, port: &FoundPort<'_>) -> bool {
    let is_terminating = pod.metadata.deletion_timestamp.is_some();
    !is_terminating && is_sidecar_ready(pod) && port.container.is_none_or(|name| is_container_ready(pod, name))
}

fn is_container_ready(pod: &PodView, name: &str) -> bool {
    tells_ready(pod.status.container_statuses.iter(), name)
}

fn is_sidecar_ready(pod: &PodView) -> bool {
    tells_ready(pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses), SIDECAR)
}

fn tells_ready<'a>(mut statuses: impl Iterator<Item = &'a ContainerStatus>, name: &str) -> bool {
    statuses.find(|status| status.name == name).is_none_or(|status| status.ready)
}

/// The inbounds of a Pod, one a port. Of several Services on a port, the first that can take traffic counts.
pub(super) fn inbounds(pod: &PodView, services: &[&ServiceView]) -> Vec<Inbound> {
    let mut found: Vec<Inbound> = Vec::new();
    for service in services.iter().filter(|service| service.spec.service_type != "ExternalName") {
        for port in service.spec.ports.iter().filter(|port| port.is_tcp()) {
            let Some(inbound) = find_port(pod, port).map(|target| inbound(pod, service, port, &target)) else {
                continue;
            };
            // The Dataplane will be refused.
            if found.len() > PORTS_MAX {
                return found;
            }
            match found.iter_mut().find(|other| other.port == inbound.port) {
                Some(other) if rank(inbound.state) < rank(other.state) => *other = inbound,
                Some(_) => {}
                None => found.push(inbound),
            }
        }
    }
    if found.is_empty() {
        found.push(without_service(pod));
    }
    found
}

fn rank(state: InboundState) -> u8 {
    match state {
        InboundState::Ready => 0,
        InboundState::NotReady => 1,
        InboundState::Ignored => 2,
    }
}

fn inbound(pod: &PodView, service: &ServiceView, port: &ServicePortView, target: &FoundPort<'_>) -> Inbound {
    let state = if !service.matches(&pod.metadata.labels, &[]) {
        InboundState::Ignored
    } else if is_ready(pod, target) {
        InboundState::Ready
    } else {
        InboundState::NotReady
    };
    Inbound {
        port: target.number.into(),
        name: target.name.to_owned(),
        state,
        health: Some(InboundHealth { ready: state == InboundState::Ready }),
        protocol: protocol(service, port),
        ..Inbound::default()
    }
}

/// A proxy has an inbound, also when no Service leads to its Pod.
fn without_service(pod: &PodView) -> Inbound {
    let mut others = pod.spec.containers.iter().filter(|container| container.name != SIDECAR);
    let is_ready = is_sidecar_ready(pod) && others.all(|container| is_container_ready(pod, &container.name));
    Inbound {
        port: RESERVED_PORT,
        state: if is_ready { InboundState::Ready } else { InboundState::NotReady },
        health: Some(InboundHealth { ready: is_ready }),
        protocol: Protocol::Tcp.as_str().to_owned(),
        ..Inbound::default()
    }
}

/// What is spoken on a port: as the Service says, else as its annotation does.
fn protocol(service: &ServiceView, port: &ServicePortView) -> String {
    if let Some(protocol) = port.app_protocol.as_deref().and_then(known_protocol) {
        return protocol.as_str().to_owned();
    }
    let annotation = service.metadata.annotations.get(&format!("{}.service.kuma.io/protocol", port.port));
    annotation.filter(|value| !value.is_empty()).map_or_else(|| "tcp".to_owned(), |value| value.to_lowercase())
}

/// A protocol by the names that Kubernetes and Kuma have for it.
pub(super) fn known_protocol(name: &str) -> Option<Protocol> {
    match name {
        "kubernetes.io/h2c" => Some(Protocol::Http2),
        "kubernetes.io/ws" => Some(Protocol::Http),
        other => Some(Protocol::parse(other)).filter(|protocol| *protocol != Protocol::Unknown),
    }
}
