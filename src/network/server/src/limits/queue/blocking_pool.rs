//! Runs CPU-bound requests on blocking threads, so that they do not delay proxies and replicas.

use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::Notify;
use tokio::task::JoinError;
use tracing::Instrument;

use super::request_queue::{QueueFull, QueuePermit, RequestQueue};
use crate::limits::process::process_memory_mib;

/// One per core, but at most one per 512 MiB: a small container can see all cores of a large node.
static THREADS: LazyLock<usize> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    cores.min(process_memory_mib() / 512).clamp(1, 32)
});

/// Why a [`BlockingPool`] has no result.
#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// The work did not start.
    #[error(transparent)]
    Full(#[from] QueueFull),
    /// The work panicked.
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

/// A [`RequestQueue`] for threads. One key can use all cores, and one more thread stays free for other keys. Clones share it.
#[derive(Clone, Debug)]
pub struct BlockingPool(RequestQueue);

impl BlockingPool {
    /// `name` is the label `queue` in metrics.
    pub fn new(name: &'static str) -> Self {
        Self(RequestQueue::new(name, *THREADS + 1, *THREADS))
    }

    /// Runs a function.
    ///
    /// # Errors
    /// [`PoolError`].
    pub async fn run<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PoolError> {
        Ok(spawn(self.0.acquire(key).await?, work).await?)
    }

    /// Runs a function that must not be rejected, see [`RequestQueue::wait`].
    ///
    /// # Errors
    /// If it panics.
    pub async fn wait_and_run<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        spawn(self.0.wait(key).await, work).await
    }

    /// Polls a future in the pool. It uses no thread while it is pending, and is not rejected once it has started.
    ///
    /// # Errors
    /// [`PoolError`].
    pub async fn run_future<T: Send + 'static>(
        &self,
        key: &str,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, PoolError> {
        // The threads of the pool do not know the span of the caller.
        let mut future = Box::pin(future.in_current_span());
        let woken = Arc::new(Woken(Notify::new()));
        let mut permit = self.0.acquire(key).await?;
        loop {
            let waker = Waker::from(Arc::clone(&woken));
            let poll = move || (future.as_mut().poll(&mut Context::from_waker(&waker)), future);
            match spawn(permit, poll).await? {
                (Poll::Ready(output), _) => return Ok(output),
                (Poll::Pending, pending) => future = pending,
            }
            woken.0.notified().await;
            permit = self.0.wait(key).await;
        }
    }
}

/// The thread holds the permit, because it continues when the client disconnects.
async fn spawn<T: Send + 'static>(
    permit: QueuePermit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let with_permit = move || {
        let _permit = permit;
        work()
    };
    tokio::task::spawn_blocking(with_permit).await
}

/// Signals that a future must be polled again.
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::try_join_all;
    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn futures_run_on_other_threads_and_use_none_while_pending() {
        let pool = BlockingPool::new("test");
        let count = 4 * *THREADS;
        let futures = std::iter::repeat_n(Arc::new(Barrier::new(count)), count).map(|barrier| {
            pool.run_future("eve", async move {
                let first = std::thread::current().id();
                barrier.wait().await;
                [first, std::thread::current().id()]
            })
        });
        assert!(!try_join_all(futures).await.unwrap().concat().contains(&std::thread::current().id()));
    }

    #[tokio::test]
    async fn a_client_that_disconnects_gets_no_more_threads_and_leaves_one_free() {
        let pool = BlockingPool::new("test");
        let mut unfinished = Vec::new();
        for _ in 0..*THREADS {
            let (finish, finished) = std::sync::mpsc::channel::<()>();
            unfinished.push(finish);
            assert!(pool.run("eve", move || finished.recv()).now_or_never().is_none());
        }
        assert!(pool.0.wait("eve").now_or_never().is_none());
        pool.run("bob", || ()).await.unwrap();
    }
}
