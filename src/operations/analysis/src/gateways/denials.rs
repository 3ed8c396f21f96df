//! Finds the backends of which an instance denies all requests of a gateway. The zone of the gateway lists its calls, and that of a backend decides.

use std::collections::{BTreeMap, BTreeSet};

use model::registry::ROUTES;
use model::{Change, Key, Kri, sni};
use policy::Shadow;
use policy::backend::list_in_policy;
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::Details;

use crate::explain::describe_port;
use crate::explain::server::instances;
use crate::permissions::{CallerIdentity, InboundAccess, identity_of};

/// The calls of a gateway to the instances of a backend in one zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayCall {
    /// The zone of those instances.
    pub zone: String,
    /// The identifier of the backend's port.
    port: String,
    spiffe_id: Option<String>,
}

/// Why a backend denies a [`GatewayCall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayDenial {
    pub message: String,
    /// Whether the call was not denied before a write.
    pub is_new: bool,
}

/// The calls of the wanted routes, each with its routes. Gateways without instances have no identity, and make none.
pub fn list_gateway_calls(view: &MeshView, is_wanted: impl Fn(&Key) -> bool) -> BTreeMap<GatewayCall, BTreeSet<Key>> {
    let mut calls = BTreeMap::<_, BTreeSet<_>>::new();
    let mut zones = BTreeMap::new();
    for gateway in view.gateways() {
        for (id, entry) in BTreeMap::from_iter(view.list_instances(gateway).map(|it| (identity_of(view, it), it))) {
            let kinds = ROUTES.into_iter().filter_map(|kind| view.policies().rules_for(kind));
            let routes = kinds.flat_map(|all| all.rules(&entry.subject, Shadow::Excluded).policies.to_vec());
            for route in routes.filter(|it| it.spec.is_gateway_route && is_wanted(&it.resource.key)) {
                let referrer = view.settings().referrer(&route.kri.namespace, None);
                let used = list_in_policy(&route).filter(|it| it.weight > 0);
                for backend in used.filter_map(|it| referrer.resolve(&it, view.policies().destinations()).ok()) {
                    let port = backend.kri.to_string();
                    for zone in zones.entry(backend.kri).or_insert_with_key(|it| list_zones(view, it)).iter().flatten()
                    {
                        let call = GatewayCall { zone: zone.clone(), port: port.clone(), spiffe_id: id.clone() };
                        calls.entry(call).or_default().insert(route.resource.key.clone());
                    }
                }
            }
        }
    }
    calls
}

/// The zones that get the calls to a port, without those for failover.
fn list_zones(view: &MeshView, backend: &Kri) -> Option<BTreeSet<String>> {
    let service = view.destination(backend)?;
    if !instances(view, service, service.port(&backend.section)?).is_empty() {
        return Some([view.settings().zone.to_string()].into());
    }
    let services = match &service.details {
        Details::Service { .. } => std::slice::from_ref(&service.kri),
        Details::MultiZone(members) => members,
        Details::External(_) => return None,
    };
    Some(services.iter().filter(|it| !it.zone.is_empty()).map(|it| it.zone.to_string()).collect())
}

/// For each call to this zone, whether it is denied. `undo` leads to the view before a write.
pub fn decide_gateway_calls(view: &MeshView, calls: &[GatewayCall], undo: &[Change]) -> Vec<Option<GatewayDenial>> {
    let mut before = None;
    let decide = |call: &GatewayCall| {
        let port = Kri::parse(&call.port)?;
        let id = call.spiffe_id.as_deref();
        let message = explain_denial(view, &port, id)?;
        let is_new =
            !undo.is_empty() && explain_denial(before.get_or_insert_with(|| view.fold(undo).0), &port, id).is_none();
        Some(GatewayDenial { message, is_new })
    };
    calls.iter().map(decide).collect()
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
    let from = spiffe_id.unwrap_or("no identity");
    let to = describe_port(service, port).name;
    Some(format!("calls of the gateway ({from}) to {to} are {}", denying.decide(caller)))
}
