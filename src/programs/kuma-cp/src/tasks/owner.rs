//! Starts background tasks, reports those that fail, and waits for them at shutdown.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use background::{Backoff, named};
use futures::FutureExt;
use store::{Leadership, while_leading};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// When the store fails, its tasks end just before the shutdown begins. That is not reported as a second failure.
const SHUTDOWN_DELAY_MAX: Duration = Duration::from_secs(5);
/// The pauses before a task of the leader is restarted.
const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// The owner of all background tasks.
///
/// A task must run until the shutdown. If it panics or returns earlier, that is logged as an error and counted in
/// `actor_panics_total`. The process goes on, so that one bad resource cannot stop all replicas.
pub(crate) struct Tasks {
    running: TaskTracker,
    leadership: watch::Receiver<Leadership>,
    drain: CancellationToken,
}

impl Tasks {
    /// The shutdown begins when `drain` is cancelled.
    pub(super) fn new(leadership: watch::Receiver<Leadership>, drain: CancellationToken) -> Self {
        Self { running: TaskTracker::new(), leadership, drain }
    }

    /// Runs a task on every replica. It is dropped when the shutdown begins.
    pub(super) fn always(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.graceful(name, self.drain.clone().run_until_cancelled_owned(Box::pin(task)).map(drop));
    }

    /// Runs a task on every replica. It watches the drain token itself, and the shutdown waits until it returns.
    pub(super) fn graceful(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.running.spawn(supervise(name, Box::pin(task), self.drain.clone()));
    }

    /// Runs a task while this replica is the leader. It starts with a clone of `input` in each term, and after each failure.
    /// It is dropped when the term ends or the shutdown begins.
    pub(super) fn on_leader<I, F>(&self, name: &'static str, input: I, task: fn(I, Leadership) -> F)
    where
        I: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let drain = self.drain.clone();
        let run_term = move |now| {
            let input = input.clone();
            let drain = drain.clone();
            let mut backoff = RESTART_BACKOFF;
            async move {
                loop {
                    let attempt = Box::pin(task(input.clone(), now));
                    supervise(name, attempt, drain.clone()).await;
                    sleep(backoff.next_pause()).await;
                }
            }
        };
        self.always(name, while_leading(self.leadership.clone(), run_term));
    }

    /// Waits for all tasks. The drain token must be cancelled.
    pub(crate) async fn join(self) {
        self.running.close();
        self.running.wait().await;
    }
}

/// Runs a task in its span, and reports it if it ends without a shutdown.
async fn supervise(name: &'static str, task: impl Future<Output = ()>, drain: CancellationToken) {
    let watched = named(name, async move {
        task.await;
        if timeout(SHUTDOWN_DELAY_MAX, drain.cancelled()).await.is_err() {
            tracing::error!("a background task ended unexpectedly");
            metrics::counter!("actor_panics_total", "actor" => "task").increment(1);
        }
    });
    // `named` has reported a panic.
    drop(AssertUnwindSafe(watched).catch_unwind().await);
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use metric_catalog::{MetricRegistry, MetricSource};
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failures_are_counted_and_tasks_of_the_leader_restart() {
        let registry = MetricRegistry::new(MetricSource::ControlPlane);
        let _recorder = metrics::set_default_local_recorder(&registry);
        let leadership = watch::Sender::new(Leadership { term: 7, leads: true });
        let drain = CancellationToken::new();
        let tasks = Tasks::new(leadership.subscribe(), drain.clone());
        let (started, mut terms) = mpsc::unbounded_channel();
        tasks.always("returns", async {});
        tasks.always("runs", pending());
        tasks.on_leader("panics", started, |started, now| async move {
            started.send(now.term).unwrap();
            panic!("a bug");
        });
        // After 0, 1, 3 and 7 seconds.
        for _ in 0..4 {
            assert_eq!(terms.recv().await, Some(7));
        }
        drain.cancel();
        tasks.join().await;
        let text = registry.scrape().render(&[]);
        assert!(text.contains("actor_panics_total{actor=\"task\"} 5\n"), "{text}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_shutdown_waits_for_graceful_tasks() {
        let leadership = watch::Sender::new(Leadership { term: 1, leads: false });
        let drain = CancellationToken::new();
        let tasks = Tasks::new(leadership.subscribe(), drain.clone());
        let (finish, mut finished) = oneshot::channel();
        let stop = drain.clone();
        tasks.graceful("server", async move {
            stop.cancelled().await;
            sleep(Duration::from_secs(30)).await;
            finish.send(()).unwrap();
        });
        drain.cancel();
        tasks.join().await;
        assert_eq!(finished.try_recv(), Ok(()));
    }
}
