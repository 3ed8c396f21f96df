//! Admits connections to a server, and limits clients that have not authenticated.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use metrics::{Counter, Gauge, counter, gauge};
use tokio_util::sync::CancellationToken;

use crate::log_limit::LogLimit;
use crate::stream::LimitedStream;
use crate::unread::{Kept, Unread};
use crate::waiting::{Source, Ticket, Waiting};

/// Answers up to this length do not count as long, in bytes.
const ANSWER_LEN_SHORT: usize = 16 << 10;

/// The limits of a server for clients that have not authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateLimits {
    /// Maximum number of open connections, including authenticated clients.
    pub connections: usize,
    /// Maximum number of connections that have not authenticated.
    pub unauthenticated: usize,
    /// The same for one client address.
    pub unauthenticated_by_address: usize,
    /// Timeout for authentication, from the start of the connection; `None` if clients need not authenticate.
    pub authentication_timeout: Option<Duration>,
    /// How many messages of such clients are read at the same time.
    pub messages: usize,
    /// Maximum size of such a message, in bytes.
    pub message_bytes: usize,
}

impl Default for GateLimits {
    /// Enough for some thousand clients that connect at once from one address.
    fn default() -> Self {
        Self {
            connections: usize::MAX,
            unauthenticated: 4096,
            unauthenticated_by_address: usize::MAX,
            authentication_timeout: Some(Duration::from_secs(30)),
            messages: 1024,
            message_bytes: 256 * 1024,
        }
    }
}

/// Why a client that has not authenticated is disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unauthenticated {
    /// It took too long.
    #[error("no message that authenticates the client came in {0:?}")]
    Late(Duration),
    /// There are too many such connections, and newer ones have priority.
    #[error("too many clients that have not authenticated send messages, try again later")]
    Displaced,
}

/// Admits connections to one server. Clones share it.
#[derive(Clone, Debug)]
pub struct Gate(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    server: &'static str,
    limits: GateLimits,
    connections: Mutex<Connections>,
    messages: Mutex<Waiting>,
    answers: Arc<Mutex<Unread>>,
    metrics: Metrics,
    warnings: LogLimit,
}

#[derive(Debug, Default)]
struct Connections {
    unauthenticated: Waiting,
    authenticated: usize,
}

/// Why a connection was closed: a label in metrics.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Closed {
    /// Authenticated clients use all connections.
    Full,
    /// A newer connection took its place.
    Displaced,
    /// It did not authenticate in time.
    Late,
}

