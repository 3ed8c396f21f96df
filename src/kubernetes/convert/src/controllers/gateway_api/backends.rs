//! Destinations of rules: Services and the services of the mesh, as far as the route may use them.

use std::sync::Arc;

use model::kinds::protocol::Protocol;
use model::registry::MESH_SERVICE;
use model::{Kind, labels};
use serde_json::{Value, json};

use super::conditions::ReferenceError;
use super::destinations::{DESTINATION_KINDS, RouteDestination};
use super::gateways::{BackendTlsPolicy, ListenerParent};
use super::route_objects::{BackendObject, HttpRouteView, KUMA_GROUP, ParentObject, ReferenceGrantView};
use crate::objects::ServiceView;

/// No MeshService has this name, because of its dot. Requests for it fail.
const NO_BACKEND: &str = "see-the-status-of-the-route.invalid";

/// The objects that a route refers to: at least those with the names of [`super::HttpRouteView::references`].
#[derive(Clone, Copy, Debug, Default)]
pub struct RouteFacts<'a> {
    /// Services.
    pub services: &'a [ServiceView],
    /// The stored destinations of its mesh.
    pub destinations: &'a [RouteDestination],
    /// The permissions of their namespaces for routes of other namespaces.
    pub grants: &'a [ReferenceGrantView],
    /// The names of all meshes.
    pub meshes: &'a [&'a str],
    /// For an HTTPRoute: the parents that have accepted a GRPCRoute of its namespace.
    pub grpc_parents: &'a [ParentObject],
    /// Our Gateways and ListenerSets.
    pub gateways: &'a [Arc<ListenerParent>],
    /// The BackendTLSPolicies of the Services.
    pub tls_policies: &'a [BackendTlsPolicy],
}

/// Whose requests to a parent a route applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RouteRole {
    /// The parent is in the namespace of the route: those of all clients.
    Producer,
    /// Those from the namespace of the route.
    Consumer,
    /// Those of the clients of a Gateway.
    Gateway,
}

impl RouteRole {
    pub(super) fn for_parent(parent: &ParentObject, route_namespace: &str) -> Self {
        if parent.namespace.as_deref().is_none_or(|own| own == route_namespace) {
            Self::Producer
        } else {
            Self::Consumer
        }
    }
}

/// A backend whose requests fail.
pub(super) fn no_backend(route: &HttpRouteView) -> Value {
    refer_to_service(&route.metadata.namespace, NO_BACKEND)
}

/// A reference to the MeshService of a Service, by the labels that it has in every zone. It need not exist yet.
pub(super) fn refer_to_service(namespace: &str, name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {labels::DISPLAY_NAME: name, labels::NAMESPACE: namespace}})
}

impl BackendObject {
    /// The kind of the stored destination; `None` if the backend has a kind that is not supported.
    pub(super) fn find_stored_kind(&self) -> Option<Kind> {
        match (self.group.as_deref().unwrap_or_default(), self.kind.as_deref().unwrap_or("Service")) {
            ("", "Service") => Some(MESH_SERVICE),
            (KUMA_GROUP, name) => DESTINATION_KINDS.into_iter().find(|kind| kind.name == name),
            _ => None,
        }
    }
}

impl<'a> RouteFacts<'a> {
    pub(super) fn service(&self, namespace: &str, name: &str) -> Option<&'a ServiceView> {
        self.services.iter().find(|it| it.metadata.namespace == namespace && it.metadata.name == name)
    }

    pub(super) fn destination(&self, kind: Kind, namespace: &str, name: &str) -> Option<&'a RouteDestination> {
        self.destinations.iter().find(|it| it.kind == kind && it.namespace == namespace && it.name == name)
    }

    /// The protocol that proxies use for a port of a stored destination, or for its only port.
    pub(super) fn protocol(
        &self,
        kind: Kind,
        (namespace, name): (&str, &str),
        port: Option<u32>,
    ) -> Result<Protocol, ReferenceError> {
        let missing = |why: &str| ReferenceError::new("BackendNotFound", format!("\"{namespace}/{name}\" {why}"));
        let Some(destination) = self.destination(kind, namespace, name) else {
            return Err(missing("has no MeshService: it needs a cluster IP, and must be in the mesh of the route"));
        };
        if destination.is_hidden {
            return Err(missing(&format!(
                "gets no requests, because an older {kind} has its {}",
                labels::DISPLAY_NAME
            )));
        }
        let found = destination.find_port(port);
        found.map(|port| port.protocol).ok_or_else(|| missing("must be referred to with one of its TCP ports"))
    }

    /// The destination of a rule, and what is wrong with it. Requests for a destination that cannot be used fail.
    pub(super) fn resolve(
        &self,
        route: &HttpRouteView,
        role: RouteRole,
        backend: &BackendObject,
    ) -> (Value, Option<ReferenceError>) {
        let route_namespace = route.metadata.namespace.as_str();
        let namespace = backend.namespace.as_deref().unwrap_or(route_namespace);
        let group = backend.group.as_deref().unwrap_or_default();
        let kind = backend.kind.as_deref().unwrap_or("Service");
        let nothing = |error| (no_backend(route), Some(error));
        let Some(stored_kind) = backend.find_stored_kind() else {
            let message = "backend reference must be Service, MeshService, MeshMultiZoneService or MeshExternalService";
            return nothing(ReferenceError::new("InvalidKind", message));
        };
        let name = format!("{namespace}/{}", backend.name);
        // A producer would call the backend with the identities of its clients. A consumer uses only its own.
        let is_granted = |grant: &ReferenceGrantView| {
            grant.permits((route.kind.name(), route_namespace), (group, kind), (namespace, &backend.name))
        };
        if role != RouteRole::Consumer && namespace != route_namespace && !self.grants.iter().any(is_granted) {
            let kind = if group.is_empty() { kind.to_owned() } else { format!("{kind}.{group}") };
            let message = format!("backend reference to {kind} {name:?} is not permitted by any ReferenceGrant");
            return nothing(ReferenceError::new("RefNotPermitted", message));
        }
        let missing = || {
            let message = format!("backend reference references a non-existent {kind} {name:?}");
            ReferenceError::new("BackendNotFound", message)
        };
        let port = backend.port.map(u32::from);
        let (reference, has_port) = if kind == "Service" {
            let Some(port) = backend.port else {
                let message = "backend reference to Service must include a port";
                return nothing(ReferenceError::new("InvalidKind", message));
            };
            let Some(service) = self.service(namespace, &backend.name) else { return nothing(missing()) };
            let found = service.spec.ports.iter().find(|own| own.port == port);
            let mut reference = refer_to_service(namespace, &backend.name);
            reference["sectionName"] = found.map_or_else(|| port.to_string(), |found| found.section_name()).into();
            // The MeshService gets a new name of the port before or after the route.
            reference["port"] = port.into();
            (reference, found.is_some())
        } else {
            let Some(found) = self.destination(stored_kind, namespace, &backend.name) else {
                return nothing(missing());
            };
            (found.build_port_reference(port), found.find_port(port).is_some())
        };
        let message = port.filter(|_| !has_port).map(|port| format!("{kind} {name:?} does not have a port {port}"));
        (reference, message.map(|message| ReferenceError::new("BackendNotFound", message)))
    }
}
