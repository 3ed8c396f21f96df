//! Only a few proxies are sent large responses at a time.
//!
//! Tasks run in the order in which they were woken. If all proxies were sent a large change at once, a moved endpoint would wait until
//! all of it is written. A response that waits for a permit is not computed yet, so small ones overtake it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::AbortOnDropHandle;

/// Enough to keep a thread busy while some connections wait for the network.
const PERMITS_PER_THREAD: usize = 16;

/// A permit is returned after this time at the latest. A proxy that reads so slowly uses little CPU time.
const HOLD_MAX: Duration = Duration::from_millis(50);

/// The permits of a control plane. They are granted in the order of the requests.
#[derive(Clone, Debug)]
pub(crate) struct WritePermits(Arc<Semaphore>);

/// Allows large responses. It is returned when the last clone is dropped, or after [`HOLD_MAX`].
#[derive(Clone, Debug)]
pub(crate) struct WritePermit {
    _holder: Arc<AbortOnDropHandle<()>>,
}

impl WritePermits {
    pub(crate) fn new(threads: usize) -> Self {
        Self(Arc::new(Semaphore::new(PERMITS_PER_THREAD * threads)))
    }

    /// A permit, if one is free and nobody waits for it.
    pub(crate) fn try_acquire(&self) -> Option<WritePermit> {
        Arc::clone(&self.0).try_acquire_owned().ok().map(hold)
    }

    /// Waits for a permit. There always is one, because nothing closes the semaphore.
    pub(crate) async fn acquire(self) -> Option<WritePermit> {
        self.0.acquire_owned().await.ok().map(hold)
    }
}

fn hold(permit: OwnedSemaphorePermit) -> WritePermit {
    let holder = tokio::spawn(async move {
        tokio::time::sleep(HOLD_MAX).await;
        drop(permit);
    });
    WritePermit { _holder: Arc::new(AbortOnDropHandle::new(holder)) }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_permit_is_returned_when_its_responses_are_written_or_the_proxy_is_slow() {
        let (permits, started) = (WritePermits::new(1), Instant::now());
        let mut held: Vec<_> = std::iter::from_fn(|| permits.try_acquire()).collect();
        assert_eq!(held.len(), PERMITS_PER_THREAD);
        held.pop();
        for expected in [Duration::ZERO, HOLD_MAX] {
            held.push(permits.clone().acquire().await.unwrap());
            assert_eq!(started.elapsed(), expected);
        }
    }
}
