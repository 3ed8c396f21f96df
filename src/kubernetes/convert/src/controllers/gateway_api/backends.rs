//! Destinations of rules: Services and MeshServices, as far as the route may use them.

use model::labels;
use serde_json::{Value, json};

use super::route_objects::{
    BackendObject, GATEWAY_GROUP, HttpRouteView, KUMA_GROUP, MeshServiceView, ReferenceGrantView,
};
use crate::objects::{ObjectMeta, ServiceView};

/// No MeshService has this name, because of its dot. Requests for it fail.
const NOT_PERMITTED: &str = "not-permitted.invalid";

/// The objects that a route refers to: at least those with the names of [`super::HttpRouteView::references`].
#[derive(Clone, Copy, Debug)]
pub struct RouteFacts<'a> {
    /// Services.
    pub services: &'a [ServiceView],
    /// MeshServices.
    pub mesh_services: &'a [MeshServiceView],
    /// The permissions of their namespaces for routes of other namespaces.
    pub grants: &'a [ReferenceGrantView],
    /// The names of all meshes.
    pub meshes: &'a [&'a str],
}

/// What is wrong with a reference.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReferenceError {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl ReferenceError {
    pub(super) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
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

    /// The destination of a rule, and what is wrong with it. Requests for a destination that cannot be used fail.
    pub(super) fn resolve(&self, route: &HttpRouteView, backend: &BackendObject) -> (Value, Option<ReferenceError>) {
        let route_namespace = route.metadata.namespace.as_str();
        let namespace = backend.namespace.as_deref().unwrap_or(route_namespace);
        let (group, kind) =
            (backend.group.as_deref().unwrap_or_default(), backend.kind.as_deref().unwrap_or("Service"));
        let nothing = |fault| (mesh_service_ref(NOT_PERMITTED, route_namespace, None), Some(fault));
        if !matches!((group, kind), ("", "Service") | (KUMA_GROUP, "MeshService")) {
            let fault = ReferenceError::new("InvalidKind", "backend reference must be Service or MeshService");
            return nothing(fault);
        }
        let name = format!("{namespace}/{}", backend.name);
        if namespace != route_namespace && !self.is_granted(route, namespace, group, kind, &backend.name) {
            let kind = if group.is_empty() { kind.to_owned() } else { format!("{kind}.{group}") };
            let message = format!("backend reference to {kind} {name:?} is not permitted by any ReferenceGrant");
            return nothing(ReferenceError::new("RefNotPermitted", message));
        }
        // A MeshService of this name may exist all the same, and a grant is for one kind.
        let unresolved = |fault| {
            if namespace == route_namespace {
                (mesh_service_ref(&backend.name, namespace, None), Some(fault))
            } else {
                nothing(fault)
            }
        };
        let missing = || {
            let message = format!("backend reference references a non-existent {kind} {name:?}");
            ReferenceError::new("BackendNotFound", message)
        };
        let (display_name, section) = if kind == "Service" {
            let Some(port) = backend.port else {
                let message = "backend reference to Service must include a port";
                return unresolved(ReferenceError::new("InvalidKind", message));
            };
            let Some(service) = self.service(namespace, &backend.name) else { return unresolved(missing()) };
            let found = service.spec.ports.iter().find(|own| own.port == port);
            (service.metadata.name.as_str(), found.map(|found| found.section_name()))
        } else {
            let Some(service) = self.mesh_service(namespace, &backend.name) else { return unresolved(missing()) };
            let Some(port) = backend.port else {
                return (mesh_service_ref(service.display_name(), namespace, None), None);
            };
            (service.display_name(), service.spec.port_by_number(port.into()).map(|found| found.section_name()))
        };
        let port = backend.port.unwrap_or_default();
        let fault = section
            .is_none()
            .then(|| ReferenceError::new("BackendNotFound", format!("{kind} {name:?} does not have a port {port}")));
        (mesh_service_ref(display_name, namespace, Some(&section.unwrap_or_else(|| port.to_string()))), fault)
    }

    fn is_granted(&self, from: &HttpRouteView, namespace: &str, group: &str, kind: &str, name: &str) -> bool {
        let mut grants = self.grants.iter().filter(|grant| grant.metadata.namespace == namespace);
        grants.any(|grant| {
            let mut sources = grant.spec.from.iter();
            let mut targets = grant.spec.to.iter();
            sources.any(|own| {
                own.group == GATEWAY_GROUP && own.kind == from.kind.name() && own.namespace == from.metadata.namespace
            }) && targets
                .any(|own| own.group == group && own.kind == kind && own.name.as_ref().is_none_or(|own| own == name))
        })
    }
}

fn is_called(meta: &ObjectMeta, namespace: &str, name: &str) -> bool {
    meta.namespace == namespace && meta.name == name
}
