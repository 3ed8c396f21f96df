//! Wraps a plaintext connection to detect whether the server also responds in plaintext. HTTP/2 errors alone do not reveal that
//! a server expects TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first byte of a TLS alert. An HTTP/2 server never starts with this byte: it starts with the high byte of a frame length,
/// and its first frame is short.
const TLS_ALERT: u8 = 21;

/// A connection without TLS.
#[derive(Debug)]
pub(super) struct Unencrypted<S> {
    stream: S,
    is_answered: Arc<AtomicBool>,
}

impl<S> Unencrypted<S> {
    /// Wraps a stream. `is_answered` is set when the server sends anything other than a TLS alert.
    pub(super) fn new(stream: S, is_answered: Arc<AtomicBool>) -> Self {
        Self { stream, is_answered }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Unencrypted<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let begin = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        if buf.filled().get(begin).is_some_and(|first| *first != TLS_ALERT) {
            self.is_answered.store(true, Ordering::Release);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unencrypted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
