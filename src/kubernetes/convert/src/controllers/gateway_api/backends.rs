//! Destinations of rules: Services and MeshServices, as far as the route may use them.

use std::sync::Arc;

use model::kinds::protocol::Protocol;
use model::labels;
use serde_json::{Value, json};

use super::conditions::ReferenceError;
use super::gateways::{BackendTlsPolicy, ListenerParent};
use super::route_objects::{
    BackendObject, HttpRouteView, KUMA_GROUP, MeshServiceView, ParentObject, ReferenceGrantView,
};
use crate::objects::{ObjectMeta, ServiceView};

/// No MeshService has this name, because of its dot. Requests for it fail.
const NO_BACKEND: &str = "see-the-status-of-the-route.invalid";

/// The objects that a route refers to: at least those with the names of [`super::HttpRouteView::references`].
#[derive(Clone, Copy, Debug, Default)]
pub struct RouteFacts<'a> {
    /// Services.
    pub services: &'a [ServiceView],
    /// The MeshServices of its mesh.
    pub mesh_services: &'a [MeshServiceView],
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
    mesh_service_ref(NO_BACKEND, &route.metadata.namespace, None)
}

/// A reference to a MeshService by the labels that it has in every zone.
pub(super) fn mesh_service_ref(name: &str, namespace: &str, section: Option<&str>) -> Value {
    let mut reference =
        json!({"kind": "MeshService", "labels": {labels::DISPLAY_NAME: name, labels::NAMESPACE: namespace}});
    if let Some(section) = section {
        reference["sectionName"] = section.into();
    }
    reference
}

impl<'a> RouteFacts<'a> {
    pub(super) fn service(&self, namespace: &str, name: &str) -> Option<&'a ServiceView> {
        self.services.iter().find(|service| is_called(&service.metadata, namespace, name))
    }

    pub(super) fn mesh_service(&self, namespace: &str, name: &str) -> Option<&'a MeshServiceView> {
        self.mesh_services.iter().find(|service| is_called(&service.metadata, namespace, name))
    }

    /// The protocol that proxies use for a port of a Service or MeshService, or for its only port.
    pub(super) fn protocol(&self, namespace: &str, name: &str, port: Option<u32>) -> Result<Protocol, ReferenceError> {
        let missing = |why: &str| ReferenceError::new("BackendNotFound", format!("\"{namespace}/{name}\" {why}"));
        let Some(service) = self.mesh_service(namespace, name) else {
            return Err(missing("has no MeshService: it needs a cluster IP, and must be in the mesh of the route"));
        };
        let found = match (port, service.spec.ports.as_slice()) {
            (Some(port), _) => service.spec.port_by_number(port),
            (None, [only]) => Some(only),
            (None, _) => None,
        };
        found.map(|port| port.protocol()).ok_or_else(|| missing("must be referred to with one of its TCP ports"))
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
        let (group, kind) =
            (backend.group.as_deref().unwrap_or_default(), backend.kind.as_deref().unwrap_or("Service"));
        let nothing = |error| (no_backend(route), Some(error));
        if !matches!((group, kind), ("", "Service") | (KUMA_GROUP, "MeshService")) {
            let error = ReferenceError::new("InvalidKind", "backend reference must be Service or MeshService");
            return nothing(error);
        }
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
        let (display_name, section) = if kind == "Service" {
            let Some(port) = backend.port else {
                let message = "backend reference to Service must include a port";
                return nothing(ReferenceError::new("InvalidKind", message));
            };
            let Some(service) = self.service(namespace, &backend.name) else { return nothing(missing()) };
            let found = service.spec.ports.iter().find(|own| own.port == port);
            (service.metadata.name.as_str(), found.map(|found| found.section_name()))
        } else {
            let Some(service) = self.mesh_service(namespace, &backend.name) else { return nothing(missing()) };
            let Some(port) = backend.port else {
                return (mesh_service_ref(service.display_name(), namespace, None), None);
            };
            (service.display_name(), service.spec.port_by_number(port.into()).map(|found| found.section_name()))
        };
        let port = backend.port.unwrap_or_default();
        let error = section
            .is_none()
            .then(|| ReferenceError::new("BackendNotFound", format!("{kind} {name:?} does not have a port {port}")));
        (mesh_service_ref(display_name, namespace, Some(&section.unwrap_or_else(|| port.to_string()))), error)
    }
}

fn is_called(meta: &ObjectMeta, namespace: &str, name: &str) -> bool {
    meta.namespace == namespace && meta.name == name
}
