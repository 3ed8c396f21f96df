//! Meshes that other zones call, and that have lost all zone ingresses in this one.

use std::collections::BTreeMap;

use identity::token::{JoinGrant, JoinedMember};
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::registry::{DATAPLANE, MESH, MESH_ZONE_ADDRESS};
use model::{Fault, FaultReason, Key, Resource};
use store::State;

/// One error for each mesh of this zone that has a joined ingress or a MeshZoneAddress, but no connected ingress.
/// The Dataplane of a joined ingress is deleted when it stops, so only its membership shows that it is missing.
pub(super) fn list_missing(state: &State) -> Vec<Fault> {
    let mut expected = BTreeMap::new();
    for address in state.list_kind(MESH_ZONE_ADDRESS).filter(|address| address.is_local()) {
        let remedy = format!("start one, or delete the MeshZoneAddress {:?}", address.key.name);
        expected.insert(address.key.mesh.to_string(), (address.key.clone(), remedy));
    }
    for JoinedMember { name, grant, .. } in join_server::ingress_members(state) {
        if let JoinGrant::ZoneIngress { mesh, .. } = grant {
            let remedy = format!(
                "start {name:?}, or run `kumactl revoke machine {name} --mesh {mesh} --token-only` if it is gone"
            );
            expected.insert(mesh.clone(), (Key::new(DATAPLANE, &mesh, &name), remedy));
        }
    }
    expected.retain(|mesh, _| {
        state.get(&Key::global(MESH, mesh)).is_some()
            && !state.in_mesh(DATAPLANE, mesh).any(|dataplane| is_connected_ingress(state, dataplane))
    });
    let error = |(key, remedy)| {
        let message = format!("no zone ingress is connected, so calls from other zones may fail: {remedy}");
        Fault::new(&key, FaultReason::NoZoneIngress, message)
    };
    expected.into_values().map(error).collect()
}

fn is_connected_ingress(state: &State, dataplane: &Resource) -> bool {
    dataplane.spec::<Dataplane>().is_some_and(|spec| spec.has_listener(ListenerType::ZoneIngress))
        && state.is_proxy_online(&dataplane.key)
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec, Timestamp};
    use store::Txn;

    use super::*;

    #[test]
    fn only_a_joined_ingress_is_missed() {
        let mesh = || "m".to_owned();
        let mut txn =
            Txn::new().put(Key::global(MESH, "m"), Labels::new(), Spec::from_typed(serde_json::json!({})).unwrap());
        for (name, grant) in [
            ("ingress", JoinGrant::ZoneIngress { mesh: mesh(), replica: false }),
            ("web", JoinGrant::Workload { mesh: mesh(), workload: "zoneIngress".to_owned(), labels: [].into() }),
        ] {
            let member = JoinedMember {
                name: name.to_owned(),
                grant,
                token_id: String::new(),
                join_token_id: String::new(),
                secret_hash: String::new(),
                lifetime_s: 1,
                expires: Timestamp::MAX,
                follows_replicas: true,
                joined: None,
                address: None,
                serial: None,
                platform: None,
                invited_by: Vec::new(),
            };
            txn = txn.put_record(&JoinedMember::record("m", name), &member).unwrap();
        }
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        assert_eq!(
            Vec::from_iter(list_missing(&state).into_iter().map(|it| it.key)),
            [Key::new(DATAPLANE, "m", "ingress")]
        );
    }
}
