//! A token bucket for the messages of a proxy or zone. It slows down a peer that is stuck in a loop.

use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::time::Instant;

/// The size of the bucket. When Envoy starts, it sends at most a few messages per cluster.
const BURST: u32 = 20_000;
/// The bucket gains one token in this time.
const INTERVAL: Duration = Duration::from_millis(1);

/// Delays the messages that exceed the rate. None is dropped. `source` names the peer in the metric and in the log.
pub fn rate_limited<S: Stream>(messages: S, source: String) -> impl Stream<Item = S::Item> + Unpin {
    let mut full_at = Instant::now();
    let mut throttled = None;
    Box::pin(messages.then(move |message| {
        let now = Instant::now();
        full_at = full_at.max(now) + INTERVAL;
        let delay = (full_at - now).saturating_sub(BURST * INTERVAL);
        if !delay.is_zero() {
            let report = || {
                tracing::warn!(source, "a peer exceeds the message rate and is throttled");
                metrics::counter!("messages_throttled_total", "source" => source.clone())
            };
            throttled.get_or_insert_with(report).increment(1);
        }
        async move {
            if delay.is_zero() {
                // An actor would otherwise handle all buffered messages without yielding.
                tokio::task::coop::consume_budget().await;
            } else {
                tokio::time::sleep(delay).await;
            }
            message
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn time_for(messages: usize) -> Duration {
        let started = Instant::now();
        assert_eq!(rate_limited(futures::stream::iter(0..messages), "test".to_owned()).count().await, messages);
        started.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn ten_messages_for_each_of_1500_clusters_are_not_delayed() {
        let other_task = tokio::spawn(async {});
        assert_eq!(time_for(15_000).await, Duration::ZERO);
        assert!(other_task.is_finished());
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_delayed_and_not_dropped() {
        assert_eq!(time_for(23_000).await.as_secs(), 3);
    }
}
