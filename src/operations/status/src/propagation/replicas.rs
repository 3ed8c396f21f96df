//! Which proxies of all replicas run a revision.

use std::time::Duration;

use api_types::PropagationTotal;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use store::Revision;
use tokio::time::{Instant, timeout_at};

use super::own::{Awaited, PropagationCollector, RETRY_PAUSE, ReplicaPropagationQuestion};
use super::total::sum_replicas;
use crate::components::running::RunningControlPlane;
use crate::questions::filter::StatusFilter;

impl PropagationCollector {
    /// Waits until all proxies of this zone run the newest configuration, or one has rejected something. Returns whether that
    /// happened in time.
    pub async fn settle(&self, wait: Duration) -> bool {
        let Some(running) = &self.running else { return true };
        settle(self, &**running, &Awaited::Newest, wait).await
    }
}

/// Returns as soon as nothing is pending or a proxy has rejected something, and at the latest after `wait`.
pub(crate) async fn collect(
    collector: &PropagationCollector,
    running: &dyn RunningControlPlane,
    awaited: &Awaited,
    wait: Duration,
    filter: Option<StatusFilter>,
) -> PropagationTotal {
    if !wait.is_zero() {
        // After a timeout the current state is reported.
        settle(collector, running, awaited, wait).await;
    }
    // All replicas are asked again at the same time, because proxies may have moved between them during the wait.
    let question = ReplicaPropagationQuestion {
        with_impact: true,
        filter,
        ..ReplicaPropagationQuestion::new(&*collector.store, awaited)
    };
    let current = Revision(question.newest);
    let for_others = add_position(collector, &question);
    let (others, own) =
        futures::join!(collector.peers.ask_replicas(&for_others), question.answer(&collector.faults, running));
    sum_replicas(awaited.revision().unwrap_or(current), current, own, others)
}

/// The question for the other replicas, which may count their own revisions.
fn add_position(collector: &PropagationCollector, question: &ReplicaPropagationQuestion) -> ReplicaPropagationQuestion {
    ReplicaPropagationQuestion { position: collector.store.position(), ..question.clone() }
}

/// Waits until the proxies of all replicas have answered, or one has rejected something. Returns whether that happened in
/// time. Replicas that do not answer are asked again.
async fn settle(
    collector: &PropagationCollector,
    running: &dyn RunningControlPlane,
    awaited: &Awaited,
    wait: Duration,
) -> bool {
    let deadline = Instant::now() + wait;
    let mut question = ReplicaPropagationQuestion::new(&*collector.store, awaited);
    let settled = async {
        loop {
            // Longer than the own deadline, so that a replica answers in time only if it is settled.
            let left = deadline.saturating_duration_since(Instant::now()) + RETRY_PAUSE;
            question.wait_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            let mut reports = FuturesUnordered::new();
            reports.push(question.clone().answer(&collector.faults, running).map(Some).boxed());
            for reply in collector.peers.send_to_replicas(&add_position(collector, &question)) {
                reports.push(reply.map(|reply| reply.answer.ok()).boxed());
            }
            let mut all_answered = true;
            while let Some(report) = reports.next().await {
                match report {
                    Some(report) if !report.propagation.rejected.is_empty() => return,
                    Some(_) => {}
                    None => all_answered = false,
                }
            }
            if all_answered {
                return;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    timeout_at(deadline, settled).await.is_ok()
}
