//! Finds out whether another instance of this global control plane holds the connection of a zone. The ZoneInsight names that
//! instance, but can be outdated: an instance that has crashed cannot record that its connections have ended.

use std::time::Duration;

use model::kinds::zone_insight::{KdsStreams, ZoneInsight};
use model::registry::ZONE_INSIGHT;
use store::{KindFilter, Store};
use tokio::time::timeout;

use super::gone_instances::GlobalInstances;
use crate::link::Caller;

/// How long to wait for the end of a previous connection to appear in the ZoneInsight. A zone may reconnect before the
/// disconnect has been recorded.
const ENDING_MAX: Duration = Duration::from_secs(2);

/// A function that looks up in a ZoneInsight which global instance serves a connection, and returns the instance's ID.
pub(crate) type Holder = fn(&ZoneInsight) -> Option<&str>;

/// Whether an instance other than `own` holds a connection of a zone.
pub(crate) async fn is_held_elsewhere(
    store: &dyn Store,
    instances: &dyn GlobalInstances,
    own: &str,
    zone: &str,
    holder: Holder,
) -> bool {
    let key = ZoneInsight::key(zone);
    let held_by = || {
        let state = store.snapshot();
        let instance = state.spec::<ZoneInsight>(&key).and_then(holder);
        instance.filter(|instance| *instance != own).map(str::to_owned)
    };
    let Some(instance) = held_by() else { return false };
    let live = instances.live().await;
    // An instance that does not respond may just be slow, so assume that it still serves the zone unless it is known to be gone.
    // Zones that run Kuma are the exception: they cannot prove that the earlier connection was their own, so this assumption
    // would lock them out.
    if !live.ids.contains(&instance) && (live.is_complete || !Caller::is_known(&store.snapshot(), zone)) {
        return false;
    }
    let mut changes = store.watch(None, KindFilter::Only(vec![ZONE_INSIGHT]));
    let freed = async { while held_by().is_some() && changes.next().await.is_some() {} };
    timeout(ENDING_MAX, freed).await.is_err()
}

/// Returns the ID of the global instance that the zone is connected to.
pub(crate) fn connection_holder(insight: &ZoneInsight) -> Option<&str> {
    let open = insight.subscriptions.iter().find(|subscription| subscription.is_online());
    open.map(|open| open.global_instance_id.as_str())
}

/// Returns the ID of the global instance that receives the resources of a Kuma zone.
pub(crate) fn resource_holder(insight: &ZoneInsight) -> Option<&str> {
    insight.kds_streams.as_ref()?.zone_to_global.as_ref().map(|stream| stream.global_instance_id.as_str())
}

/// Whether a zone is connected by the link protocol. A link is a single stream, so the ZoneInsight has identical entries for both
/// directions. A zone that runs Kuma opens one stream per direction, so its entries have different start times.
pub(crate) fn has_link(insight: &ZoneInsight) -> bool {
    let is_one =
        |streams: &KdsStreams| streams.global_to_zone.is_some() && streams.global_to_zone == streams.zone_to_global;
    connection_holder(insight).is_some() && insight.kds_streams.as_ref().is_some_and(is_one)
}
