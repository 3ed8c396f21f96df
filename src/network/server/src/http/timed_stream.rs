//! Timeouts for slow clients: to send the headers of a request, to stay idle between requests, and to read a
//! response. A connection that exceeds one is closed.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// Timeouts for a client; `None` means no timeout.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientTimeouts {
    /// For sending the headers of a request, from its first byte or from the start of the connection.
    pub headers: Option<Duration>,
    /// Between requests.
    pub idle: Option<Duration>,
    /// For reading a part of a response.
    pub write: Option<Duration>,
}

/// Whether a request is being answered. While it is, reads have no timeout.
///
/// It counts starts and ends, so the number is odd while a request is being answered.
#[derive(Clone, Debug, Default)]
pub(crate) struct Busy(Arc<AtomicU64>);

impl Busy {
    /// The headers of a request were received.
    pub(crate) fn begin(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    /// The response is complete.
    pub(crate) fn end(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    fn count(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}

/// What a read waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// The rest of the headers, since this instant.
    Headers(Instant),
    /// The next request, since this instant.
    Request(Instant),
    /// Anything, because a request is being answered.
    Anything,
}

/// A stream with timeouts for slow clients.
pub(crate) struct TimedStream<S> {
    inner: S,
    timeouts: ClientTimeouts,
    busy: Busy,
    /// The count of `busy` when `awaited` was set.
    seen: u64,
    awaited: Awaited,
    read_timer: Pin<Box<Sleep>>,
    /// Runs while a write makes no progress.
    write_timer: Option<Pin<Box<Sleep>>>,
}

impl<S> TimedStream<S> {
    pub(crate) fn new(inner: S, timeouts: ClientTimeouts, busy: Busy) -> Self {
        let now = Instant::now();
        let read_timer = Box::pin(tokio::time::sleep_until(now));
        Self { inner, timeouts, busy, seen: 0, awaited: Awaited::Headers(now), read_timer, write_timer: None }
    }

    /// Updates `awaited` after requests have started or ended.
    fn settle(&mut self) {
        let count = self.busy.count();
        if count != self.seen {
            self.seen = count;
            self.awaited = if count % 2 == 1 { Awaited::Anything } else { Awaited::Request(Instant::now()) };
        }
    }

    /// Whether the timeout of a read has expired.
    fn poll_read_timer(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.settle();
        let deadline = match self.awaited {
            Awaited::Headers(since) => self.timeouts.headers.map(|timeout| since + timeout),
            Awaited::Request(since) => self.timeouts.idle.map(|timeout| since + timeout),
            Awaited::Anything => None,
        };
        let Some(deadline) = deadline else { return Poll::Pending };
        if self.read_timer.deadline() != deadline {
            self.read_timer.as_mut().reset(deadline);
        }
        self.read_timer.as_mut().poll(cx)
    }

    /// Restarts the idle timeout, because a connection is not idle while a streamed response is sent.
    fn sending(&mut self) {
        if let Awaited::Request(since) = &mut self.awaited {
            *since = Instant::now();
        }
    }

    /// The result of a write, or an error if the write has made no progress for too long.
    fn written<T>(&mut self, cx: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.write_timer = None;
            return outcome;
        }
        let Some(timeout) = self.timeouts.write else { return Poll::Pending };
        let timer = self.write_timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        ready!(timer.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TimedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.inner).poll_read(cx, buf) {
            Poll::Ready(outcome) => {
                self.settle();
                if matches!(self.awaited, Awaited::Request(_)) {
                    self.awaited = Awaited::Headers(Instant::now());
                }
                Poll::Ready(outcome)
            }
            Poll::Pending => {
                ready!(self.poll_read_timer(cx));
                Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.sending();
        let outcome = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.written(cx, outcome)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_flush(cx);
        self.written(cx, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_shutdown(cx);
        self.written(cx, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.sending();
        let outcome = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.written(cx, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const HEADERS: Duration = Duration::from_secs(1);
    const IDLE: Duration = Duration::from_secs(120);

    fn timeouts() -> ClientTimeouts {
        ClientTimeouts { headers: Some(HEADERS), idle: Some(IDLE), write: Some(Duration::from_secs(30)) }
    }

    #[tokio::test(start_paused = true)]
    async fn headers_that_do_not_come_end_the_connection() {
        let (server, mut client) = duplex(64);
        let mut server = TimedStream::new(server, timeouts(), Busy::default());
        client.write_all(b"GET").await.unwrap();
        let started = Instant::now();
        let mut read = [0; 3];
        server.read_exact(&mut read).await.unwrap();
        let error = server.read_u8().await.unwrap_err();
        assert_eq!((error.kind(), started.elapsed()), (io::ErrorKind::TimedOut, HEADERS));
    }

    #[tokio::test(start_paused = true)]
    async fn between_requests_a_client_may_be_silent_for_longer() {
        let (server, mut client) = duplex(64);
        let busy = Busy::default();
        let mut server = TimedStream::new(server, timeouts(), busy.clone());
        client.write_all(b"1").await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), b'1');
        busy.begin();
        let unanswered = tokio::time::timeout(IDLE * 2, server.read_u8()).await;
        assert!(unanswered.is_err(), "a request that is answered for long is no fault of its client");
        busy.end();
        let later = tokio::time::timeout(IDLE / 2, server.read_u8()).await;
        assert!(later.is_err(), "it is still waited for");
        client.write_all(b"2").await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), b'2');
        busy.begin();
        busy.end();
        let started = Instant::now();
        assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed(), IDLE, "a request that was answered at once was one as well");
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_is_not_taken_ends_the_connection() {
        let (server, _client) = duplex(4);
        let mut server = TimedStream::new(server, timeouts(), Busy::default());
        assert_eq!(server.write_all(b"too long").await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
