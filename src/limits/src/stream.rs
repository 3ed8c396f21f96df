//! A connection that is closed if its client does not authenticate in time, or if a newer connection takes its
//! place.

mod listener;
mod socket;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

pub use self::listener::{LimitedListener, ReceiveBuffers};
pub use self::socket::ClientSocket;
use crate::gate::Client;
use crate::turn::{NextTurn, TURN_BYTES};

/// When a connection is closed.
enum End {
    /// When this future ends, unless the client has authenticated by then.
    When(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// The connection is closed.
    Now,
    /// The client has authenticated.
    Never,
}

/// Whether a connection may read.
enum Turn {
    /// It has its turn, in which it has read so many bytes.
    Reading(usize),
    /// Its turn has ended after so many bytes, because it had nothing to read. Its next byte shows that it needs another.
    Idle(usize),
    /// It waits. That byte is kept until then.
    Waiting(NextTurn, Option<u8>),
}

/// A client counts in its gate until this is dropped.
#[derive(Debug)]
struct Admission(Client);

impl Drop for Admission {
    fn drop(&mut self) {
        self.0.leave();
    }
}

/// A connection with limits until its client has authenticated. They take effect when it is read or written, so a server
/// that may do neither for a while also waits for [`Client::closed`].
pub struct LimitedStream<S> {
    inner: S,
    admission: Arc<Admission>,
    end: End,
    turn: Turn,
}

impl<S> std::fmt::Debug for LimitedStream<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LimitedStream").field("client", self.client()).finish_non_exhaustive()
    }
}

impl LimitedStream<ClientSocket> {
    fn of_socket(stream: TcpStream, client: Client) -> Self {
        let admission = Arc::new(Admission(client));
        Self::admitted(ClientSocket::new(stream, Arc::clone(&admission)), admission)
    }

    /// For its addresses and options.
    pub fn tcp(&self) -> &TcpStream {
        self.inner.tcp()
    }
}

impl<S> LimitedStream<S> {
    pub(crate) fn new(inner: S, client: Client) -> Self {
        Self::admitted(inner, Arc::new(Admission(client)))
    }

    fn admitted(inner: S, admission: Arc<Admission>) -> Self {
        let end = End::When(Box::pin(admission.0.clone().closed()));
        Self { inner, admission, end, turn: Turn::Idle(0) }
    }

    pub fn client(&self) -> &Client {
        &self.admission.0
    }

    fn has_ended(&mut self, cx: &mut Context<'_>) -> bool {
        if let End::When(end) = &mut self.end {
            if self.admission.0.is_authenticated() {
                self.end = End::Never;
            } else if end.as_mut().poll(cx).is_ready() {
                self.end = if self.admission.0.is_authenticated() { End::Never } else { End::Now };
            }
        }
        matches!(self.end, End::Now)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.has_ended(cx) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let Self { inner, admission, turn, .. } = &mut *self;
        let Admission(client) = &**admission;
        while buf.remaining() > 0 {
            match turn {
                Turn::Idle(len) if client.is_queued() => {
                    let mut byte = [0];
                    let mut first = ReadBuf::new(&mut byte);
                    ready!(Pin::new(&mut *inner).poll_read(cx, &mut first))?;
                    let Some(byte) = first.filled().first() else { break };
                    *turn = Turn::Waiting(client.read_turn(*len), Some(*byte));
                }
                Turn::Idle(len) => *turn = Turn::Reading(*len),
                Turn::Reading(len @ TURN_BYTES..) => *turn = Turn::Waiting(client.read_turn(*len), None),
                Turn::Waiting(next, first) => {
                    ready!(next.as_mut().poll(cx));
                    let first = first.take();
                    *turn = Turn::Reading(0);
                    if let Some(byte) = first {
                        buf.put_slice(&[byte]);
                        break;
                    }
                }
                Turn::Reading(len) => {
                    let before = buf.filled().len();
                    let read = Pin::new(inner).poll_read(cx, buf);
                    *len += buf.filled().len() - before;
                    client.count_read(buf.filled().len() - before);
                    if read.is_pending() && client.is_queued() {
                        *turn = Turn::Idle(*len);
                    }
                    return read;
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        // While a client does not read its answer, nothing else may look whether it has to leave.
        if self.has_ended(cx) {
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
        if self.has_ended(cx) {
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
    use crate::{Gate, GateLimits};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn gate(unauthenticated: usize) -> Gate {
        Gate::new("test", GateLimits { unauthenticated, ..GateLimits::default() })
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
    async fn who_has_authenticated_may_be_silent_and_gives_way_to_nobody() {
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
    async fn the_oldest_silent_client_makes_room() {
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
    async fn a_client_that_does_not_read_its_answer_makes_room() {
        let gate = gate(1);
        let (first, _first) = duplex(1);
        let mut first = gate.admit(first, [10, 0, 0, 1].into()).unwrap();
        let (ended, _second) =
            tokio::join!(first.write_all(b"answer"), async { gate.admit(duplex(1).0, [10, 0, 0, 1].into()) });
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn who_leaves_long_answers_unread_is_cut_off() {
        let gate = gate(100);
        let answer = vec![0; 10 << 20];
        let (mut servers, mut clients) = (Vec::new(), Vec::new());
        for _ in 0..20 {
            let (server, client) = duplex(1);
            let mut server = gate.admit(server, [10, 0, 0, 1].into()).unwrap();
            let kept = server.client().keep(answer.clone().into());
            servers.push(tokio::spawn(async move { server.write_all(&kept).await }));
            clients.push(client);
        }
        tokio::time::sleep(TIMEOUT / 2).await;
        assert_eq!(servers.iter().filter(|server| !server.is_finished()).count(), 6);
    }
}
