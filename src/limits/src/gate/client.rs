//! The client of a connection that has passed a gate: whether it has authenticated, and its limits until then.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use super::waiting::{Source, Ticket, Waiting};
use super::{CLOSING_MAX, Closed, Gate, GateLimits, Inner, Tier, Unauthenticated, lock};
use crate::budget::Budget;
use crate::memory::{Kept, Reservation};
use crate::turn::{NextTurn, Owner, Pace, REQUEST_BYTES};

/// Answers up to this length do not count as long, in bytes.
const ANSWER_LEN_SHORT: usize = 16 << 10;

/// The most that HTTP/2 or the kernel can keep in the buffers of a connection, in bytes.
const BUFFERED_LEN_MAX: usize = 8 << 20;

/// Who has sent a request with valid credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requester {
    /// All connections of the user or token with this name share their turns.
    User(Arc<str>),
    /// An administrator waits for no turn.
    Administrator,
}

/// The client of a connection, as seen by requests. Clones are the same client.
#[derive(Clone, Debug)]
pub struct Client(pub(super) Arc<Connection>);

#[derive(Debug)]
pub(super) struct Connection {
    gate: Gate,
    source: Source,
    ticket: Ticket,
    /// Cancelled when the connection must be closed.
    pub(super) end: CancellationToken,
    /// How many credentials count for the connection now. Only changed while the list of connections is locked.
    proofs: AtomicUsize,
    /// See [`Client::limit_requests`].
    requests: AtomicUsize,
    /// See [`Client::count_request`].
    requests_of_turn: AtomicUsize,
    /// Whether its last turn was among the heavy senders.
    has_heavy_turn: AtomicBool,
    /// See [`Client::identify`].
    requester: Mutex<Option<Requester>>,
    /// That of the stream which has authenticated last.
    budget: Mutex<Option<Budget>>,
    /// See [`Client::count_buffered`].
    buffered_len: AtomicUsize,
    /// Counts these bytes while the connection has no authenticated stream.
    buffers: Mutex<Option<Reservation>>,
}

impl Default for Client {
    /// The only client of a server with default limits, for requests without a connection.
    fn default() -> Self {
        let gate = Gate::new("none", GateLimits::default());
        let source = Source::from(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let (ticket, end) = lock(&gate.0.connections).unauthenticated.enter(source);
        Self::new(gate, source, ticket, end)
    }
}

impl Client {
    pub(super) fn new(gate: Gate, source: Source, ticket: Ticket, end: CancellationToken) -> Self {
        let (proofs, requests, requests_of_turn, requester, budget, has_heavy_turn, buffered_len, buffers) =
            Default::default();
        Self(Arc::new(Connection {
            gate,
            source,
            ticket,
            end,
            proofs,
            requests,
            requests_of_turn,
            requester,
            budget,
            has_heavy_turn,
            buffered_len,
            buffers,
        }))
    }

    /// Records that the client has authenticated for the whole connection. The limits no longer apply to it.
    pub fn authenticated(&self) {
        if !self.is_authenticated() {
            self.add_proof();
        }
    }

    /// Records who has sent the current request. Until the next request has its turn, the connection does not wait with the
    /// strangers of its address. It still gives way to newer connections.
    pub fn identify(&self, requester: Requester) {
        *lock(&self.0.requester) = Some(requester);
    }

    /// Waits until an HTTP/1 request may be handled. One read can bring hundreds of them.
    pub async fn request_turn(&self) {
        self.pace().wait(REQUEST_BYTES).await;
        *lock(&self.0.requester) = None;
    }

    /// Counts an HTTP/2 request, so that the next read waits longer. The request itself does not wait: the decoded headers
    /// of all streams would fill the memory.
    pub fn count_request(&self) {
        self.0.requests_of_turn.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts bytes that were read against the rate of strangers, if their server has one.
    pub(crate) fn count_read(&self, len: usize) {
        let Inner { heavy_senders, strangers, .. } = &*self.0.gate.0;
        if let Some(heavy) = heavy_senders.as_ref().filter(|_| !self.is_authenticated()) {
            heavy.count(self.address(), len);
            if self.0.has_heavy_turn.load(Ordering::Relaxed) { &heavy.turns } else { &strangers.turns }.count(len);
        }
    }

    /// Notes bytes that the buffers of an authenticated connection may keep. They count as its memory after its last stream.
    /// Otherwise one token could fill the buffers of any number of connections, each with one short stream.
    pub fn count_buffered(&self, len: usize) {
        let buffered = &self.0.buffered_len;
        buffered.store(BUFFERED_LEN_MAX.min(buffered.load(Ordering::Relaxed) + len), Ordering::Relaxed);
    }

    /// Waits after a turn in which so many bytes were read.
    pub(crate) fn read_turn(&self, len: usize) -> NextTurn {
        let requests = self.0.requests_of_turn.swap(0, Ordering::Relaxed);
        Box::pin(self.pace().wait(len + requests * REQUEST_BYTES))
    }

    /// Records that a stream has authenticated. After the last such stream the connection gives way to newer ones again.
    /// Otherwise one token could fill the server with idle connections. What the connection reads is charged to `budget`.
    pub fn authenticated_stream(&self, budget: Budget) -> AuthenticatedStream {
        *lock(&self.0.budget) = Some(budget);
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
            *lock(&self.0.buffers) = None;
            self.0.gate.show(&connections);
        }
        self.0.proofs.fetch_add(1, Ordering::AcqRel);
    }

