//! Admits connections to a server, and limits clients that have not authenticated.

mod client;
mod waiting;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::{Counter, Gauge, counter, gauge};
use tokio::sync::Notify;

pub use self::client::{AuthenticatedStream, Client, Requester};
use self::waiting::{Source, Waiting};
use crate::log_limit::LogLimit;
use crate::memory::{MemoryPool, fitted, fitted_connections};
use crate::stream::LimitedStream;
use crate::turn::{HeavySenders, TurnQueue};

/// So many bytes of unread answers are kept for the strangers of a server.
const STRANGER_BYTES: usize = 64 << 20;

/// A displaced connection keeps its memory until its task has run. While there are so many, new connections wait.
pub(crate) const CLOSING_MAX: usize = 64;
/// Each waits at most so long, so that connections that do not close cannot stop a server.
pub(crate) const CLOSING_WAIT: Duration = Duration::from_millis(20);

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
    /// Bytes of unread answers and unfinished first requests, for all clients with a valid token together.
    pub user_bytes: usize,
    /// How long strangers wait for each byte that one of them has sent; addresses that have sent much wait apart from others.
    /// `None` where they may use all CPU time that is left.
    pub stranger_byte_time: Option<Duration>,
    /// Whether an IPv6 network with a 64-bit prefix counts as one address. In a cluster, Pods and API servers can share one.
    pub groups_ipv6: bool,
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
            user_bytes: 64 << 20,
            stranger_byte_time: None,
            groups_ipv6: true,
        }
    }
}

impl GateLimits {
    /// The same with no more unauthenticated connections than fit into the memory of this process, but with room for `least`.
    #[must_use]
    pub fn fitted(self, least: usize) -> Self {
        Self { unauthenticated: fitted_connections(self.unauthenticated, least, crate::process_memory()), ..self }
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
    /// Tells that fewer than [`CLOSING_MAX`] connections are closing.
    few_are_closing: Notify,
    messages: Mutex<Waiting>,
    strangers: Tier,
    /// Apart from strangers, who can have many addresses.
    users: Tier,
    /// Only if strangers share a rate.
    heavy_senders: Option<HeavySenders>,
    metrics: Metrics,
    warnings: LogLimit,
}

/// What clients of one kind share.
#[derive(Debug)]
struct Tier {
    turns: TurnQueue,
    memory: MemoryPool,
}

#[derive(Debug, Default)]
struct Connections {
    unauthenticated: Waiting,
    authenticated: usize,
    /// Those that were displaced, and still exist.
    closing: usize,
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
    messages_too_long: Counter,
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
            messages_too_long: refused("too_long"),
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
        let (connections, messages) = (Mutex::default(), Mutex::default());
        let (metrics, warnings) = (Metrics::of(server), LogLimit::once_a_minute());
        let memory = crate::process_memory();
        let tier = |len, byte_time| Tier {
            turns: TurnQueue::new(byte_time),
            memory: MemoryPool::new(fitted(len, memory), metrics.displaced.clone()),
        };
        let (strangers, users) = (tier(STRANGER_BYTES, limits.stranger_byte_time), tier(limits.user_bytes, None));
        let heavy_senders = limits.stranger_byte_time.map(HeavySenders::new);
        Self(Arc::new(Inner {
            server,
            limits,
            connections,
            few_are_closing: Notify::new(),
            messages,
            strangers,
            users,
            heavy_senders,
            metrics,
            warnings,
        }))
    }

    pub fn limits(&self) -> &GateLimits {
        &self.0.limits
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

    /// Admits a stream that has no buffers in the kernel, as in tests. Sockets come from a [`crate::LimitedListener`].
    pub fn admit<S>(&self, stream: S, peer: IpAddr) -> Option<LimitedStream<S>> {
        let client = self.client(peer)?;
        Some(LimitedStream::new(stream, client))
    }

    /// Admits a new connection. Returns `None` if authenticated clients use all connections. Otherwise, if
    /// there are too many connections that have not authenticated, the oldest of them is closed.
    pub(crate) fn client(&self, peer: IpAddr) -> Option<Client> {
        let Inner { limits, metrics, .. } = &*self.0;
        let source = if limits.groups_ipv6 { Source::from(peer) } else { Source(peer.to_canonical()) };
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
        connections.closing += count - connections.unauthenticated.count();
        let (ticket, end) = connections.unauthenticated.enter(source);
        metrics.accepted.increment(1);
        self.show(&connections);
        Some(Client::new(self.clone(), source, ticket, end))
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

#[cfg(test)]
mod tests;
