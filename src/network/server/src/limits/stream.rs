//! A connection that fails when it is evicted, or when its client does not authenticate in time.

mod listener;

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::future::{BoxFuture, Fuse, FusedFuture, FutureExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

pub use self::listener::{LimitedListener, ReceiveBuffers};
use crate::limits::gate::Client;

/// An anonymous connection yields to other tasks after this many bytes. They can be thousands of HTTP/2 frames.
const YIELD_BYTES: usize = 4096;

/// A connection with limits while its client is anonymous. They take effect when it is read or written, so a server
/// that may do neither for a while also waits for [`Client::closed`].
pub struct LimitedStream<S> {
    inner: S,
    client: Client,
    closed: Fuse<BoxFuture<'static, ()>>,
    bytes_since_yield: usize,
    /// Discards unsent data when the gate has closed the connection.
    reset: fn(&S),
}

impl<S> std::fmt::Debug for LimitedStream<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LimitedStream").field("client", self.client()).finish_non_exhaustive()
    }
}

impl LimitedStream<TcpStream> {
    /// The socket, for its addresses and options.
    pub fn tcp(&self) -> &TcpStream {
        &self.inner
    }
}

impl<S> LimitedStream<S> {
    pub(crate) fn new(inner: S, client: Client, reset: fn(&S)) -> Self {
        Self { inner, closed: client.clone().closed().boxed().fuse(), client, bytes_since_yield: 0, reset }
    }

    /// The client of this connection.
    pub fn client(&self) -> &Client {
        &self.client
    }

    fn is_closed(&mut self, cx: &mut Context<'_>) -> bool {
        if self.client.is_authenticated() {
            // The timer must not fire later, between two streams.
            self.closed = Fuse::terminated();
            return false;
        }
        if self.closed.is_terminated() { self.client.is_closed() } else { self.closed.poll_unpin(cx).is_ready() }
    }
}

impl<S> Drop for LimitedStream<S> {
    fn drop(&mut self) {
        if self.client.is_closed() {
            (self.reset)(&self.inner);
        }
        self.client.release();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.is_closed(cx) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if self.bytes_since_yield >= YIELD_BYTES {
            // Uses up the task's budget. Returning `Pending` once is not enough: TLS and HTTP/2 would poll again at once.
            self.bytes_since_yield = 0;
            for _ in 0..u8::MAX {
                ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
            }
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(cx, buf))?;
        if !self.client.is_authenticated() {
            let len = buf.filled().len() - before;
            self.bytes_since_yield += len;
            self.client.count_received(len);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        // The server may not read while a write is blocked.
        if self.is_closed(cx) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.is_closed(cx) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::Instant;

    use super::*;
    use crate::limits::{Gate, GateLimits};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn gate(anonymous: usize) -> Gate {
        Gate::new("test", GateLimits { anonymous, ..GateLimits::default() })
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_authenticate_is_cut_off_even_while_it_sends() {
        let (server, mut client) = duplex(1);
        let mut server = gate(10).admit(server, [10, 0, 0, 1].into()).unwrap();
        let started = Instant::now();
        let sends = tokio::spawn(async move {
            while client.write_all(b"x").await.is_ok() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
        let mut read = Vec::new();
        let error = server.read_to_end(&mut read).await.unwrap_err();
        assert_eq!((error.kind(), started.elapsed()), (io::ErrorKind::TimedOut, TIMEOUT));
        assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut, "it stays ended");
        drop(server);
        sends.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn an_authenticated_client_may_be_idle_and_is_not_evicted() {
        let gate = gate(1);
        let (server, mut client) = duplex(1);
        let mut server = gate.admit(server, [10, 0, 0, 1].into()).unwrap();
        server.client().authenticated();
        let others: Vec<_> = (0..9).map(|_| gate.admit(duplex(1).0, [10, 0, 0, 1].into()).unwrap()).collect();
        assert!(tokio::time::timeout(TIMEOUT * 9, server.read_u8()).await.is_err(), "it is still read");
        client.write_all(b"x").await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), b'x');
        drop(others);
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_silent_client_is_evicted() {
        let gate = gate(1);
        let (first, _first) = duplex(1);
        let (second, mut client) = duplex(1);
        let mut first = gate.admit(first, [10, 0, 0, 1].into()).unwrap();
        let started = Instant::now();
        let (ended, mut second) =
            tokio::join!(first.read_u8(), async { gate.admit(second, [10, 0, 0, 1].into()).unwrap() });
        assert_eq!((ended.unwrap_err().kind(), started.elapsed()), (io::ErrorKind::TimedOut, Duration::ZERO));
        client.write_all(b"x").await.unwrap();
        assert_eq!(second.read_u8().await.unwrap(), b'x');
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_its_answer_is_evicted() {
        let gate = gate(1);
        let (first, _first) = duplex(1);
        let mut first = gate.admit(first, [10, 0, 0, 1].into()).unwrap();
        let (ended, _second) =
            tokio::join!(first.write_all(b"answer"), async { gate.admit(duplex(1).0, [10, 0, 0, 1].into()) });
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn an_anonymous_flood_lets_other_tasks_run_and_is_cut_off() {
        let gate = Gate::new("test", GateLimits { buffered_bytes: 1 << 20, ..GateLimits::default() });
        let mut flood = gate.admit(tokio::io::repeat(0), [10, 0, 0, 1].into()).unwrap();
        let other_task = tokio::spawn(async {});
        let mut reads = 0;
        while flood.read_exact(&mut [0; YIELD_BYTES]).await.is_ok() {
            reads += 1;
            assert_eq!(other_task.is_finished(), reads > 1);
        }
        assert_eq!(reads, 257);
    }
}
