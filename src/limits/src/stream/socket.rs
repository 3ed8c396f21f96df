//! Limits what the kernel keeps for a TCP connection. A control group of version 2 counts that as memory of the process.
//!
//! The kernel lets the buffers of a busy connection grow to megabytes, and keeps unsent data for minutes after the socket was closed.

use std::io;
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::{SockRef, Socket};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use super::Admission;

/// The send buffer gets a fixed size after so many bytes to a stranger. Most proxies, zones and replicas authenticate earlier, so the kernel goes
/// on tuning their buffers.
const TUNED_BYTES: usize = 16 << 10;
/// That size, and the one for a client that authenticates later. The kernel doubles both, see `socket(7)`.
const SMALL_BUFFER_BYTES: usize = 64 << 10;
const LARGE_BUFFER_BYTES: usize = 1 << 20;

/// How long a client can take to receive the rest after its connection was closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);
/// No event tells that it has. So that is checked after this time, and then at intervals that double.
const FIRST_CHECK: Duration = Duration::from_millis(5);

/// An accepted TCP connection. After it is dropped, it counts in its gate until the kernel keeps nothing for it.
#[derive(Debug)]
pub struct ClientSocket {
    stream: TcpStream,
    admission: Arc<Admission>,
    send_buffer: SendBuffer,
}

/// The bytes that have passed the send buffer since the client was last trusted.
#[derive(Debug)]
struct SendBuffer(usize);

impl SendBuffer {
    /// Counts bytes. Returns a size if the buffer needs another one now.
    fn count(&mut self, len: usize, is_limited: bool) -> Option<usize> {
        let was_small = self.0 > TUNED_BYTES;
        self.0 = if is_limited { self.0.saturating_add(len) } else { 0 };
        let is_small = self.0 > TUNED_BYTES;
        (is_small != was_small).then_some(if is_small { SMALL_BUFFER_BYTES } else { LARGE_BUFFER_BYTES })
    }
}

impl ClientSocket {
    pub(super) fn new(stream: TcpStream, admission: Arc<Admission>) -> Self {
        Self { stream, admission, send_buffer: SendBuffer(0) }
    }

    pub(super) fn tcp(&self) -> &TcpStream {
        &self.stream
    }

    /// Sends the rest and then the end of the connection, in a task of its own. A connection that must give way is reset at once.
    fn close_in_background(&self) -> io::Result<()> {
        let socket = SockRef::from(&self.stream);
        socket.shutdown(Shutdown::Both)?;
        if self.admission.0.end().is_cancelled() {
            discard_unsent(&socket);
            return Ok(());
        }
        let Some(runtime) = Handle::try_current().ok().filter(|_| !is_closed(&socket)) else { return Ok(()) };
        let (socket, admission) = (socket.try_clone()?, Arc::clone(&self.admission));
        runtime.spawn(async move {
            let closed = tokio::time::timeout(CLOSE_TIMEOUT, until_closed(&socket));
            admission.0.end().run_until_cancelled(closed).await;
            discard_unsent(&socket);
        });
        Ok(())
    }
}

/// Whether both sides have closed the connection, and all is acknowledged.
fn is_closed(socket: &Socket) -> bool {
    socket.peer_addr().is_err()
}

async fn until_closed(socket: &Socket) {
    let mut interval = FIRST_CHECK;
    while !is_closed(socket) {
        tokio::time::sleep(interval).await;
        interval *= 2;
    }
}

/// Has the connection reset when the socket is dropped.
pub(super) fn discard_unsent(socket: &Socket) {
    if let Err(error) = socket.set_linger(Some(Duration::ZERO)) {
        tracing::debug!(%error, "could not set SO_LINGER");
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        let socket = SockRef::from(&self.stream);
        // With unread data the kernel resets the connection itself, so that a client that still sends does not wait.
        let has_unread = || socket.peek(&mut [MaybeUninit::uninit()]).is_ok_and(|len| len > 0);
        if !has_unread() && self.close_in_background().is_err() {
            discard_unsent(&socket);
        }
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, admission, send_buffer } = &mut *self;
        let Admission(client) = &**admission;
        if let Some(size) = send_buffer.count(bufs.iter().map(|buf| buf.len()).sum(), client.is_queued()) {
            SockRef::from(&*stream).set_send_buffer_size(size)?;
        }
        let len = ready!(Pin::new(stream).poll_write_vectored(cx, bufs))?;
        if client.is_authenticated() {
            client.count_buffered(len);
        }
        Poll::Ready(Ok(len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::{Gate, GateLimits, LimitedStream};

    /// More than the client takes without reading, and less than the kernel of the server takes.
    static ANSWER: [u8; 40_000] = [1; _];

    async fn connect(gate: &Gate) -> (LimitedStream<ClientSocket>, TcpStream) {
        let (listener, client) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpSocket::new_v4().unwrap());
        client.set_recv_buffer_size(8 << 10).unwrap();
        let client = client.connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, peer) = listener.accept().await.unwrap();
        (LimitedStream::of_socket(server, gate.client(peer.ip()).unwrap()), client)
    }

    #[tokio::test]
    async fn the_kernel_has_small_buffers_until_a_client_has_authenticated() {
        let (mut server, mut client) = connect(&Gate::new("test", GateLimits::default())).await;
        for is_small in [true, false] {
            let mut read = ANSWER;
            tokio::try_join!(server.write_all(&ANSWER), client.read_exact(&mut read)).unwrap();
            assert_eq!(SockRef::from(server.tcp()).send_buffer_size().unwrap() == 2 * SMALL_BUFFER_BYTES, is_small);
            server.client().authenticated();
        }
    }

    #[tokio::test]
    async fn a_closed_connection_counts_until_its_answer_is_received() {
        for is_displaced in [false, true] {
            let gate = Gate::new("test", GateLimits { unauthenticated: 1, ..GateLimits::default() });
            let (mut server, mut client) = connect(&gate).await;
            client.shutdown().await.unwrap();
            server.write_all(&ANSWER).await.unwrap();
            drop(server);
            if is_displaced {
                connect(&gate).await;
                tokio::time::timeout(CLOSE_TIMEOUT / 2, client.ready(Interest::ERROR)).await.unwrap().unwrap();
            }
            let read = client.read_to_end(&mut Vec::new()).await;
            assert_eq!(read.ok(), (!is_displaced).then_some(ANSWER.len()));
        }
    }
}
