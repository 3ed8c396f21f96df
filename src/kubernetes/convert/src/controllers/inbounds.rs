//! The ports of a Pod that its Services lead to.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::dataplane::{Inbound, InboundHealth, InboundState};
use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::protocol::Protocol;
use transparent_proxy::PortList;

use crate::annotations::EXCLUDE_INBOUND_PORTS;
use crate::injector::SIDECAR;
use crate::objects::{PodView, PortRef, ServicePortView, ServiceView};

/// A port that nothing can listen on: the inbound of a Pod without Services.
const RESERVED_PORT: u32 = 49151;

/// The port of a Pod that a Service means.
#[derive(Clone, Copy)]
pub(super) struct FoundPort<'a> {
    pub(super) number: u16,
    /// Its name in the Pod; may be empty.
    pub(super) name: &'a str,
    /// Whether its container and the sidecar take requests, as far as they tell.
    pub(super) is_ready: bool,
}

/// The TCP ports of a Pod. Both a Pod and its Services can have thousands, so they are not searched one by one.
pub(super) struct PodPorts<'a> {
    by_name: BTreeMap<&'a str, FoundPort<'a>>,
    by_number: BTreeMap<u16, FoundPort<'a>>,
    /// Whether a port of no container is ready.
    is_ready: bool,
}

impl<'a> PodPorts<'a> {
    pub(super) fn of(pod: &'a PodView) -> Self {
        let is_ready = pod.metadata.deletion_timestamp.is_none() && is_sidecar_ready(pod);
        let (mut by_name, mut by_number, unready) = (BTreeMap::new(), BTreeMap::new(), unready_containers(pod));
        for container in &pod.spec.containers {
            let is_ready = is_ready && !unready.contains(&*container.name);
            for own in container.ports.iter().filter(|own| own.is_tcp()) {
                let found = FoundPort { number: own.container_port, name: &own.name, is_ready };
                by_name.entry(found.name).or_insert(found);
                by_number.entry(found.number).or_insert(found);
            }
        }
        Self { by_name, by_number, is_ready }
    }

    /// The port behind a port of a Service; `None` when the Pod has no port of that name.
    pub(super) fn find(&self, port: &ServicePortView) -> Option<FoundPort<'a>> {
        match &port.target_port {
            PortRef::Name(name) => self.by_name.get(&**name).copied(),
            PortRef::Number(number) => {
                // Containers need not list their ports.
                let unlisted = if *number == 0 { port.port } else { *number };
                let unlisted = FoundPort { number: unlisted, name: "", is_ready: self.is_ready };
                Some(self.by_number.get(number).copied().unwrap_or(unlisted))
            }
        }
    }
}

fn unready_containers(pod: &PodView) -> BTreeSet<&str> {
    pod.status.container_statuses.iter().filter(|status| !status.ready).map(|status| &*status.name).collect()
}

fn is_sidecar_ready(pod: &PodView) -> bool {
    let mut statuses = pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
    statuses.find(|status| status.name == SIDECAR).is_none_or(|status| status.ready)
}

/// The inbounds of a Pod, one a port. Of several Services on a port, the first that can take traffic counts.
pub(super) fn inbounds(pod: &PodView, services: &[&ServiceView]) -> Vec<Inbound> {
    let (mut found, mut places, ports) = (Vec::<Inbound>::new(), BTreeMap::new(), PodPorts::of(pod));
    // Envoy gets no traffic on these. The injector refuses an invalid list.
    let excluded = pod.metadata.annotations.get(EXCLUDE_INBOUND_PORTS).and_then(|text| text.parse::<PortList>().ok());
    let excluded: BTreeSet<u16> = excluded.into_iter().flat_map(|ports| ports.0).collect();
    for service in services.iter().filter(|service| service.spec.service_type != "ExternalName") {
        let is_selected = service.matches(&pod.metadata.labels, &[]);
        // A Service with more has no MeshService.
        for port in service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX + 1) {
            let Some(target) = ports.find(port).filter(|target| !excluded.contains(&target.number)) else { continue };
            // The Dataplane will be refused.
            if found.len() > PORTS_MAX {
                return found;
            }
            let state = state(is_selected, &target);
            let place = *places.entry(target.number).or_insert(found.len());
            match found.get_mut(place) {
                Some(other) if rank(state) < rank(other.state) => *other = inbound(state, service, port, &target),
                Some(_) => {}
                None => found.push(inbound(state, service, port, &target)),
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

fn state(is_selected: bool, target: &FoundPort<'_>) -> InboundState {
    if !is_selected {
        InboundState::Ignored
    } else if target.is_ready {
        InboundState::Ready
    } else {
        InboundState::NotReady
    }
}

fn inbound(state: InboundState, service: &ServiceView, port: &ServicePortView, target: &FoundPort<'_>) -> Inbound {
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
    let unready = unready_containers(pod);
    let is_ready = is_sidecar_ready(pod) && !others.any(|container| unready.contains(&*container.name));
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
