//! Listeners of zone proxies, by the Services that are labelled so.

use model::kinds::dataplane::{Listener, ListenerState, ListenerType};
use model::kinds::destination_ports::PORTS_MAX;

use super::dataplane::DataplaneError;
use super::inbounds::PodPorts;
use crate::annotations::ZONE_PROXY_TYPE;
use crate::objects::{PodView, ServiceView};

/// The listeners of a Pod. Of several Services on a port the first counts, if they agree on its type.
pub(super) fn listeners(pod: &PodView, services: &[&ServiceView]) -> Result<Vec<Listener>, DataplaneError> {
    let mut found: Vec<(&str, Listener)> = Vec::new();
    let ports = PodPorts::new(pod);
    for service in services {
        let kind = listener_type(service)?;
        for port in service.spec.ports.iter().filter(|port| port.is_tcp()) {
            // The Dataplane will be refused.
            if found.len() > PORTS_MAX {
                break;
            }
            let Some(target) = ports.find(port) else { continue };
            let number = u32::from(target.number);
            if let Some((first, listener)) = found.iter().find(|(_, listener)| listener.port == number) {
                if listener.kind != kind {
                    return Err(DataplaneError::ConflictingListeners {
                        port: number,
                        services: [(*first).to_owned(), service.metadata.name.clone()],
                    });
                }
                continue;
            }
            let state = if pod.is_ready() { ListenerState::Ready } else { ListenerState::NotReady };
            let listener = Listener {
                kind,
                address: pod.status.pod_ip.clone(),
                port: number,
                name: port.section_name(),
                state,
                advertised: None,
            };
            found.push((&service.metadata.name, listener));
        }
    }
    Ok(found.into_iter().map(|(_, listener)| listener).collect())
}

fn listener_type(service: &ServiceView) -> Result<ListenerType, DataplaneError> {
    match service.metadata.labels.get(ZONE_PROXY_TYPE).map(String::as_str) {
        Some("ingress") => Ok(ListenerType::ZoneIngress),
        Some("egress") => Ok(ListenerType::ZoneEgress),
        other => Err(DataplaneError::ZoneProxyType {
            service: format!("{}/{}", service.metadata.namespace, service.metadata.name),
            value: other.unwrap_or_default().to_owned(),
        }),
    }
}
