//! Limits the number of proxies that connect concurrently, and the number that receive large responses concurrently.
//!
//! Tasks run in the order in which they were woken. Without a limit, if thousands of proxies connected at once, a small change
//! such as a moved endpoint would wait behind all of these proxies. Work that is waiting for a permit has not started yet, so
//! it uses no memory, and small changes can overtake it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::AbortOnDropHandle;

/// A pool of permits, which are granted in FIFO order. The pool is large enough to keep all threads busy while some tasks hold
/// a permit but wait for the network.
#[derive(Clone, Debug)]
pub(crate) struct Permits {
    free: Arc<Semaphore>,
    /// A permit is released after this time at the latest. A task that runs longer is mostly waiting and uses little CPU time,
    /// so it need not block other tasks.
    hold_max: Duration,
}

/// A permit. It is released when its last clone is dropped, or after [`Permits::hold_max`].
#[derive(Clone, Debug)]
pub(crate) struct Permit {
    _holder: Arc<AbortOnDropHandle<()>>,
}

impl Permits {
    /// Permits for sending large responses. Each permit is held until its responses are written.
    pub(crate) fn for_responses(threads: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(16 * threads)), hold_max: Duration::from_millis(50) }
    }

    /// Permits that are held from the first request of a stream until the proxy has answered its first configuration.
    pub(crate) fn for_new_streams(threads: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(32 * threads)), hold_max: Duration::from_millis(150) }
    }

    /// Returns a permit if one is free and no other task is waiting for a permit.
    pub(crate) fn try_acquire(&self) -> Option<Permit> {
        Some(self.hold(Arc::clone(&self.free).try_acquire_owned().ok()?))
    }

    /// Waits for a permit. The result is never `None`, because nothing closes the semaphore.
    pub(crate) async fn acquire(self) -> Option<Permit> {
        Some(self.hold(Arc::clone(&self.free).acquire_owned().await.ok()?))
    }

    fn hold(&self, permit: OwnedSemaphorePermit) -> Permit {
        let hold_max = self.hold_max;
        let holder = tokio::spawn(async move {
            tokio::time::sleep(hold_max).await;
            drop(permit);
        });
        Permit { _holder: Arc::new(AbortOnDropHandle::new(holder)) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_permit_is_returned_when_its_holder_is_done_or_slow() {
        let permits = Permits::for_responses(1);
        let started = Instant::now();
        let mut held: Vec<_> = std::iter::from_fn(|| permits.try_acquire()).collect();
        assert_eq!(held.len(), 16);
        held.pop();
        for expected in [Duration::ZERO, permits.hold_max] {
            held.push(permits.clone().acquire().await.unwrap());
            assert_eq!(started.elapsed(), expected);
        }
    }
}
