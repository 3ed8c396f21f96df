//! The destinations whose requests a route takes over.

use model::labels;
use serde_json::{Value, json};

use super::backends::{RouteFacts, mesh_service_ref};
use super::route_objects::{GATEWAY_GROUP, KUMA_GROUP, ParentObject};

/// What becomes of a parent.
pub(super) enum Attachment {
    /// Another controller looks after it.
    Foreign,
    /// The route cannot be attached, and why.
    Refused(String),
    /// The route is attached.
    Attached {
        /// Tells the parent from others.
        name: String,
        /// The proxies that the route applies to.
        target: Value,
        /// The ports whose requests it takes over.
        to: Vec<Value>,
    },
}

/// Attaches a route to one of its parents.
pub(super) fn attach(parent: &ParentObject, route_namespace: &str, facts: &RouteFacts<'_>) -> Attachment {
    let namespace = parent.namespace.as_deref().unwrap_or(route_namespace);
    let name = format!("{namespace}/{}", parent.name);
    let group = parent.group.as_deref().unwrap_or(GATEWAY_GROUP);
    let (kind, ports, display_name) = match (group, parent.kind.as_deref()) {
        ("" | GATEWAY_GROUP, Some("Service")) => {
            let Some(service) = facts.service(namespace, &parent.name) else {
                return Attachment::Refused(format!("Service {name:?} does not exist"));
            };
            if service.spec.cluster_ip == "None" {
                return Attachment::Refused(format!("Service {name:?} has no MeshService to attach to"));
            }
            let ports = service.spec.ports.iter().map(|port| (u32::from(port.port), port.section_name()));
            ("Service", ports.collect::<Vec<_>>(), parent.name.as_str())
        }
        (KUMA_GROUP, Some("MeshService")) => {
            let Some(service) = facts.mesh_service(namespace, &parent.name) else {
                return Attachment::Refused(format!("MeshService {name:?} does not exist"));
            };
            let ports = service.spec.ports.iter().map(|port| (port.number(), port.section_name()));
            ("MeshService", ports.collect(), service.display_name())
        }
        _ => return Attachment::Foreign,
    };
    let is_meant = |(number, section): &(u32, String)| {
        parent.port.is_none_or(|port| u32::from(port) == *number)
            && parent.section_name.as_ref().is_none_or(|wanted| wanted == section)
    };
    let to: Vec<_> = ports
        .iter()
        .filter(|port| is_meant(port))
        .map(|(_, section)| mesh_service_ref(display_name, namespace, Some(section)))
        .collect();
    if to.is_empty() && (parent.port.is_some() || parent.section_name.is_some()) {
        return Attachment::Refused(format!("{kind} {name:?} has no port matching the parentRef"));
    }
    // The owner of a destination routes for everybody, anybody else only for the proxies of their own namespace.
    let target = if namespace == route_namespace {
        json!({"kind": "Mesh"})
    } else {
        json!({"kind": "Dataplane", "labels": {labels::NAMESPACE: route_namespace}})
    };
    let infix = if kind == "Service" { "" } else { "meshservice-" };
    Attachment::Attached { name: format!("{infix}{}.{namespace}", parent.name), target, to }
}
