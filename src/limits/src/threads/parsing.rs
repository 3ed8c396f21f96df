//! Reads documents from clients, and writes those that they ask for: small ones at once, large ones on blocking
//! threads and a few at a time, so that they do not delay other requests.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinError;

use crate::gate::Client;
use crate::shares::ByAddress;

/// Documents up to this size, in bytes, are read or written at once. That takes about a millisecond.
pub const INLINE_BYTES_MAX: usize = 32 << 10;
/// Number of large documents that are read or written at the same time.
const AT_ONCE_MAX: usize = 2;

/// Limits the work on large documents. Each server has its own limit, so that its clients cannot delay those
/// of other servers.
#[derive(Debug)]
pub struct ParsingRoom {
    places: Semaphore,
    queues: ByAddress<AT_ONCE_MAX>,
}

impl ParsingRoom {
    #[allow(clippy::new_without_default, reason = "it is made for a static")]
    pub const fn new() -> Self {
        Self { places: Semaphore::const_new(AT_ONCE_MAX), queues: ByAddress::new() }
    }

    /// The same with one more place, which stays free while only one address sends work.
    pub const fn with_spare_place() -> Self {
        Self { places: Semaphore::const_new(AT_ONCE_MAX + 1), queues: ByAddress::new() }
    }

    /// Runs `parse`, which reads or writes a document of about `len` bytes.
    ///
    /// # Errors
    /// When `parse` panicked.
    pub async fn run<T: Send + 'static>(
        &'static self,
        len: usize,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        if len <= INLINE_BYTES_MAX { Ok(parse()) } else { self.on_thread(parse).await }
    }

    /// Runs work whose cost is not known before. Addresses of clients take turns: one that sends many requests mostly
    /// waits for itself.
    ///
    /// # Errors
    /// When `work` panicked.
    pub async fn run_for<T: Send + 'static>(
        &'static self,
        client: &Client,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let _turn = self.queues.take(client, 1).await;
        self.on_thread(work).await
    }

    /// Runs each step of a future as [`Self::run_for`] does. While the future waits, it takes no place and no thread.
    ///
    /// # Errors
    /// When the future panicked.
    pub async fn run_future_for<T: Send + 'static>(
        &'static self,
        client: &Client,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, JoinError> {
        let woken = Arc::new(Woken(Notify::new()));
        let mut future = Box::pin(future);
        loop {
            let waker = Waker::from(Arc::clone(&woken));
            let step = move || (future.as_mut().poll(&mut Context::from_waker(&waker)), future);
            match self.run_for(client, step).await? {
                (Poll::Ready(output), _) => return Ok(output),
                (Poll::Pending, waiting) => future = waiting,
            }
            woken.0.notified().await;
        }
    }

    async fn on_thread<T: Send + 'static>(
        &'static self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        // The semaphore is never closed. A client that disconnects does not stop the work, so the work holds
        // the permit.
        let place = self.places.acquire().await.ok();
        let work = move || {
            let done = work();
            drop(place);
            done
        };
        tokio::task::spawn_blocking(work).await
    }
}

/// Tells that a future can make its next step.
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Barrier;
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn futures_run_on_other_threads_and_take_no_place_while_they_wait() {
        static ROOM: ParsingRoom = ParsingRoom::new();
        let count = 4 * AT_ONCE_MAX;
        let (all_wait, mut tasks) = (Arc::new(Barrier::new(count)), JoinSet::new());
        for _ in 0..count {
            let all_wait = Arc::clone(&all_wait);
            let future = async move {
                let first = std::thread::current().id();
                all_wait.wait().await;
                [first, std::thread::current().id()]
            };
            tasks.spawn(async { ROOM.run_future_for(&Client::default(), future).await.unwrap() });
        }
        assert!(!tasks.join_all().await.concat().contains(&std::thread::current().id()));
    }

    #[tokio::test]
    async fn one_address_does_not_take_the_spare_place() {
        static ROOM: ParsingRoom = ParsingRoom::with_spare_place();
        let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
        let mut unfinished = Vec::new();
        for _ in 0..2 * AT_ONCE_MAX {
            let (started, (end, ended)) = (started.clone(), std::sync::mpsc::channel::<()>());
            unfinished.push(end);
            let work = move || (started.send(()), ended.recv());
            tokio::spawn(async { ROOM.run_for(&Client::default(), work).await });
        }
        for _ in 0..AT_ONCE_MAX {
            starts.recv().await;
        }
        assert_eq!(ROOM.places.available_permits(), 1);
    }
}
