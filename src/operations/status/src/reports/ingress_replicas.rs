//! The zone ingresses that run a replica. They are not members of the group, so their insights describe them.

use api_types::IngressReplicaStatus;
use model::Key;
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::dataplane_insight::{DataplaneInsight, FEATURE_REPLICA};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use store::State;

/// The zone ingresses of all meshes that run a replica, connected or not.
pub fn list_ingress_replicas(state: &State) -> Vec<IngressReplicaStatus> {
    let found = state.list_kind(DATAPLANE).filter_map(|resource| {
        let dataplane = resource.spec::<Dataplane>().filter(|it| it.has_listener(ListenerType::ZoneIngress))?;
        let Key { mesh, name, .. } = &resource.key;
        let insight = state.spec::<DataplaneInsight>(&Key::new(DATAPLANE_INSIGHT, mesh, name));
        let insight = insight.filter(|insight| insight.has_feature(FEATURE_REPLICA))?;
        let follows =
            insight.last_subscription().filter(|it| it.is_online()).map(|it| it.control_plane_instance_id.to_string());
        Some(IngressReplicaStatus {
            mesh: mesh.to_string(),
            name: name.to_string(),
            address: dataplane.address().to_owned(),
            follows,
        })
    });
    found.collect()
}
