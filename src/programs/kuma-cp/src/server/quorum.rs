//! Sends clients to other replicas while this one cannot reach a quorum of its group, or its database.
//!
//! It cannot know whether the others are down or only unreachable from here. So it still serves the clients that come back.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::HeaderValue;
use axum::response::Response;
use axum::{Router, middleware};
use server::http::OpenConnections;
use store::Store;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two reads that need a quorum, and the timeout of each.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The time without a quorum after which connections are closed. An election is much shorter.
const CLOSE_AFTER: Duration = Duration::from_secs(10);
/// A client may come back by chance, so this is repeated soon. The pause then triples up to a limit, because clients that have no
/// better replica gain nothing.
const REPEAT_AFTER: Duration = Duration::from_secs(3);
const REPEAT_AFTER_MAX: Duration = Duration::from_mins(5);

/// Whether the store answers a read that needs its quorum or its database.
pub(crate) async fn is_available(store: &dyn Store) -> bool {
    matches!(timeout(PROBE_INTERVAL, store.caught_up()).await, Ok(Ok(_)))
}

/// Whether this replica has lost its quorum. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct QuorumWatch(Arc<AtomicBool>);

impl QuorumWatch {
    pub(crate) fn is_lost(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Marks responses while there is no quorum, for clients that choose a replica.
    pub(crate) fn mark_responses(&self, router: Router) -> Router {
        let is_lost = Arc::clone(&self.0);
        router.layer(middleware::map_response(move |mut response: Response| {
            if is_lost.load(Ordering::Relaxed) {
                response.headers_mut().insert(failover::NO_QUORUM_HEADER, HeaderValue::from_static("true"));
            }
            std::future::ready(response)
        }))
    }

    /// Watches the quorum forever. Proxies and zones whose connection is closed try their next address.
    pub(crate) async fn run(self, store: Arc<dyn Store>, servers: [OpenConnections; 2]) {
        let mut close_at = Instant::now() + CLOSE_AFTER;
        let mut pause = REPEAT_AFTER;
        loop {
            let has_quorum = is_available(&*store).await;
            let was_lost = self.0.swap(!has_quorum, Ordering::Relaxed);
            if has_quorum {
                (close_at, pause) = (Instant::now() + CLOSE_AFTER, REPEAT_AFTER);
            } else if was_lost && Instant::now() >= close_at {
                (close_at, pause) = (Instant::now() + pause, REPEAT_AFTER_MAX.min(pause * 3));
                if let closed @ 1.. = servers.iter().map(OpenConnections::abort_all).sum::<usize>() {
                    tracing::warn!(
                        closed,
                        "no quorum or database: closed the connections of clients, so that they try other replicas"
                    );
                }
            }
            sleep(PROBE_INTERVAL).await;
        }
    }
}
