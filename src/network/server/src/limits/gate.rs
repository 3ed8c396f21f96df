//! Admits connections to a server, and limits anonymous clients.

mod client;
mod eviction;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::{Counter, Gauge, counter, gauge};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

pub use self::client::{AuthenticatedStream, Client};
pub use self::eviction::Reservation;
use self::eviction::{Capacity, EvictionList, Source};
use crate::limits::log_limit::LogLimit;
use crate::limits::process::process_memory_mib;
use crate::limits::stream::LimitedStream;

/// An evicted connection keeps its memory until its task has run. Accepting pauses while this many are closing.
pub(crate) const CLOSING_MAX: usize = 64;
/// The longest such pause.
pub(crate) const CLOSING_WAIT: Duration = Duration::from_millis(20);

/// The limits of a server for anonymous clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateLimits {
    /// Maximum number of open connections, including authenticated clients.
    pub connections: usize,
    /// Maximum number of anonymous connections.
    pub anonymous: usize,
    /// The same for one client address.
    pub anonymous_by_address: usize,
    /// Timeout for authentication, from the start of the connection; `None` if clients need not authenticate.
    pub authentication_timeout: Option<Duration>,
    /// How many messages of such clients are read at the same time.
    pub messages: usize,
    /// Maximum size of such a message, in bytes.
    pub message_bytes: usize,
    /// Maximum total size of the large requests and unread responses of anonymous clients, in bytes.
    pub buffered_bytes: usize,
    /// Whether an IPv6 network with a 64-bit prefix counts as one address. In a cluster, Pods and API servers can share one.
    pub groups_ipv6: bool,
}

impl Default for GateLimits {
    /// Enough for some thousand clients that connect at once from one address.
    fn default() -> Self {
        Self {
            connections: usize::MAX,
            anonymous: 4096,
            anonymous_by_address: usize::MAX,
            authentication_timeout: Some(Duration::from_secs(30)),
            messages: 1024,
            message_bytes: 256 * 1024,
            buffered_bytes: 64 << 20,
            groups_ipv6: true,
        }
    }
}

impl GateLimits {
    /// Lowers the limits in a process with little memory: one anonymous connection per 2 MiB, and 1/16 of the memory for buffers.
    #[must_use]
    pub fn scaled_to_memory(self, connections_min: usize) -> Self {
        let mib = process_memory_mib();
        Self {
            anonymous: self.anonymous.min((mib / 2).max(connections_min)),
            buffered_bytes: self.buffered_bytes.min((mib / 16).max(16).saturating_mul(1 << 20)),
            ..self
        }
    }
}

/// Why the first message of a client was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FirstMessageError {
    /// It took too long.
    #[error("no message that authenticates the client came in {0:?}")]
    Timeout(Duration),
    /// There are too many such connections, and newer ones have priority.
    #[error("too many anonymous clients send messages, try again later")]
    Evicted,
}

/// Admits connections to one server. Clones share it.
#[derive(Clone, Debug)]
pub struct Gate(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    server: &'static str,
    limits: GateLimits,
    connections: Mutex<Connections>,
    /// Notified when fewer than [`CLOSING_MAX`] connections are closing.
    few_are_closing: Notify,
    messages: Capacity,
    buffers: Capacity,
    metrics: Metrics,
    warnings: LogLimit,
}

#[derive(Debug, Default)]
struct Connections {
    anonymous: EvictionList,
    authenticated: usize,
    /// Evicted connections that are not closed yet.
    closing: usize,
}

/// Why a connection was closed: a label in metrics.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Closed {
    /// Authenticated clients use all connections.
    Full,
    /// A newer connection took its place.
    Evicted,
    /// It did not authenticate in time.
    Timeout,
}

#[derive(Debug)]
struct Metrics {
    accepted: Counter,
    full: Counter,
    evicted: Counter,
    timeout: Counter,
    messages_timeout: Counter,
    messages_too_long: Counter,
    authenticated: Gauge,
    anonymous: Gauge,
}

