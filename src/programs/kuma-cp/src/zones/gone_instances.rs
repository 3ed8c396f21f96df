//! Closes the connections of zones that were held by instances of this global control plane that are gone.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use raft::RaftStore;
use store::Store;
use zones::global::{GlobalInstances, GoneInstances, LiveInstances};

use crate::replica::gossip_payload::GossipPayload;

/// Pause before the next try while the group has no leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The instances of this global control plane.
pub(crate) struct Instances {
    /// `None` for a store without replicas.
    pub(crate) replica: Option<RaftStore>,
    /// This instance.
    pub(crate) own: String,
}

impl GlobalInstances for Instances {
    fn live(&self) -> BoxFuture<'_, LiveInstances> {
        async {
            let mut live = LiveInstances { ids: [self.own.clone()].into(), is_complete: true };
            let Some(replica) = &self.replica else { return live };
            let own_id = replica.report().id;
            for member in replica.member_reports().await.into_iter().filter(|member| member.id != own_id) {
                let note = member.report.map(|report| GossipPayload::read(&report.note));
                let instance = note.map(|note| note.instance).unwrap_or_default();
                // It does not answer, or has just started.
                if instance.is_empty() {
                    live.is_complete = false;
                } else {
                    live.ids.insert(instance);
                }
            }
            live
        }
        .boxed()
    }
}

/// Looks at the start, because this process may replace one that crashed, and then after each idle timeout
/// (`metrics.zone.idleTimeout`). Each replica does that: an instance that is gone may have been the leader.
pub(crate) async fn close_gone(store: Arc<dyn Store>, instances: Arc<dyn GlobalInstances>, idle_timeout: Duration) {
    let mut gone = GoneInstances::default();
    let mut ticks = tokio::time::interval(idle_timeout.max(RETRY_PAUSE));
    loop {
        ticks.tick().await;
        while let Err(error) = store.consistent().await {
            tracing::debug!(%error, "the store is unavailable: postponing the search for zone instances that are gone");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        gone.close(&*store, &instances.live().await).await;
    }
}