    pub fn is_authenticated(&self) -> bool {
        self.0.proofs.load(Ordering::Acquire) > 0
    }

    pub(crate) fn is_queued(&self) -> bool {
        !self.is_authenticated() && !self.is_administrator()
    }

    fn pace(&self) -> Pace {
        if self.is_authenticated() {
            return lock(&self.0.budget).clone().map_or(Pace::Trusted, Pace::Budget);
        }
        if self.is_administrator() {
            return Pace::Trusted;
        }
        let (tier, owner) = self.share();
        let heavy = self.0.gate.0.heavy_senders.as_ref().filter(|heavy| heavy.has(self.address()));
        self.0.has_heavy_turn.store(heavy.is_some(), Ordering::Relaxed);
        Pace::Queue(heavy.map_or(&tier.turns, |heavy| &heavy.turns).clone(), owner)
    }

    /// Where its turns and its memory count, and for whom.
    fn share(&self) -> (&Tier, Owner) {
        let Inner { strangers, users, .. } = &*self.0.gate.0;
        match &*lock(&self.0.requester) {
            Some(Requester::User(name)) => (users, Owner::User(Arc::clone(name))),
            Some(Requester::Administrator) => (users, Owner::Address(self.address())),
            None => (strangers, Owner::Address(self.address())),
        }
    }

    /// Its address, for logs. Of an IPv6 address only the first 64 bits are known, see [`GateLimits::groups_ipv6`].
    pub fn address(&self) -> IpAddr {
        self.source().0
    }

    /// Cancelled when the connection must be closed.
    pub(crate) fn end(&self) -> &CancellationToken {
        &self.0.end
    }

    pub(crate) fn source(&self) -> Source {
        self.0.source
    }

    /// Maximum size of a message before authentication, in bytes.
    pub fn message_bytes(&self) -> usize {
        self.0.gate.0.limits.message_bytes
    }

    /// Counts a message that was refused for its size.
    pub fn count_too_long(&self) {
        self.0.gate.0.metrics.messages_too_long.increment(1);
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

    /// Keeps an answer until it is read, see [`Self::reserve`].
    pub fn keep(&self, answer: Bytes) -> Bytes {
        if answer.len() <= ANSWER_LEN_SHORT {
            return answer;
        }
        Bytes::from_owner(Kept { _reservation: self.reserve(answer.len()), answer })
    }

    /// Counts bytes that are kept for this client. If strangers keep too much, the connections of those who keep most are
    /// closed. Users have a limit of their own, and count by name.
    pub fn reserve(&self, len: usize) -> Reservation {
        let (tier, owner) = self.share();
        tier.memory.reserve(owner, len, self.0.end.clone())
    }

    /// Whether a user or an administrator has sent the current request.
    pub fn is_identified(&self) -> bool {
        lock(&self.0.requester).is_some()
    }

    /// Whether an administrator has sent the current request.
    pub fn is_administrator(&self) -> bool {
        *lock(&self.0.requester) == Some(Requester::Administrator)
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
        // A request needs only 13 bytes, and costs much more than other bytes.
        const REQUEST_LEN: usize = 256;
        self.count_read(REQUEST_LEN);
        if self.0.requests.fetch_add(1, Ordering::Relaxed) == most && !self.is_authenticated() {
            self.close_late();
        }
    }

    /// Closes the connection, because the client took too long. It may have authenticated.
    pub fn close_late(&self) {
        self.late();
        self.0.end.cancel();
    }

    /// Counts a connection that is closed because the client took too long.
    pub fn late(&self) {
        self.0.gate.count(Closed::Late);
    }

    pub(crate) fn leave(&self) {
        let mut connections = lock(&self.0.gate.0.connections);
        *lock(&self.0.buffers) = None;
        if self.0.proofs.swap(0, Ordering::AcqRel) > 0 {
            connections.authenticated -= 1;
        } else if !connections.unauthenticated.leave(self.0.ticket) {
            connections.closing -= 1;
            if connections.closing < CLOSING_MAX {
                self.0.gate.0.few_are_closing.notify_waiters();
            }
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
        let Connection { gate, ticket, end, proofs, buffered_len, buffers, .. } = &*self.0.0;
        let mut connections = lock(&gate.0.connections);
        if self.0.is_authenticated() && proofs.fetch_sub(1, Ordering::AcqRel) == 1 {
            connections.authenticated -= 1;
            connections.unauthenticated.insert(*ticket, end.clone());
            *lock(buffers) = Some(self.0.reserve(buffered_len.load(Ordering::Relaxed)));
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
