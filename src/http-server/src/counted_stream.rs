//! Counts all that an HTTP/2 connection reads as memory of its client, except while it is authenticated.
//!
//! An indexed header or an unread frame of a few bytes keeps the whole buffer into which it was read. With frames that mean
//! nothing between them, a client can make the server keep about as much as it sends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use limits::{Client, Reservation};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::frames::FrameCounter;

/// So many bytes of a connection do not count: enough for most proxies to authenticate.
const FREE_BYTES: usize = 32 << 10;

pub(crate) struct CountedStream<S> {
    inner: S,
    /// `None` if clients need not authenticate, so that their connections read without end.
    client: Option<Client>,
    frames: FrameCounter,
    /// The memory for what was read since it was last authenticated.
    len: usize,
    reservation: Option<Reservation>,
}

impl<S> CountedStream<S> {
    pub(crate) fn new(inner: S, client: Option<Client>, streams_max: u32) -> Self {
        Self { inner, client, frames: FrameCounter::new(streams_max), len: 0, reservation: None }
    }

    fn count(&mut self, read: &[u8]) {
        let Some(client) = &self.client else { return };
        let len = self.frames.memory_of(read);
        if client.is_authenticated() {
            client.count_buffered(self.len + len);
            (self.len, self.reservation) = (0, None);
            return;
        }
        self.len += len;
        if len > 0 && self.len > FREE_BYTES {
            // A new one each time, because it counts for the client's token as soon as that is known.
            self.reservation = None;
            self.reservation = Some(client.reserve(self.len - FREE_BYTES));
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.inner).poll_read(cx, buf);
        self.count(&buf.filled()[before..]);
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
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
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use limits::{Budget, Gate, GateLimits};
    use tokio::io::{AsyncReadExt, repeat};

    use super::*;

    #[tokio::test]
    async fn what_a_connection_reads_counts_as_memory_until_it_has_authenticated() {
        for is_authenticated in [false, true] {
            let (gate, mut open) = (Gate::new("test", GateLimits::default()), Vec::new());
            for _ in 0..3 {
                let connection = gate.admit((), [10, 0, 0, 1].into()).unwrap();
                if is_authenticated {
                    connection.client().authenticated();
                }
                let mut stream = CountedStream::new(repeat(u8::MAX), Some(connection.client().clone()), 16);
                stream.read_exact(&mut vec![0; 30 << 20]).await.unwrap();
                open.push((connection, stream));
            }
            let closed = tokio::time::timeout(Duration::ZERO, open[0].0.client().clone().closed()).await;
            assert_eq!(closed.is_ok(), !is_authenticated);
        }
    }

    #[tokio::test]
    async fn connections_with_many_short_requests_give_way() {
        for (requests, gives_way) in [(2, false), (16, true)] {
            let sent = [vec![0; 24], [0, 0, 0, 1, 4, 0, 0, 0, 1].repeat(requests)].concat();
            let (gate, mut open) = (Gate::new("test", GateLimits::default()), Vec::new());
            for _ in 0..200 {
                let connection = gate.admit((), [10, 0, 0, 1].into()).unwrap();
                let mut stream = CountedStream::new(sent.as_slice(), Some(connection.client().clone()), 16);
                stream.read_to_end(&mut Vec::new()).await.unwrap();
                open.push((connection, stream));
            }
            let closed = tokio::time::timeout(Duration::ZERO, open[0].0.client().clone().closed()).await;
            assert_eq!(closed.is_ok(), gives_way);
        }
    }

    #[tokio::test]
    async fn what_a_connection_has_read_counts_again_after_its_last_stream() {
        let (gate, mut open) = (Gate::new("test", GateLimits::default()), Vec::new());
        for _ in 0..10 {
            let connection = gate.admit((), [10, 0, 0, 1].into()).unwrap();
            let _short = connection.client().authenticated_stream(Budget::default());
            let mut stream = CountedStream::new(repeat(u8::MAX), Some(connection.client().clone()), 16);
            stream.read_exact(&mut vec![0; 8 << 20]).await.unwrap();
            open.push(connection);
        }
        assert!(tokio::time::timeout(Duration::ZERO, open[0].client().clone().closed()).await.is_ok());
    }
}
