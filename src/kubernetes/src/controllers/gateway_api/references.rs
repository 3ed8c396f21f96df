//! Which objects a route depends on, so that it is converted again only when one of them has changed.

use std::collections::BTreeSet;

use super::backends::RouteFacts;
use super::route_objects::HttpRouteView;

/// What routes read of some objects. If it is equal, so is their outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FactsSummary {
    services: Vec<(Destination, bool)>,
    mesh_services: Vec<(Destination, String)>,
    /// Their resource versions.
    grants: Vec<String>,
}

/// Namespace, name, and the number and the name of each port.
type Destination = (String, String, Vec<(u32, String)>);

impl HttpRouteView {
    /// Namespace and name of each parent, backend and mirror.
    pub fn references(&self) -> BTreeSet<(&str, &str)> {
        let parents = self.spec.parent_refs.iter().map(|parent| (parent.namespace.as_deref(), &*parent.name));
        let rules = || self.spec.rules.iter();
        let backends = rules().flat_map(|rule| &rule.backend_refs).map(|to| (to.namespace.as_deref(), &*to.name));
        let mirrors = rules().flat_map(|rule| &rule.filters).filter_map(|filter| {
            let backend = &filter["requestMirror"]["backendRef"];
            Some((backend["namespace"].as_str(), backend["name"].as_str()?))
        });
        let all = parents.chain(backends).chain(mirrors);
        all.map(|(namespace, name)| (namespace.unwrap_or(&self.metadata.namespace), name)).collect()
    }
}

impl RouteFacts<'_> {
    /// What routes read of them. Labels and the status of a service change often, and are not a part of it.
    pub fn summary(&self) -> FactsSummary {
        let services = self.services.iter().map(|service| {
            let ports = service.spec.ports.iter().map(|port| (port.port.into(), port.section_name())).collect();
            (
                (service.metadata.namespace.clone(), service.metadata.name.clone(), ports),
                service.spec.cluster_ip == "None",
            )
        });
        let mesh_services = self.mesh_services.iter().map(|service| {
            let ports = service.spec.ports.iter().map(|port| (port.number(), port.section_name())).collect();
            (
                (service.metadata.namespace.clone(), service.metadata.name.clone(), ports),
                service.display_name().to_owned(),
            )
        });
        let grants = self.grants.iter().map(|grant| grant.metadata.resource_version.clone());
        FactsSummary { services: services.collect(), mesh_services: mesh_services.collect(), grants: grants.collect() }
    }
}
