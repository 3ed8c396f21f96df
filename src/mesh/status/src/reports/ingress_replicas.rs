//! The zone ingresses that run a replica. They are not members of the group, so their insights describe them.

use model::Key;
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::dataplane_insight::{DataplaneInsight, FEATURE_REPLICA};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use schemars::JsonSchema;
use serde::Serialize;
use store::State;

#[derive(Serialize, JsonSchema)]
pub(super) struct IngressReplicaStatus<'a> {
    mesh: &'a str,
    name: &'a str,
    address: &'a str,
    /// The control plane instance that it gets changes from; `None` while it is disconnected.
    follows: Option<&'a str>,
}

pub(super) fn list(state: &State) -> Vec<IngressReplicaStatus<'_>> {
    let found = state.list_kind(DATAPLANE).filter_map(|resource| {
        let dataplane = resource.spec::<Dataplane>().filter(|it| it.has_listener(ListenerType::ZoneIngress))?;
        let Key { mesh, name, .. } = &resource.key;
        let insight = state.spec::<DataplaneInsight>(&Key::new(DATAPLANE_INSIGHT, mesh, name));
        let insight = insight.filter(|insight| insight.has_feature(FEATURE_REPLICA))?;
        let follows = insight.last_subscription().filter(|it| it.is_online()).map(|it| &*it.control_plane_instance_id);
        Some(IngressReplicaStatus { mesh, name, address: dataplane.address(), follows })
    });
    found.collect()
}
