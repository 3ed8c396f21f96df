//! The client of a connection: whether it has authenticated, and its limits while it is anonymous.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio_util::sync::CancellationToken;

use super::eviction::{Reservation, Source, Ticket};
use super::{CLOSING_MAX, Closed, FirstMessageError, Gate, GateLimits, Inner, lock};

/// Buffers up to this size are bounded by the number of connections alone.
const SMALL_BUFFER_BYTES: usize = 64 << 10;
/// The same for all that a connection receives before it authenticates: a handshake, two requests and a flow control window.
const SMALL_RECEIVED_BYTES: usize = 192 << 10;

/// The client of a connection, as seen by requests. Clones are the same client.
#[derive(Clone, Debug)]
pub struct Client(Arc<Connection>);

#[derive(Debug)]
struct Connection {
    gate: Gate,
    peer: IpAddr,
    source: Source,
    ticket: Ticket,
    /// Cancelled when the connection must be closed.
    close: CancellationToken,
    /// The number of accepted credentials in use. Only changed while the list of connections is locked.
    credentials: AtomicUsize,
    /// See [`Client::limit_requests`].
    requests: AtomicUsize,
    /// See [`Client::count_received`].
    received: Mutex<(usize, Option<Reservation>)>,
}

impl Default for Client {
    /// The only client of a server with default limits, for requests without a connection.
    fn default() -> Self {
        let gate = Gate::new("none", GateLimits::default());
        let close = CancellationToken::new();
        let source = Source::from(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let ticket = lock(&gate.0.connections).anonymous.add(source, 1, close.clone());
        Self::new(gate, source.0, source, ticket, close)
    }
}

impl Client {
    pub(super) fn new(gate: Gate, peer: IpAddr, source: Source, ticket: Ticket, close: CancellationToken) -> Self {
        let (credentials, requests, received) = Default::default();
        Self(Arc::new(Connection { gate, peer, source, ticket, close, credentials, requests, received }))
    }

    /// Marks the connection as authenticated until it closes. The limits no longer apply to it.
    pub fn authenticated(&self) {
        if !self.is_authenticated() {
            self.add_credential();
        }
    }

    /// Marks the connection as authenticated for the duration of one stream or request.
    pub fn authenticated_stream(&self) -> AuthenticatedStream {
        self.add_credential();
        AuthenticatedStream(self.clone())
    }

    fn add_credential(&self) {
        let mut connections = lock(&self.0.gate.0.connections);
        if !self.is_authenticated() {
            if connections.anonymous.remove(self.0.ticket).is_none() {
                // The connection is being closed.
                return;
            }
            connections.authenticated += 1;
            self.0.gate.update_gauges(&connections);
        }
        self.0.credentials.fetch_add(1, Ordering::AcqRel);
        *lock(&self.0.received) = (0, None);
    }

    /// Whether the connection is exempt from the limits now.
    pub fn is_authenticated(&self) -> bool {
        self.0.credentials.load(Ordering::Acquire) > 0
    }

    /// The exact address of the client.
    pub fn peer(&self) -> IpAddr {
        self.0.peer
    }

    /// The address by which its limits are counted. See [`GateLimits::groups_ipv6`] for IPv6.
    pub fn address(&self) -> IpAddr {
        self.0.source.0
    }

    /// Maximum size of a message before authentication, in bytes.
    pub fn message_bytes(&self) -> usize {
        self.0.gate.0.limits.message_bytes
    }

    /// Counts a buffer against [`GateLimits::buffered_bytes`]. `None` if it is small, or the client is authenticated.
    pub fn reserve(&self, len: usize) -> Option<Reservation> {
        let Connection { gate, source, close, .. } = &*self.0;
        (len > SMALL_BUFFER_BYTES && !self.is_authenticated())
            .then(|| gate.0.buffers.reserve(*source, len, close.clone()))
    }

