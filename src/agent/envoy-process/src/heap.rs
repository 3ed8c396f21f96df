//! Notices when Envoy refuses connections for lack of memory. It writes no line about a client that it does not accept.

use std::time::Duration;

use serde::Deserialize;
use serde_with::{DisplayFromStr, serde_as};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::admin::AdminClient;
use crate::connection_limit::REFUSING_SHARE;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Envoy's page `/memory`, in bytes.
#[serde_as]
#[derive(Deserialize)]
struct HeapUse {
    #[serde_as(as = "DisplayFromStr")]
    heap_size: u64,
    #[serde_as(as = "DisplayFromStr")]
    pageheap_unmapped: u64,
    #[serde_as(as = "DisplayFromStr")]
    pageheap_free: u64,
}

impl HeapUse {
    /// The same figure as Envoy's monitor `fixed_heap` reads.
    fn count_used_bytes(&self) -> u64 {
        self.heap_size.saturating_sub(self.pageheap_unmapped).saturating_sub(self.pageheap_free)
    }
}

/// Calls `report` whenever the heap is too large for new connections, until `stop`.
pub async fn watch(
    admin: AdminClient,
    memory_bytes: u64,
    report: impl Fn(),
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let heap = stop.run_until_cancelled(read_heap(&admin)).await.flatten();
        if heap.is_some_and(|heap| heap.count_used_bytes() as f64 >= REFUSING_SHARE * memory_bytes as f64) {
            report();
        }
    }
    Ok(())
}

async fn read_heap(admin: &AdminClient) -> Option<HeapUse> {
    serde_json::from_slice(&admin.get("/memory").await.ok()?.bytes().await.ok()?).ok()
}
