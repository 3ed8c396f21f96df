//! Reads inbounds and zone listeners from a Dataplane.

use model::kinds::dataplane::{Dataplane, ListenerType};

use super::direct_access::PeerInbound;
use super::inbound::InboundListener;
use super::zone_proxy::listener::ZoneListener;

/// A valid port; `None` when it is out of range.
fn port(number: u32) -> Option<u16> {
    u16::try_from(number).ok().filter(|port| *port > 0)
}

/// The inbounds, including ignored and unready ones: their listeners are kept.
pub fn inbounds(dataplane: &Dataplane) -> Vec<InboundListener> {
    let Some(networking) = &dataplane.networking else { return Vec::new() };
    let inbound = |inbound: &model::kinds::dataplane::Inbound| {
        let address = networking.inbound_address(inbound);
        let workload = if inbound.service_address.is_empty() { address } else { &inbound.service_address };
        Some(InboundListener {
            section: inbound.section_name(),
            address: address.to_owned(),
            port: port(inbound.port)?,
            workload_address: workload.to_owned(),
            workload_port: port(inbound.workload_port())?,
            protocol: inbound.parsed_protocol(),
        })
    };
    networking.inbound.iter().filter_map(inbound).collect()
}

/// The zone listeners of a type, including unready ones.
pub fn zone_listeners(dataplane: &Dataplane, kind: ListenerType) -> Vec<ZoneListener> {
    let Some(networking) = &dataplane.networking else { return Vec::new() };
    let listener = |listener: &model::kinds::dataplane::Listener| {
        Some(ZoneListener {
            section: listener.section_name(),
            address: networking.listener_address(listener).to_owned(),
            port: port(listener.port)?,
        })
    };
    networking.listeners.iter().filter(|listener| listener.kind == kind).filter_map(listener).collect()
}

/// The inbounds for direct access by other dataplanes; `service` is the name by which they select it.
pub fn peer_inbounds<'a>(dataplane: &'a Dataplane, service: Option<&'a str>) -> impl Iterator<Item = PeerInbound<'a>> {
    let networking = dataplane.networking.as_ref();
    networking.into_iter().flat_map(move |networking| {
        networking.inbound.iter().filter_map(move |inbound| {
            Some(PeerInbound { service, address: networking.inbound_address(inbound), port: port(inbound.port)? })
        })
    })
}
