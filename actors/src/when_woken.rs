//! A stream wrapper that polls the inner stream only after that stream has triggered its waker.
//!
//! Whenever a task is woken, it polls all of its event sources. Polling idle timers, channels and cancellation tokens costs
//! locks and cache misses for every message of every proxy. `FuturesUnordered` also avoids these polls, but its own
//! overhead is about as high as the cost of the polls.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::Stream;
use futures::task::AtomicWaker;

/// Yields the items of the inner stream. After the inner stream returns `Pending`, it is not polled again until it triggers
/// its waker.
pub(crate) struct WhenWoken<S> {
    inner: Pin<Box<S>>,
    signal: Arc<Signal>,
    /// Whether the last poll of the inner stream returned `Pending`, so that a wake-up will follow.
    is_pending: bool,
}

#[derive(Default)]
struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<S> WhenWoken<S> {
    pub(crate) fn new(inner: S) -> Self {
        Self { inner: Box::pin(inner), signal: Arc::default(), is_pending: false }
    }
}

impl<S: Stream> Stream for WhenWoken<S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<S::Item>> {
        // Register the waker first, so that no wake-up is lost after the check.
        self.signal.task.register(cx.waker());
        if !self.signal.is_woken.swap(false, Ordering::Acquire) && self.is_pending {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.signal));
        let polled = self.inner.as_mut().poll_next(&mut Context::from_waker(&waker));
        self.is_pending = polled.is_pending();
        polled
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_stream_is_polled_for_its_own_events_and_wakes_its_last_task() {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let mut polls = 0;
        let mut stream = WhenWoken::new(futures::stream::poll_fn(|cx| {
            polls += 1;
            receiver.poll_recv(cx)
        }));
        assert!((0..10).all(|_| stream.next().now_or_never().is_none()));
        tokio::spawn(async move { [1, 2].map(|item| sender.send(item)) });
        assert_eq!(stream.collect::<Vec<_>>().await, [1, 2]);
        assert_eq!(polls, 4);
    }
}
