//! Finds the routes of gateways whose backends in this zone deny all their requests.

use std::collections::BTreeMap;

use model::registry::{MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
use model::{Kri, Unapplied, UnappliedReason, sni};
use policy::Shadow;
use policy::backend::list_in_policy;
use xds::MeshView;

use crate::access::{CallerIdentity, InboundAccess, identity_of};
use crate::explain::describe_port;
use crate::explain::server::instances;

/// An error for each route and backend. Gateways without instances have no identity, and are not checked.
pub fn list_denied_routes(view: &MeshView) -> Vec<Unapplied> {
    let mut found = Vec::new();
    for gateway in view.gateways() {
        for (id, entry) in BTreeMap::from_iter(view.list_instances(gateway).map(|it| (identity_of(view, it), it))) {
            let kinds =
                [MESH_HTTP_ROUTE, MESH_TCP_ROUTE].into_iter().filter_map(|kind| view.policies().rules_for(kind));
            let routes = kinds.flat_map(|all| all.rules(&entry.subject, Shadow::Excluded).policies.to_vec());
            let mut denials = BTreeMap::new();
            for route in routes.filter(|it| it.spec.is_gateway_route) {
                let referrer = view.settings().referrer(&route.kri.namespace, None);
                let used = list_in_policy(&route).filter(|it| it.weight > 0);
                for backend in used.filter_map(|it| referrer.resolve(&it, view.policies().destinations()).ok()) {
                    let denial =
                        denials.entry(backend.kri).or_insert_with_key(|port| explain_denial(view, port, id.as_deref()));
                    found.extend(
                        denial
                            .iter()
                            .map(|why| Unapplied::new(&route.resource.key, UnappliedReason::UnresolvedReference, why)),
                    );
                }
            }
        }
    }
    found
}

fn explain_denial(view: &MeshView, backend: &Kri, spiffe_id: Option<&str>) -> Option<String> {
    let service = view.destination(backend)?;
    let port = service.port(&backend.section)?;
    let server_name = sni::server_name(&service.port_kri(port)).ok();
    let caller = CallerIdentity { spiffe_id, server_name: server_name.as_deref() };
    let denying = instances(view, service, port).into_values().find_map(|it| {
        let access = InboundAccess::all(view, it.entry).remove(&it.inbound)?.for_service(it.service);
        (!access.allows(caller)).then_some(access)
    })?;
    let (from, to) = (spiffe_id.unwrap_or("no identity"), describe_port(service, port).name);
    Some(format!("calls of the gateway ({from}) to {to} are {}", denying.decide(caller)))
}
