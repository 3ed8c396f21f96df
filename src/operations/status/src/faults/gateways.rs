//! Gateways that have no connected instance, and policies that apply to no listener.

use std::sync::Arc;

use analysis::gateways::StoredGateways;
use identity::token::{JoinGrant, JoinedMember};
use model::FaultReason::{NoGatewayInstance, UnresolvedReference};
use model::kri::display_name;
use model::labels::Site;
use model::registry::{DATAPLANE, KINDS, MESH_GATEWAY};
use model::{Fault, Key, Resource};
use policy::Policy;
use policy::warnings::explain_unattached;
use store::State;

/// The own MeshGateways of a control plane, and in a zone also those of the global one that should run there.
pub(super) fn list_offline(state: &State, site: &Site) -> Vec<Fault> {
    let mut found = Vec::new();
    for first in state.first_in_each_mesh(MESH_GATEWAY) {
        let gateways = StoredGateways::new(|kind| state.in_mesh(kind, &first.mesh), |key| state.is_proxy_online(key));
        found.extend(gateways.list_offline().filter_map(|(gateway, dataplane)| {
            let message = if site.is_origin_of(&gateway.meta.labels) {
                "no instance is connected, so its clients may get no answer".to_owned()
            } else {
                let zone = site.zone()?;
                let remedy = suggest_start(state, gateway, dataplane)?;
                format!("no instance is connected in zone {zone}, so its clients there may get no answer: {remedy}")
            };
            Some(Fault::new(&gateway.key, NoGatewayInstance, message))
        }));
    }
    found
}

/// `None` if this zone knows no instance. The Dataplane of a machine is deleted when it stops, but its membership stays.
fn suggest_start(state: &State, gateway: &Resource, dataplane: Option<&Resource>) -> Option<String> {
    let mesh = &gateway.key.mesh;
    let grant = JoinGrant::Gateway { mesh: mesh.to_string(), gateway: display_name(gateway).to_owned() };
    // A connected member serves a MeshGateway of this zone with the same name.
    let is_offline = |name: &str| !state.is_proxy_online(&Key::new(DATAPLANE, mesh, name));
    Some(match join_server::gateway_members(state).find(|it| it.grant == grant && is_offline(&it.name)) {
        Some(JoinedMember { name, .. }) => {
            format!(
                "start {name:?}, or run `kumactl revoke machine {name} --mesh {mesh} --token-only` in that zone if it is gone"
            )
        }
        None => format!("start {:?}, or delete its Dataplane if it is gone", dataplane?.key.name),
    })
}

/// The policies of a global control plane that apply to no listener in any zone. The view of a zone reports its own.
pub(crate) fn list_unattached_policies(state: &State, site: &Site, is_wanted: impl Fn(&Key) -> bool) -> Vec<Fault> {
    let kinds = KINDS.iter().filter(|kind| kind.is_policy && site.zone().is_none());
    let own = kinds
        .flat_map(|kind| state.list_kind(*kind))
        .filter(|it| is_wanted(&it.key) && site.is_origin_of(&it.meta.labels));
    let found = own.filter(|it| it.spec.json().contains(MESH_GATEWAY.name)).filter_map(|resource| {
        let policy = Arc::new(Policy::read(resource).ok().filter(|it| !it.shadow)?);
        let why = explain_unattached(&policy, state.in_mesh(MESH_GATEWAY, &resource.key.mesh))?;
        Some(Fault::new(&resource.key, UnresolvedReference, why))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use model::labels::{GATEWAY, ORIGIN, ORIGIN_GLOBAL};
    use model::{Kind, Labels, Timestamp};
    use serde_json::{Value, json};
    use store::Txn;

    use super::*;

    fn put(state: &mut State, kind: Kind, label: Option<(&str, &str)>, spec: Value) {
        let labels = Labels::from_iter(label.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let txn = Txn::new().put(Key::new(kind, "m", "edge"), labels, kind.codec.admit(spec).unwrap());
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
    }

    #[test]
    fn a_zone_misses_a_global_gateway_only_if_it_has_an_instance() {
        let count =
            |state: &State| [Site::Global, Site::universal_zone("east")].map(|site| list_offline(state, &site).len());
        let mut state = State::new();
        let spec = json!({"conf": {"listeners": [{"port": 80, "protocol": "HTTP"}]}});
        put(&mut state, MESH_GATEWAY, None, spec.clone());
        assert_eq!(count(&state), [1, 1]);
        put(&mut state, MESH_GATEWAY, Some((ORIGIN, ORIGIN_GLOBAL)), spec);
        assert_eq!(count(&state), [1, 0]);
        put(&mut state, DATAPLANE, Some((GATEWAY, "edge")), json!({"networking": {"address": "10.0.0.1"}}));
        assert_eq!(count(&state), [1, 1]);
    }
}
