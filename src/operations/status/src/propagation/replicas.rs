//! Which proxies of all replicas run a revision.

use std::sync::Arc;
use std::time::Duration;

use api_types::PropagationTotal;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use model::Key;
use model::registry::{CONFIG, MESH_IDENTITY, MESH_SERVICE};
use store::{KindFilter, Revision};
use tokio::time::{Instant, timeout, timeout_at};

use super::awaited::Awaited;
use super::impact;
use super::own::{PropagationCollector, RETRY_PAUSE, ReplicaPropagationQuestion};
use super::total::sum_replicas;
use crate::components::running::RunningControlPlane;
use crate::propagation::unsettled;
use crate::questions::filter::StatusFilter;

impl PropagationCollector {
    /// Waits until all proxies of this zone run the newest configuration, or one has rejected something. Returns whether that
    /// happened in time.
    pub async fn settle(&self, wait: Duration) -> bool {
        let Some(running) = &self.running else { return true };
        settle(self, running, ReplicaPropagationQuestion::new(&*self.store, &Awaited::Newest), wait).await.is_some()
    }
}

/// Returns as soon as nothing is pending or a proxy has rejected something, and at the latest after `wait`.
pub(crate) async fn collect(
    collector: &PropagationCollector,
    running: &Arc<dyn RunningControlPlane>,
    awaited: &Awaited,
    wait: Duration,
    filter: Option<StatusFilter>,
) -> PropagationTotal {
    let (keys, _) = awaited.resolve(&*collector.store);
    if !wait.is_zero() {
        // After a timeout the current state is reported.
        drop(timeout(wait, settle_with_steps(collector, running, awaited, &keys, wait)).await);
    }
    let before = collector.store.snapshot();
    let unsettled = unsettled::list_subjects(&before, &collector.site, &keys);
    // All replicas are asked again at the same time, because proxies may have moved between them during the wait.
    let mut question = ReplicaPropagationQuestion::new(&*collector.store, awaited);
    let had_steps = unsettled.is_empty() && question.include_last_steps(&before, &keys);
    question.with_impact = true;
    question.filter = filter;
    let is_about_all = *awaited == Awaited::Newest && question.filter.is_none();
    let current = Revision(question.newest);
    let for_others = add_position(collector, &question);
    let (others, own) =
        futures::join!(collector.peers.ask_replicas(&for_others), question.answer(&collector.faults, running));
    let mut total = sum_replicas(awaited.revision().unwrap_or(current), current, own, others);
    if had_steps {
        // The last step alone may have changed nothing for the proxies that the earlier ones have changed.
        let finished_earlier = total.impact.online.saturating_sub(total.propagation.concerned);
        total.propagation.concerned += finished_earlier;
        total.propagation.acknowledged += finished_earlier;
    }
    if is_about_all {
        impact::add_lost(&mut total.impact, [&before, &collector.store.snapshot()]);
    } else if !keys.is_empty() {
        unsettled::add_to_report(&mut total, &before, &unsettled);
    }
    total
}

/// Waits for a write, and then for all steps of the transition that it has started.
async fn settle_with_steps(
    collector: &PropagationCollector,
    running: &Arc<dyn RunningControlPlane>,
    awaited: &Awaited,
    keys: &[Key],
    wait: Duration,
) {
    let mut question = ReplicaPropagationQuestion::new(&*collector.store, awaited);
    if settle(collector, running, question.clone(), wait).await != Some(Answers::Accepted) {
        return;
    }
    let mut changes = collector.store.watch(None, KindFilter::Only(vec![CONFIG, MESH_IDENTITY, MESH_SERVICE]));
    while !unsettled::list_subjects(&collector.store.snapshot(), &collector.site, keys).is_empty() {
        if changes.next().await.is_none() {
            return;
        }
    }
    if question.include_last_steps(&collector.store.snapshot(), keys) {
        settle(collector, running, question, wait).await;
    }
}

/// The answer of the proxies to a change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Answers {
    Accepted,
    Rejected,
}

/// The question for the other replicas, which may count their own revisions.
fn add_position(collector: &PropagationCollector, question: &ReplicaPropagationQuestion) -> ReplicaPropagationQuestion {
    ReplicaPropagationQuestion { position: collector.store.position(), ..question.clone() }
}

/// Waits until the proxies of all replicas have answered, or one has rejected something. `None` if that does not happen in
/// time. Replicas that do not answer are asked again.
async fn settle(
    collector: &PropagationCollector,
    running: &Arc<dyn RunningControlPlane>,
    mut question: ReplicaPropagationQuestion,
    wait: Duration,
) -> Option<Answers> {
    let deadline = Instant::now() + wait;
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
                    Some(report) if !report.propagation.rejected.is_empty() => return Answers::Rejected,
                    Some(_) => {}
                    None => all_answered = false,
                }
            }
            if all_answered {
                return Answers::Accepted;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    timeout_at(deadline, settled).await.ok()
}
