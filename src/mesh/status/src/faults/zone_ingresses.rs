//! Meshes that other zones call, and that have lost all zone ingresses in this one.

use std::collections::BTreeMap;

use identity::token::{JoinGrant, JoinedMember};
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_ZONE_ADDRESS};
use model::{Key, Resource, Unapplied, UnappliedReason};
use store::State;

/// One error for each mesh of this zone that has a joined ingress or a MeshZoneAddress, but no connected ingress.
/// The Dataplane of a joined ingress is deleted when it stops, so only its membership shows that it is missing.
pub(super) fn missing(state: &State) -> Vec<Unapplied> {
    let mut expected = BTreeMap::new();
    for address in state.list_kind(MESH_ZONE_ADDRESS).filter(|address| address.is_local()) {
        let remedy = format!("start one, or delete the MeshZoneAddress {:?}", address.key.name);
        expected.insert(address.key.mesh.to_string(), (address.key.clone(), remedy));
    }
    for JoinedMember { name, grant, .. } in state.list_kind(CONFIG).filter_map(|record| JoinedMember::read(record)) {
        if let JoinGrant::ZoneIngress { mesh, .. } = grant {
            let remedy = format!("start {name:?}, or run `kumactl revoke machine {name} --mesh {mesh}` if it is gone");
            expected.insert(mesh.clone(), (Key::new(DATAPLANE, &mesh, &name), remedy));
        }
    }
    expected.retain(|mesh, _| {
        state.get(&Key::global(MESH, mesh)).is_some()
            && !state.in_mesh(DATAPLANE, mesh).any(|dataplane| is_connected_ingress(state, dataplane))
    });
    let error = |(key, remedy)| {
        let message = format!("no zone ingress is connected, so calls from other zones may fail: {remedy}");
        Unapplied::new(&key, UnappliedReason::NoZoneIngress, message)
    };
    expected.into_values().map(error).collect()
}

fn is_connected_ingress(state: &State, dataplane: &Resource) -> bool {
    dataplane.spec::<Dataplane>().is_some_and(|spec| spec.has_listener(ListenerType::ZoneIngress))
        && state
            .spec(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.key.clone() })
            .is_some_and(DataplaneInsight::is_online)
}
