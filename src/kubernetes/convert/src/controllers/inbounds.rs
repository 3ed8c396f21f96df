//! The ports of a Pod that its Services lead to.

use std::collections::BTreeMap;

use model::kinds::dataplane::{Inbound, InboundHealth, InboundState};
use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::mesh_service::ProtocolChange;
use model::kinds::protocol::Protocol;

use super::dataplane::DataplaneFacts;
use super::excluded_ports::excluded_ports;
use super::headless_names::headless_name;
use super::service_fields::protocol::{protocol_of, shared_protocol};
use crate::objects::{ObjectMeta, PodView, PortRef, ServicePortView, ServiceView};

/// A port that nothing can listen on: the inbound of a Pod without Services.
const RESERVED_PORT: u32 = 49151;

/// The port of a Pod that a Service means.
#[derive(Clone, Copy)]
pub(super) struct FoundPort<'a> {
    pub(super) number: u16,
    /// Its name in the Pod; may be empty.
    pub(super) name: &'a str,
}

/// The TCP ports of a Pod. Both a Pod and its Services can have thousands, so they are not searched one by one.
pub(super) struct PodPorts<'a> {
    by_name: BTreeMap<&'a str, FoundPort<'a>>,
    by_number: BTreeMap<u16, FoundPort<'a>>,
}

impl<'a> PodPorts<'a> {
    pub(super) fn new(pod: &'a PodView) -> Self {
        let mut by_name = BTreeMap::new();
        let mut by_number = BTreeMap::new();
        let native = pod.spec.init_containers.iter().filter(|it| it.restart_policy.as_deref() == Some("Always"));
        for container in pod.spec.containers.iter().chain(native) {
            for own in container.ports.iter().filter(|own| own.is_tcp()) {
                let found = FoundPort { number: own.container_port, name: &own.name };
                by_name.entry(found.name).or_insert(found);
                by_number.entry(found.number).or_insert(found);
            }
        }
        Self { by_name, by_number }
    }

    /// The port behind a port of a Service; `None` when the Pod has no port of that name.
    pub(super) fn find(&self, port: &ServicePortView) -> Option<FoundPort<'a>> {
        match &port.target_port {
            PortRef::Name(name) => self.by_name.get(&**name).copied(),
            PortRef::Number(number) => {
                // Containers need not list their ports.
                let unlisted = if *number == 0 { port.port } else { *number };
                let unlisted = FoundPort { number: unlisted, name: "" };
                Some(self.by_number.get(number).copied().unwrap_or(unlisted))
            }
        }
    }
}

/// The inbounds of a Pod, one a port. Of several Services on a port, those that select the Pod count.
///
/// Its former inbounds stay: as in Kubernetes, connections continue when a Service no longer selects the Pod.
pub(super) fn inbounds(pod: &PodView, services: &[&ServiceView], facts: &DataplaneFacts<'_>) -> Vec<Inbound> {
    let mut found = Vec::<Inbound>::new();
    let mut places = BTreeMap::new();
    let ports = PodPorts::new(pod);
    let excluded = excluded_ports(pod);
    for service in services.iter().filter(|service| service.spec.service_type != "ExternalName") {
        let is_selected = service.matches(&pod.metadata.labels, &[]);
        // A Service with more has no MeshService.
        for port in service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX + 1) {
            let Some(target) = ports.find(port).filter(|target| !excluded.contains(&target.number)) else { continue };
            // The Dataplane will be refused.
            if found.len() > PORTS_MAX {
                return found;
            }
            let state = state(is_selected, pod);
            let place = *places.entry(target.number).or_insert(found.len());
            let protocol = choose_protocol(pod, service, port, facts);
            match found.get_mut(place) {
                Some(other) if rank(state) < rank(other.state) => *other = inbound(state, protocol, &target),
                Some(other) if state == other.state => {
                    other.protocol = shared_protocol(other.parsed_protocol(), protocol).to_string();
                }
                Some(_) => {}
                None => found.push(inbound(state, protocol, &target)),
            }
        }
    }
    if found.is_empty() {
        found.push(without_service(pod));
    }
    let is_unused = |port: u16| !places.contains_key(&port) && !excluded.contains(&port);
    let kept = facts
        .former_inbounds
        .iter()
        .filter(|it| it.port != RESERVED_PORT && u16::try_from(it.port).is_ok_and(is_unused));
    for inbound in kept.take(PORTS_MAX.saturating_sub(found.len())) {
        found.push(Inbound { state: InboundState::Ignored, health: Some(InboundHealth::default()), ..inbound.clone() });
    }
    found
}

/// The protocol of the port, unless callers may still use it as an HTTP port.
fn choose_protocol(
    pod: &PodView,
    service: &ServiceView,
    port: &ServicePortView,
    facts: &DataplaneFacts<'_>,
) -> Protocol {
    let wanted = protocol_of(service, port);
    if wanted.is_http() {
        return wanted;
    }
    let ObjectMeta { name, namespace, .. } = &service.metadata;
    let of_pod = service.spec.addresses().next().is_none().then(|| headless_name(&pod.metadata.name, name, namespace));
    let mut stored = [name].into_iter().chain(&of_pod).filter_map(|name| (facts.find_mesh_service)(name));
    stored.find_map(|stored| ProtocolChange::find_kept(stored, port.port)).unwrap_or(wanted)
}

fn rank(state: InboundState) -> u8 {
    match state {
        InboundState::Ready => 0,
        InboundState::NotReady => 1,
        InboundState::Ignored => 2,
    }
}

/// Callers follow the EndpointSlices of each Service instead, as long as its MeshService lists them.
fn state(is_selected: bool, pod: &PodView) -> InboundState {
    if !is_selected {
        InboundState::Ignored
    } else if pod.is_ready() {
        InboundState::Ready
    } else {
        InboundState::NotReady
    }
}

fn inbound(state: InboundState, protocol: Protocol, target: &FoundPort<'_>) -> Inbound {
    Inbound {
        port: target.number.into(),
        name: target.name.to_owned(),
        state,
        health: Some(InboundHealth { ready: state == InboundState::Ready }),
        protocol: protocol.to_string(),
        ..Inbound::default()
    }
}

/// A proxy has an inbound, also when no Service leads to its Pod.
fn without_service(pod: &PodView) -> Inbound {
    let is_ready = pod.is_ready();
    Inbound {
        port: RESERVED_PORT,
        state: if is_ready { InboundState::Ready } else { InboundState::NotReady },
        health: Some(InboundHealth { ready: is_ready }),
        protocol: Protocol::Tcp.as_str().to_owned(),
        ..Inbound::default()
    }
}
