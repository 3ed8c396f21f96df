//! Limits concurrent requests. The others wait in a [`FairQueue`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use super::fair_queue::{FairQueue, Priority};

/// Maximum number of waiting requests per key.
const WAITING_MAX: usize = 1024;
/// A request that has not started after this time is rejected.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A request was rejected before it started. HTTP servers respond with 429.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many requests are waiting in the queue {0:?}: retry later, with fewer concurrent requests")]
pub struct QueueFull(&'static str);

/// A semaphore that is fair among keys. Clones share it.
#[derive(Clone, Debug)]
pub struct RequestQueue {
    name: &'static str,
    running_max: usize,
    running_per_key_max: usize,
    state: Arc<Mutex<State>>,
}

/// The key and the sequence number of a request.
type Ticket = (String, usize);

#[derive(Debug, Default)]
struct State {
    waiting: FairQueue<Ticket>,
    /// By sequence number. Dropping a sender starts its request.
    signals: BTreeMap<usize, oneshot::Sender<()>>,
    /// The key of each running request.
    running: Vec<String>,
    sequence: usize,
}

/// A request counts as running until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct QueuePermit {
    queue: RequestQueue,
    ticket: Ticket,
}

impl RequestQueue {
    /// `name` is the label `queue` in metrics.
    pub fn new(name: &'static str, running_max: usize, running_per_key_max: usize) -> Self {
        Self { name, running_max, running_per_key_max, state: Arc::default() }
    }

    /// Waits until a request may start. Cancel-safe.
    ///
    /// # Errors
    /// If the key has too many waiting requests, or the wait times out.
    pub async fn acquire(&self, key: &str) -> Result<QueuePermit, QueueFull> {
        let has_room = self.lock().waiting.len_of(key) < WAITING_MAX;
        if has_room && let Ok(permit) = tokio::time::timeout(WAIT_TIMEOUT, self.wait(key)).await {
            return Ok(permit);
        }
        metrics::counter!("queue_rejected_total", "queue" => self.name).increment(1);
        tracing::warn!(queue = self.name, source = key, "rejected a request because too many are waiting");
        Err(QueueFull(self.name))
    }

    /// Like [`Self::acquire`], for work that must not be rejected. The caller bounds how much of it can wait.
    pub async fn wait(&self, key: &str) -> QueuePermit {
        let (signal, started) = oneshot::channel();
        let (permit, is_delayed) = {
            let mut state = self.lock();
            state.sequence = state.sequence.wrapping_add(1);
            let ticket = (key.to_owned(), state.sequence);
            state.waiting.add(ticket.clone(), Priority::Normal);
            state.signals.insert(ticket.1, signal);
            self.start_next(&mut state);
            let is_delayed = state.waiting.contains(&ticket);
            (QueuePermit { queue: self.clone(), ticket }, is_delayed)
        };
        if is_delayed {
            metrics::counter!("queue_delayed_total", "queue" => self.name).increment(1);
            started.await.ok();
        }
        permit
    }

    fn start_next(&self, State { waiting, signals, running, .. }: &mut State) {
        let has_room = |key: &str, _| running.iter().filter(|other| *other == key).count() < self.running_per_key_max;
        if running.len() < self.running_max
            && let Some(((key, sequence), _)) = waiting.pop_where(has_room)
        {
            running.push(key);
            signals.remove(&sequence);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for QueuePermit {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        let (key, sequence) = &self.ticket;
        if state.signals.remove(sequence).is_some() {
            state.waiting.remove(&self.ticket);
        } else if let Some(index) = state.running.iter().position(|other| other == key) {
            state.running.swap_remove(index);
            self.queue.start_next(&mut state);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_busy_key_delays_another_by_one_request() {
        let queue = RequestQueue::new("test", 1, 1);
        let order = Mutex::new(Vec::new());
        let running = queue.wait("eve").await;
        let request = async |key| {
            let _permit = queue.wait(key).await;
            order.lock().unwrap().push(key);
        };
        tokio::join!(biased; join_all(["eve", "eve", "eve", "bob"].map(|key| request(key).fuse())), async { drop(running) });
        assert_eq!(*order.lock().unwrap(), ["eve", "bob", "eve", "eve"]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_key_with_too_many_requests_is_rejected() {
        let queue = RequestQueue::new("test", 2, 1);
        let running = queue.wait("eve").await;
        assert!(queue.acquire("eve").await.is_err(), "the wait times out");
        let mut waiting: Vec<_> = (0..WAITING_MAX).map(|_| Box::pin(queue.acquire("eve"))).collect();
        assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(queue.acquire("eve").now_or_never().unwrap().is_err());
        assert!(queue.acquire("bob").now_or_never().unwrap().is_ok());
        drop((running, waiting));
        let state = queue.lock();
        assert!(state.waiting.is_empty() && state.signals.is_empty() && state.running.is_empty());
    }
}
