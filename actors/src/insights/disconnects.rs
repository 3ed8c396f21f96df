//! Decides whether the proxy of a stream that has ended is gone, or is connected again to this or another replica.
//!
//! A replica that does not answer is assumed not to have the proxy. If it has, it corrects the stored disconnect.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::queue::{LostStream, StreamEnd};
use super::recorder::InsightRecorder;

/// How long a proxy may take to reconnect before it is stored as disconnected. `kuma-dp` pauses for up to half a second.
const RECONNECT_WAIT: Duration = Duration::from_secs(1);
/// The same for a proxy that this replica has moved. Its new replica may be busy, as just after its start.
const MOVE_WAIT: Duration = Duration::from_secs(10);
/// Streams that end within this time share one question.
const BATCH_WINDOW: Duration = Duration::from_millis(250);
/// The most proxies in one question.
const QUESTION_LEN_MAX: usize = 1000;

/// If so many streams are lost together, their proxies probably wait for their admission at some replica.
const STORM_LEN_MIN: usize = 16;
/// Such proxies are awaited until none has reconnected for `STORM_QUIET_TIME`, and at most for `STORM_WAIT_MAX`.
const STORM_QUIET_TIME: Duration = Duration::from_secs(3);
const STORM_WAIT_MAX: Duration = Duration::from_secs(30);

/// Forgets each lost stream whose proxy has reconnected, and passes the others to the writer. Returns at shutdown, when no lost
/// stream is left.
pub(super) async fn confirm_disconnects(insights: &InsightRecorder) {
    let mut next_question = Instant::now();
    let mut last_return = Instant::now();
    loop {
        let oldest = insights.queue().lost.front().map(|lost| lost.ended_at);
        let Some(oldest) = oldest else {
            tokio::select! {
                biased;
                () = insights.stream_lost.notified() => continue,
                () = insights.last_write.cancelled() => return,
            }
        };
        let replicas = insights.replicas.get().filter(|replicas| replicas.exist());
        let ended_before = tokio::select! {
            () = sleep_until(next_question.max(oldest + RECONNECT_WAIT + BATCH_WINDOW)) => {
                Instant::now() - RECONNECT_WAIT
            }
            () = insights.last_write.cancelled(), if replicas.is_none() => Instant::now(),
        };
        let batch = take_lost(insights, ended_before);
        let mut elsewhere = BTreeSet::new();
        if let Some(replicas) = replicas {
            for part in batch.chunks(QUESTION_LEN_MAX) {
                elsewhere.extend(replicas.find_connected(part.iter().map(|lost| lost.id.clone()).collect()).await);
            }
        }
        let is_storm = batch.len() + insights.queue().lost.len() >= STORM_LEN_MIN;
        let (returned, missing): (Vec<_>, Vec<_>) = {
            let queue = insights.queue();
            batch.into_iter().partition(|lost| elsewhere.contains(&lost.id) || queue.find_open(&lost.id).is_some())
        };
        if !returned.is_empty() {
            last_return = Instant::now();
        }
        let can_return = replicas.is_some() || !insights.last_write.is_cancelled();
        let (awaited, gone): (Vec<_>, Vec<_>) = missing.into_iter().partition(|lost| {
            let is_quiet = last_return.max(lost.ended_at).elapsed() >= STORM_QUIET_TIME;
            let is_queued = is_storm && !is_quiet && lost.ended_at.elapsed() < STORM_WAIT_MAX;
            let is_moving = lost.end == StreamEnd::Moved && lost.ended_at.elapsed() < MOVE_WAIT;
            can_return && (is_queued || is_moving)
        });
        next_question = Instant::now() + if awaited.is_empty() { Duration::ZERO } else { RECONNECT_WAIT };
        insights.change(|queue| {
            returned.iter().for_each(|lost| queue.forget(lost.stream));
            awaited.into_iter().rev().for_each(|lost| queue.lost.push_front(lost));
            for lost in gone {
                queue.note(lost.stream, |stream| stream.disconnect_time.replace(lost.disconnect_time).is_none());
            }
        });
    }
}

fn take_lost(insights: &InsightRecorder, ended_before: Instant) -> Vec<LostStream> {
    let mut queue = insights.queue();
    let count = queue.lost.partition_point(|lost| lost.ended_at <= ended_before);
    queue.lost.drain(..count).collect()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use model::Timestamp;

    use super::super::connection::tests::connection;
    use super::super::{OtherReplicas, StreamInsight};
    use super::*;
    use crate::proxy_id::ProxyId;

    /// A replica that admits twenty proxies each second after a slow start, in the order of their names, and never the proxy `gone`.
    #[derive(Debug)]
    struct SlowReplica(Instant);

    impl OtherReplicas for SlowReplica {
        fn exist(&self) -> bool {
            true
        }

        fn find_connected(&self, proxies: Vec<ProxyId>) -> BoxFuture<'_, BTreeSet<ProxyId>> {
            let admitted = 20 * self.0.elapsed().as_secs().saturating_sub(1);
            let is_admitted = |id: &ProxyId| id.name.parse::<u64>().is_ok_and(|number| number < admitted);
            std::future::ready(proxies.into_iter().filter(is_admitted).collect()).boxed()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_moved_proxy_has_more_time_to_arrive_than_a_lost_one() {
        for (name, end, is_stored) in
            [("60", StreamEnd::Moved, false), ("60", StreamEnd::Lost, true), ("gone", StreamEnd::Moved, true)]
        {
            let insights = InsightRecorder::default();
            insights.replicas.set(Box::new(SlowReplica(Instant::now()))).unwrap();
            let id = ProxyId { mesh: "m".into(), name: name.into() };
            insights.record_connect(StreamInsight { id, stream: 1, ..connection("s", 1) });
            insights.record_disconnect(1, Timestamp::UNIX_EPOCH, end);
            insights.last_write.cancel();
            confirm_disconnects(&insights).await;
            assert_eq!(
                insights.queue().take(9).iter().any(|it| it.disconnect_time.is_some()),
                is_stored,
                "{name} {end:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_proxy_that_no_replica_has_is_stored_as_disconnected() {
        let insights = InsightRecorder::default();
        insights.replicas.set(Box::new(SlowReplica(Instant::now()))).unwrap();
        let open = |stream, name: String| {
            let id = ProxyId { mesh: "m".into(), name: name.into() };
            insights.record_connect(StreamInsight { id, stream, ..connection("s", 1) });
        };
        let names = (0..100).map(|number| number.to_string()).chain(["gone", "back"].map(str::to_owned));
        for (stream, name) in (0..).zip(names) {
            open(stream, name);
            insights.record_disconnect(stream, Timestamp::UNIX_EPOCH, StreamEnd::Lost);
        }
        open(1000, "back".to_owned());
        insights.last_write.cancel();
        confirm_disconnects(&insights).await;
        let due = insights.queue().take(1000);
        let due = Vec::from_iter(due.iter().map(|it| (&*it.id.name, it.disconnect_time.is_some())));
        assert_eq!(due, [("gone", true), ("back", false)]);
    }
}
