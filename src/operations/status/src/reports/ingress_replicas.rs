//! The zone ingresses that run a replica. They are not members of the group, so their insights describe them.

use api_types::IngressReplicaStatus;
use model::Key;
use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::dataplane_insight::{DataplaneInsight, FEATURE_REPLICA};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};

use crate::connections::live_insights::StreamFinder;

impl StreamFinder {
    /// The zone ingresses of all meshes that run a replica, connected or not.
    pub async fn list_ingress_replicas(&self) -> Vec<IngressReplicaStatus> {
        let state = self.store.snapshot();
        let (ingresses, insights): (Vec<_>, Vec<_>) = (state.list_kind(DATAPLANE))
            .filter_map(|resource| {
                let dataplane = resource.spec::<Dataplane>().filter(|it| it.has_listener(ListenerType::ZoneIngress))?;
                let insight = state.get(&Key { kind: DATAPLANE_INSIGHT, ..resource.key.clone() })?;
                insight.spec::<DataplaneInsight>()?.has_feature(FEATURE_REPLICA).then_some((dataplane, insight))
            })
            .unzip();
        let live = self.collect_live_insights(&insights).await;
        let found = ingresses.into_iter().zip(insights).map(|(dataplane, insight)| {
            let stream = live.complete(insight).spec().and_then(DataplaneInsight::last_subscription);
            IngressReplicaStatus {
                mesh: insight.key.mesh.to_string(),
                name: insight.key.name.to_string(),
                address: dataplane.address().to_owned(),
                follows: stream.filter(|it| it.is_online()).map(|it| it.control_plane_instance_id.clone()),
                lag_ms: live.lags_ms.get(&insight.key).copied(),
            }
        });
        found.collect()
    }
}
