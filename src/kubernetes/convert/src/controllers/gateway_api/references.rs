//! Which objects a route depends on, so that it is converted again only when one of them has changed.

use std::collections::BTreeSet;

use model::kinds::destination_ports::PORTS_MAX;

use super::route_objects::HttpRouteView;
use crate::objects::{ObjectMeta, ServicePortView, ServiceSpec, ServiceView};

/// The fields of a Service that decide the outcome of routes. Its labels and its status change often, and do not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteTarget {
    lacks_cluster_ip: bool,
    /// Number and name of each port.
    ports: Vec<(u16, String)>,
}

impl RouteTarget {
    pub fn from_service(ServiceView { spec, .. }: &ServiceView) -> Self {
        let ports = routed_ports(spec).map(|port| (port.port, port.section_name())).collect();
        Self { lacks_cluster_ip: spec.cluster_ip == "None", ports }
    }
}

/// A copy of what routes read of a Service; `None` if it has too many ports for a MeshService.
pub fn read_by_routes(ServiceView { metadata, spec, .. }: &ServiceView) -> Option<ServiceView> {
    let ports: Vec<_> = routed_ports(spec).cloned().collect();
    (ports.len() <= PORTS_MAX).then(|| ServiceView {
        metadata: ObjectMeta {
            name: metadata.name.clone(),
            namespace: metadata.namespace.clone(),
            ..Default::default()
        },
        spec: ServiceSpec { ports, cluster_ip: spec.cluster_ip.clone(), ..Default::default() },
        ..Default::default()
    })
}

/// The ports that routes can name, and at most one too many. Only those for TCP count against the limit, as in a MeshService.
fn routed_ports(spec: &ServiceSpec) -> impl Iterator<Item = &ServicePortView> {
    spec.ports.iter().filter(|port| spec.ports.len() <= PORTS_MAX || port.is_tcp()).take(PORTS_MAX + 1)
}

impl HttpRouteView {
    /// Namespace and name of each parent, backend, mirror and authorization service.
    pub fn references(&self) -> BTreeSet<(&str, &str)> {
        let parents = self.spec.parent_refs.iter().map(|parent| (parent.namespace.as_deref(), &*parent.name));
        let rules = || self.spec.rules.iter();
        let backends = rules().flat_map(|rule| &rule.backend_refs).map(|to| (to.namespace.as_deref(), &*to.name));
        let of_backends = rules().flat_map(|rule| &rule.backend_refs).flat_map(|backend| &backend.filters);
        let of_filters = rules().flat_map(|rule| &rule.filters).chain(of_backends).filter_map(|filter| {
            let backend = &filter.get("requestMirror").or(filter.get("externalAuth"))?["backendRef"];
            Some((backend["namespace"].as_str(), backend["name"].as_str()?))
        });
        let all = parents.chain(backends).chain(of_filters);
        all.map(|(namespace, name)| (namespace.unwrap_or(&self.metadata.namespace), name)).collect()
    }
}
