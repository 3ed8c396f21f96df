//! The destinations whose requests a route takes over.

use model::kinds::protocol::Protocol;
use model::registry::MESH_SERVICE;
use serde_json::Value;

use super::backends::{RouteFacts, RouteRole, refer_to_service};
use super::conditions::{ReferenceError, refuse_fields};
use super::route_objects::{GATEWAY_GROUP, KUMA_GROUP, ParentObject};

/// A parent that a route is attached to.
pub(super) struct Attachment<'a> {
    /// Unique among the parents of a route.
    pub(super) id: String,
    namespace: &'a str,
    name: &'a str,
    /// The `targetRef` of its MeshService, without a port.
    pub(super) reference: Value,
    pub(super) role: RouteRole,
    /// Number and name of the ports whose requests it takes over.
    pub(super) ports: Vec<(u32, String)>,
}

impl Attachment<'_> {
    /// Leaves ports to the GRPCRoutes that are attached to them: the two kinds must not be merged. Returns a message if it did.
    pub(super) fn yield_to_grpc(&mut self, route_namespace: &str, facts: &RouteFacts<'_>) -> Option<String> {
        let rivals = facts.grpc_parents.iter().filter_map(|parent| attach(parent, route_namespace, facts)?.ok());
        let same = rivals.filter(|rival| (rival.namespace, rival.name) == (self.namespace, self.name));
        let taken: Vec<_> = same.flat_map(|rival| rival.ports).collect();
        let lost: Vec<_> = self.ports.extract_if(.., |port| taken.contains(port)).map(|(number, _)| number).collect();
        (!lost.is_empty()).then(|| format!("a GRPCRoute has precedence on the ports {lost:?}"))
    }

    /// The ports on which the route has an effect, with their protocols. Fails if there is none.
    pub(super) fn http_ports(&self, facts: &RouteFacts<'_>) -> Result<Vec<(u32, Protocol)>, ReferenceError> {
        if facts.destination(MESH_SERVICE, self.namespace, self.name).is_some_and(|it| it.is_only_for_gateways) {
            let message =
                format!("\"{}/{}\" is not in the mesh, so only Gateways route to it", self.namespace, self.name);
            return Err(ReferenceError::new("NoMatchingParent", message));
        }
        let mut found = Vec::new();
        let mut error = ReferenceError::not_http(self.namespace, self.name);
        for (number, _) in &self.ports {
            match facts.protocol(MESH_SERVICE, (self.namespace, self.name), Some(*number)) {
                Ok(protocol) => found.extend(protocol.is_http().then_some((*number, protocol))),
                Err(missing) => error = missing,
            }
        }
        if found.is_empty() { Err(ReferenceError::new("NoMatchingParent", error.message)) } else { Ok(found) }
    }
}

/// Attaches a route to one of its parents, or says why not. `None` if the parent belongs to another controller.
pub(super) fn attach<'a>(
    parent: &'a ParentObject,
    route_namespace: &'a str,
    facts: &RouteFacts<'a>,
) -> Option<Result<Attachment<'a>, ReferenceError>> {
    let refused = |message: String| Some(Err(ReferenceError::new("NoMatchingParent", message)));
    let namespace = parent.namespace.as_deref().unwrap_or(route_namespace);
    let name = format!("{namespace}/{}", parent.name);
    let group = parent.group.as_deref().unwrap_or(GATEWAY_GROUP);
    let (kind, ports, reference) = match (group, parent.kind.as_deref()) {
        ("" | "core" | GATEWAY_GROUP, Some("Service")) => {
            let Some(service) = facts.service(namespace, &parent.name) else {
                return refused(format!("Service {name:?} does not exist"));
            };
            if service.spec.cluster_ip == "None" {
                return refused(format!("Service {name:?} has no MeshService to attach to"));
            }
            let ports = service.spec.ports.iter().map(|port| (u32::from(port.port), port.section_name()));
            ("Service", ports.collect::<Vec<_>>(), refer_to_service(namespace, &parent.name))
        }
        (KUMA_GROUP, Some("MeshService")) => {
            let Some(service) = facts.destination(MESH_SERVICE, namespace, &parent.name) else {
                return refused(format!("MeshService {name:?} does not exist"));
            };
            let ports = service.ports.iter().map(|port| (port.number, port.section.clone()));
            ("MeshService", ports.collect(), service.build_reference())
        }
        _ => return None,
    };
    let is_meant = |(number, section): &(u32, String)| {
        parent.port.is_none_or(|port| u32::from(port) == *number)
            && parent.section_name.as_ref().is_none_or(|wanted| wanted == section)
    };
    let ports: Vec<_> = ports.into_iter().filter(is_meant).collect();
    if ports.is_empty() {
        return refused(format!("{kind} {name:?} has no port matching the parentRef"));
    }
    if let Err(error) = refuse_fields("parentRef", &parent.other) {
        return Some(Err(error));
    }
    let role = RouteRole::for_parent(parent, route_namespace);
    let infix = if kind == "Service" { "" } else { "meshservice-" };
    let id = format!("{infix}{}.{namespace}", parent.name);
    Some(Ok(Attachment { id, namespace, name: &parent.name, reference, role, ports }))
}
