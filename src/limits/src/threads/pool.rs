//! A few threads for work that takes seconds and much memory. They are always the same, because the allocator keeps that memory for
//! every thread that has ever needed it.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::OwnedSemaphorePermit;

use crate::shares::SharesByKey;

/// Clients, of type `K`, take turns, and each gets one thread at most.
#[derive(Debug)]
pub struct ThreadPool<K> {
    /// Only its threads for blocking work are used.
    runtime: Option<Runtime>,
    turns: SharesByKey<K, 1>,
}

/// The right of a client to run one piece of work.
#[derive(Debug)]
pub struct PoolTurn<'a> {
    runtime: Option<&'a Runtime>,
    permit: Option<OwnedSemaphorePermit>,
}

impl<K: Clone + Ord> ThreadPool<K> {
    /// The threads start when they are first needed.
    pub fn new(name: &str, threads: usize) -> Self {
        let mut builder = Builder::new_current_thread();
        builder.max_blocking_threads(threads).thread_keep_alive(Duration::from_hours(24)).thread_name(name);
        Self { runtime: builder.build().ok(), turns: SharesByKey::new() }
    }

    /// Waits until the earlier work of the client is done. Cancel-safe.
    pub async fn turn(&self, client: &K) -> PoolTurn<'_> {
        PoolTurn { runtime: self.runtime.as_ref(), permit: self.turns.of(client).acquire_owned().await.ok() }
    }
}

impl PoolTurn<'_> {
    /// Waits for a thread and runs `work`. It goes on if the future is dropped, and keeps the turn until it is done.
    ///
    /// # Errors
    /// When the work panicked, or the pool could not start.
    pub async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        let runtime = self.runtime.ok_or_else(|| io::Error::other("the thread pool could not start"))?;
        let permit = self.permit;
        let with_permit = move || {
            let _permit = permit;
            work()
        };
        Ok(runtime.spawn_blocking(with_permit).await?)
    }
}

impl<K> Drop for ThreadPool<K> {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn one_client_gets_one_thread_even_if_it_disconnects() {
        let (pool, (release, released)) = (ThreadPool::new("test", 2), std::sync::mpsc::channel::<()>());
        assert!(timeout(Duration::ZERO, pool.turn(&"eve").await.run(move || released.recv())).await.is_err());
        assert!(timeout(Duration::ZERO, pool.turn(&"eve")).await.is_err());
        pool.turn(&"bob").await.run(move || drop(release)).await.unwrap();
        pool.turn(&"eve").await.run(|| ()).await.unwrap();
    }
}