struct Metrics {
    accepted: Counter,
    full: Counter,
    displaced: Counter,
    late: Counter,
    messages_displaced: Counter,
    messages_late: Counter,
    authenticated: Gauge,
    unauthenticated: Gauge,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    fn of(server: &'static str) -> Self {
        let closed =
            |reason: &'static str| counter!("connections_closed_total", "server" => server, "reason" => reason);
        let refused = |reason: &'static str| counter!("messages_refused_total", "server" => server, "reason" => reason);
        let open = |client: &'static str| gauge!("connections_open", "server" => server, "client" => client);
        Self {
            accepted: counter!("connections_accepted_total", "server" => server),
            full: closed("full"),
            displaced: closed("displaced"),
            late: closed("late"),
            messages_displaced: refused("displaced"),
            messages_late: refused("late"),
            authenticated: open("authenticated"),
            unauthenticated: open("unauthenticated"),
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Gate {
    /// `server` is the label of its metrics.
    pub fn new(server: &'static str, limits: GateLimits) -> Self {
        let (connections, messages, answers) = (Mutex::default(), Mutex::default(), Arc::default());
        let (metrics, warnings) = (Metrics::of(server), LogLimit::once_a_minute());
        Self(Arc::new(Inner { server, limits, connections, messages, answers, metrics, warnings }))
    }

    pub fn limits(&self) -> &GateLimits {
        &self.0.limits
    }

    /// Admits a new connection. Returns `None` if authenticated clients use all connections. Otherwise, if
    /// there are too many connections that have not authenticated, the oldest of them is closed.
    pub fn admit<S>(&self, stream: S, peer: IpAddr) -> Option<LimitedStream<S>> {
        let client = self.client(peer)?;
        Some(LimitedStream::new(stream, client))
    }

    fn client(&self, peer: IpAddr) -> Option<Client> {
        let Inner { limits, metrics, .. } = &*self.0;
        let source = Source::from(peer);
        let mut connections = lock(&self.0.connections);
        let (of_source, count) = (connections.unauthenticated.count_of(source), connections.unauthenticated.count());
        let is_full = count >= limits.unauthenticated || count + connections.authenticated >= limits.connections;
        if of_source >= limits.unauthenticated_by_address {
            connections.unauthenticated.end_oldest_of(source);
            self.closed(Closed::Displaced, &connections);
        } else if is_full && connections.unauthenticated.end_oldest() {
            self.closed(Closed::Displaced, &connections);
        } else if is_full {
            self.closed(Closed::Full, &connections);
            return None;
        }
        let (ticket, end) = connections.unauthenticated.enter(source);
        metrics.accepted.increment(1);
        self.show(&connections);
        Some(Client(Arc::new(Connection {
            gate: self.clone(),
            source,
            ticket,
            end,
            proofs: AtomicUsize::new(0),
            requests: AtomicUsize::new(0),
        })))
    }

    fn closed(&self, why: Closed, connections: &Connections) {
        let Inner { server, limits, .. } = &*self.0;
        self.count(why);
        if !self.0.warnings.allows() {
            return;
        }
        let (authenticated, unauthenticated) = (connections.authenticated, connections.unauthenticated.count());
        let (limit, limit_of_all) = (limits.unauthenticated, limits.connections);
        tracing::warn!(
            server,
            authenticated,
            unauthenticated,
            limit,
            limit_of_all,
            "more connections than the limits allow"
        );
    }

    pub(crate) fn count(&self, why: Closed) {
        let metrics = &self.0.metrics;
        match why {
            Closed::Full => metrics.full.increment(1),
            Closed::Displaced => metrics.displaced.increment(1),
            Closed::Late => metrics.late.increment(1),
        }
    }

    fn show(&self, connections: &Connections) {
        // The number is small enough to be exact as a double.
        self.0.metrics.authenticated.set(connections.authenticated as f64);
        self.0.metrics.unauthenticated.set(connections.unauthenticated.count() as f64);
    }
}

/// The client of a connection, as seen by requests. Clones are the same client.
#[derive(Clone, Debug)]
pub struct Client(Arc<Connection>);

#[derive(Debug)]
struct Connection {
    gate: Gate,
    source: Source,
    ticket: Ticket,
    /// Cancelled when the connection must be closed.
    end: CancellationToken,
    /// How many credentials count for the connection now. Only changed while the list of connections is locked.
    proofs: AtomicUsize,
    /// See [`Client::limit_requests`].
    requests: AtomicUsize,
}

impl Default for Client {
    /// The only client of a server with default limits, for requests without a connection.
    fn default() -> Self {
        let gate = Gate::new("none", GateLimits::default());
        let source = Source::from(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let (ticket, end) = lock(&gate.0.connections).unauthenticated.enter(source);
        Self(Arc::new(Connection {
            gate,
            source,
            ticket,
            end,
            proofs: AtomicUsize::new(0),
            requests: AtomicUsize::new(0),
        }))
    }
}

impl Client {
    /// Records that the client has authenticated for the whole connection. The limits no longer apply to it.
    pub fn authenticated(&self) {
        if !self.is_authenticated() {
            self.add_proof();
        }
    }

    /// Records that a stream has authenticated. After the last such stream the connection gives way to newer ones again.
    /// Otherwise one token could fill the server with idle connections.
    pub fn authenticated_stream(&self) -> AuthenticatedStream {
        self.add_proof();
        AuthenticatedStream(self.clone())
    }

    fn add_proof(&self) {
        let mut connections = lock(&self.0.gate.0.connections);
        if !self.is_authenticated() {
            if !connections.unauthenticated.leave(self.0.ticket) {
                // The connection is being closed.
                return;
            }
            connections.authenticated += 1;
            self.0.gate.show(&connections);
        }
        self.0.proofs.fetch_add(1, Ordering::AcqRel);
    }

    pub fn is_authenticated(&self) -> bool {
        self.0.proofs.load(Ordering::Acquire) > 0
    }

    /// Its address, for logs. Of an IPv6 address only the first 64 bits are known.
    pub fn address(&self) -> IpAddr {
        self.source().0
    }

    pub(crate) fn source(&self) -> Source {
        self.0.source
    }

    /// Maximum size of a message before authentication, in bytes.
    pub fn message_bytes(&self) -> usize {
        self.0.gate.0.limits.message_bytes
    }

    /// Reads the message with which the client authenticates.
    ///
    /// # Errors
    /// If it takes too long.
    pub async fn in_time<T>(&self, read: impl Future<Output = T>) -> Result<T, Unauthenticated> {
        let Inner { limits, metrics, .. } = &*self.0.gate.0;
        let Some(timeout) = limits.authentication_timeout else { return Ok(read.await) };
        tokio::time::timeout(timeout, read).await.map_err(|_| {
            metrics.messages_late.increment(1);
            Unauthenticated::Late(timeout)
        })
    }

    /// Reads the first message of a client. Only a limited number of them is read at the same time.
    ///
    /// # Errors
    /// If it takes too long, or too many other clients send one.
    pub async fn first_message<T>(&self, read: impl Future<Output = T>) -> Result<T, Unauthenticated> {
        let reading = Reading::begin(self);
        tokio::select! {
            biased;
            read = self.in_time(read) => read,
            () = reading.end.cancelled() => {
                self.0.gate.0.metrics.messages_displaced.increment(1);
                Err(Unauthenticated::Displaced)
            }
        }
    }

    /// Keeps an answer for a stranger until it is read. If strangers leave too much unread, the connections of those who
    /// keep most are closed.
    pub fn keep(&self, answer: Bytes) -> Bytes {
        if answer.len() <= ANSWER_LEN_SHORT {
            return answer;
        }
        let Connection { gate, source, end, .. } = &*self.0;
        let closed = || gate.count(Closed::Displaced);
        Bytes::from_owner(Kept::new(answer, &gate.0.answers, *source, end, closed))
    }

    /// Waits until the connection must be closed: it has not authenticated in time, or it must give way to others. The
    /// time begins with this call.
    pub async fn closed(self) {
        let end = &self.0.end;
        if let Some(timeout) = self.0.gate.0.limits.authentication_timeout
            && tokio::time::timeout(timeout, end.cancelled()).await.is_err()
            && !self.is_authenticated()
        {
            self.late();
            end.cancel();
        }
        end.cancelled().await;
    }

    /// Counts a request of a stranger, and closes his connection when he has sent more than `most`.
    pub fn limit_requests(&self, most: usize) {
        if self.0.requests.fetch_add(1, Ordering::Relaxed) == most && !self.is_authenticated() {
            self.late();
            self.0.end.cancel();
        }
    }

    /// Counts a connection that is closed because the client took too long.
    pub fn late(&self) {
        self.0.gate.count(Closed::Late);
    }

    pub(crate) fn leave(&self) {
        let mut connections = lock(&self.0.gate.0.connections);
        if self.0.proofs.swap(0, Ordering::AcqRel) > 0 {
            connections.authenticated -= 1;
        } else {
            connections.unauthenticated.leave(self.0.ticket);
        }
        self.0.gate.show(&connections);
    }
}

/// A stream whose token was accepted. Its connection counts as authenticated until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct AuthenticatedStream(Client);

impl Drop for AuthenticatedStream {
    fn drop(&mut self) {
        let Connection { gate, ticket, end, proofs, .. } = &*self.0.0;
        let mut connections = lock(&gate.0.connections);
        if self.0.is_authenticated() && proofs.fetch_sub(1, Ordering::AcqRel) == 1 {
            connections.authenticated -= 1;
            connections.unauthenticated.insert(*ticket, end.clone());
            gate.show(&connections);
        }
    }
}

/// A message that is being read.
struct Reading<'a> {
    messages: &'a Mutex<Waiting>,
    ticket: Ticket,
    end: CancellationToken,
}

impl<'a> Reading<'a> {
    fn begin(client: &'a Client) -> Self {
        let Inner { messages, limits, .. } = &*client.0.gate.0;
        let mut waiting = lock(messages);
        if waiting.count() >= limits.messages {
            waiting.end_oldest();
        }
        let (ticket, end) = waiting.enter(client.0.source);
        Self { messages, ticket, end }
    }
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        lock(self.messages).leave(self.ticket);
    }
}

#[cfg(test)]
mod tests;