    /// On a server that requires authentication, counts received bytes as buffered until the client authenticates.
    /// HTTP/2 can retain all of them, because one small frame keeps its whole read buffer alive.
    pub fn count_received(&self, len: usize) {
        let limits = &self.0.gate.0.limits;
        if self.is_authenticated() || limits.authentication_timeout.is_none() {
            return;
        }
        let (total, reservation) = &mut *lock(&self.0.received);
        *total += len;
        if *total > limits.buffered_bytes {
            self.close(Closed::Evicted);
        } else if *total > SMALL_RECEIVED_BYTES {
            drop(reservation.take());
            *reservation = self.reserve(*total);
        }
    }

    /// Counts a request, and closes an anonymous connection after `requests_max` of them.
    pub fn limit_requests(&self, requests_max: usize) {
        if self.0.requests.fetch_add(1, Ordering::Relaxed) == requests_max && !self.is_authenticated() {
            self.close(Closed::Evicted);
        }
    }

    /// Applies the authentication timeout to a future.
    ///
    /// # Errors
    /// If it expires.
    pub async fn with_timeout<T>(&self, read: impl Future<Output = T>) -> Result<T, FirstMessageError> {
        let Inner { limits, metrics, .. } = &*self.0.gate.0;
        let Some(timeout) = limits.authentication_timeout else { return Ok(read.await) };
        tokio::time::timeout(timeout, read).await.map_err(|_| {
            metrics.messages_timeout.increment(1);
            FirstMessageError::Timeout(timeout)
        })
    }

    /// Reads the first message of an anonymous client, within [`GateLimits::messages`].
    ///
    /// # Errors
    /// If it takes too long, or too many other clients send one.
    pub async fn first_message<T>(&self, read: impl Future<Output = T>) -> Result<T, FirstMessageError> {
        let evicted = CancellationToken::new();
        let _reservation = self.0.gate.0.messages.reserve(self.0.source, 1, evicted.clone());
        tokio::select! {
            biased;
            read = self.with_timeout(read) => read,
            () = evicted.cancelled() => Err(FirstMessageError::Evicted),
        }
    }

    /// Waits until the connection is evicted, or its authentication timeout expires. The timeout starts with this call.
    pub async fn closed(self) {
        if let Some(timeout) = self.0.gate.0.limits.authentication_timeout
            && tokio::time::timeout(timeout, self.0.close.cancelled()).await.is_err()
            && !self.is_authenticated()
        {
            self.close(Closed::Timeout);
        }
        self.0.close.cancelled().await;
    }

    /// Counts a message that was refused for its size in the metrics.
    pub fn count_too_long(&self) {
        self.0.gate.0.metrics.messages_too_long.increment(1);
    }

    /// Counts a connection that timed out in the metrics.
    pub fn count_timeout(&self) {
        self.0.gate.count(Closed::Timeout);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.close.is_cancelled()
    }

    fn close(&self, reason: Closed) {
        self.0.gate.count(reason);
        self.0.close.cancel();
    }

    /// Removes the connection from its gate.
    pub(crate) fn release(&self) {
        let mut connections = lock(&self.0.gate.0.connections);
        if self.0.credentials.swap(0, Ordering::AcqRel) > 0 {
            connections.authenticated -= 1;
        } else if connections.anonymous.remove(self.0.ticket).is_none() {
            connections.closing -= 1;
            if connections.closing < CLOSING_MAX {
                self.0.gate.0.few_are_closing.notify_waiters();
            }
        }
        self.0.gate.update_gauges(&connections);
    }
}

/// A stream or request whose token was accepted. Its connection counts as authenticated until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct AuthenticatedStream(Client);

impl Drop for AuthenticatedStream {
    fn drop(&mut self) {
        let Connection { gate, ticket, close, credentials, .. } = &*self.0.0;
        let mut connections = lock(&gate.0.connections);
        if self.0.is_authenticated() && credentials.fetch_sub(1, Ordering::AcqRel) == 1 {
            connections.authenticated -= 1;
            connections.anonymous.insert(*ticket, 1, close.clone());
            gate.update_gauges(&connections);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_of_an_ipv6_client_is_not_its_network() {
        let peer = "2001:db8::7".parse().unwrap();
        let client = Gate::new("test", GateLimits::default()).client(peer).unwrap();
        assert_eq!((client.peer(), client.address()), (peer, "2001:db8::".parse().unwrap()));
    }
}