impl Metrics {
    fn for_server(server: &'static str) -> Self {
        let closed =
            |reason: &'static str| counter!("connections_closed_total", "server" => server, "reason" => reason);
        let refused = |reason: &'static str| counter!("messages_refused_total", "server" => server, "reason" => reason);
        let open = |client: &'static str| gauge!("connections_open", "server" => server, "client" => client);
        Self {
            accepted: counter!("connections_accepted_total", "server" => server),
            full: closed("full"),
            evicted: closed("evicted"),
            timeout: closed("timeout"),
            messages_timeout: refused("timeout"),
            messages_too_long: refused("too_long"),
            authenticated: open("authenticated"),
            anonymous: open("anonymous"),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Gate {
    /// `server` is the label of its metrics.
    pub fn new(server: &'static str, limits: GateLimits) -> Self {
        let metrics = Metrics::for_server(server);
        let messages_evicted = counter!("messages_refused_total", "server" => server, "reason" => "evicted");
        Self(Arc::new(Inner {
            server,
            limits,
            connections: Mutex::default(),
            few_are_closing: Notify::new(),
            messages: Capacity::new(limits.messages, messages_evicted),
            buffers: Capacity::new(limits.buffered_bytes, metrics.evicted.clone()),
            metrics,
            warnings: LogLimit::once_a_minute(),
        }))
    }

    pub(crate) fn server(&self) -> &'static str {
        self.0.server
    }

    pub(crate) async fn until_few_are_closing(&self) {
        let few = self.0.few_are_closing.notified();
        if lock(&self.0.connections).closing >= CLOSING_MAX {
            tokio::time::timeout(CLOSING_WAIT, few).await.ok();
        }
    }

    /// Admits a stream that is not a socket, for tests. Sockets come from a [`crate::limits::LimitedListener`].
    pub fn admit<S>(&self, stream: S, peer: IpAddr) -> Option<LimitedStream<S>> {
        let client = self.client(peer)?;
        Some(LimitedStream::new(stream, client, |_| {}))
    }

    /// Admits a new connection. Returns `None` if authenticated clients use all connections. Otherwise, if
    /// there are too many anonymous connections, the oldest of them is closed.
    pub(crate) fn client(&self, peer: IpAddr) -> Option<Client> {
        let Inner { limits, metrics, .. } = &*self.0;
        let source = if limits.groups_ipv6 { Source::from(peer) } else { Source(peer.to_canonical()) };
        let mut connections = lock(&self.0.connections);
        let of_source = connections.anonymous.total_of(source);
        let count = connections.anonymous.total();
        let is_full = count >= limits.anonymous || count + connections.authenticated >= limits.connections;
        if of_source >= limits.anonymous_by_address {
            connections.anonymous.evict_from(source);
            self.closed(Closed::Evicted, &connections);
        } else if is_full && connections.anonymous.evict() {
            self.closed(Closed::Evicted, &connections);
        } else if is_full {
            self.closed(Closed::Full, &connections);
            return None;
        }
        connections.closing += count - connections.anonymous.total();
        let close = CancellationToken::new();
        let ticket = connections.anonymous.add(source, 1, close.clone());
        metrics.accepted.increment(1);
        self.update_gauges(&connections);
        Some(Client::new(self.clone(), peer.to_canonical(), source, ticket, close))
    }

    fn closed(&self, why: Closed, connections: &Connections) {
        let Inner { server, limits, .. } = &*self.0;
        self.count(why);
        if !self.0.warnings.allows() {
            return;
        }
        let authenticated = connections.authenticated;
        let anonymous = connections.anonymous.total();
        let limit = limits.anonymous;
        let total_limit = limits.connections;
        tracing::warn!(server, authenticated, anonymous, limit, total_limit, "more connections than the limits allow");
    }

    pub(crate) fn count(&self, why: Closed) {
        let metrics = &self.0.metrics;
        match why {
            Closed::Full => metrics.full.increment(1),
            Closed::Evicted => metrics.evicted.increment(1),
            Closed::Timeout => metrics.timeout.increment(1),
        }
    }

    fn update_gauges(&self, connections: &Connections) {
        // The number is small enough to be exact as a double.
        self.0.metrics.authenticated.set(connections.authenticated as f64);
        self.0.metrics.anonymous.set(connections.anonymous.total() as f64);
    }
}

#[cfg(test)]
mod tests;
