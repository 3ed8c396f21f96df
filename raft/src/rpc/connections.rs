//! Connections to other replicas, by address.
//!
//! Each connection is established in its own task, and is shared by all calls to the same address. The task keeps
//! connecting even if a call times out. This matters when a TLS handshake takes longer than the election timeout: if
//! each call restarted the handshake, no vote request would ever get through.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use rustls::CertificateError;
use tokio::runtime::Handle;
use tonic::transport::{Channel, Endpoint};

use crate::rpc::client::CallError;
use crate::security::tls::{ClientTls, TlsError};

/// The TCP connect timeout. The timeout is short, so that a replica is reached again soon after its network recovers.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for the TCP connect and the TLS handshake combined.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// A connection attempt, in progress or finished.
type Attempt = Shared<BoxFuture<'static, Result<Channel, CallError>>>;

/// Distinguishes successive connections to the same address, so that a failed call on an old connection does not
/// discard the new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(u64);

/// Connections by address.
#[derive(Clone, Debug)]
pub(crate) struct Connections(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    tls: ClientTls,
    by_address: BTreeMap<String, (ConnectionId, Attempt)>,
    /// The number of connection attempts so far, which is also the ID of the latest one.
    attempts: u64,
    /// Raft's Tokio runtime. Connections carry heartbeats, so every connection runs on this runtime, even if it was
    /// opened by a task of the REST API.
    runtime: Handle,
}

impl Connections {
    /// Creates an empty connection pool. The connections will run on the caller's Tokio runtime.
    pub(crate) fn new(tls: ClientTls) -> Self {
        Self(Arc::new(Mutex::new(State { tls, by_address: BTreeMap::new(), attempts: 0, runtime: Handle::current() })))
    }

    /// Switches to a new client certificate. Discards all connections, so that the next calls reconnect with the new
    /// certificate.
    pub(crate) fn renew(&self, tls: ClientTls) {
        let mut state = self.lock();
        state.tls = tls;
        state.by_address.clear();
    }

    /// Returns the connection to an address, and establishes it first if there is none.
    pub(crate) async fn open(&self, address: &str) -> Result<(ConnectionId, Channel), CallError> {
        let (id, attempt) = self.attempt(address);
        match attempt.await {
            Ok(channel) => Ok((id, channel)),
            Err(error) => {
                self.forget(address, id);
                Err(error)
            }
        }
    }

    fn attempt(&self, address: &str) -> (ConnectionId, Attempt) {
        let mut state = self.lock();
        if let Some(known) = state.by_address.get(address) {
            return known.clone();
        }
        state.attempts += 1;
        let task = state.runtime.spawn(connect(address.to_owned(), state.tls.clone()));
        let attempt = task.map(|ended| ended.map_err(|error| CallError::NotSent(error.to_string()))?).boxed().shared();
        let entry = (ConnectionId(state.attempts), attempt);
        state.by_address.insert(address.to_owned(), entry.clone());
        entry
    }

    /// Discards a connection, unless a newer one has already replaced it.
    pub(crate) fn forget(&self, address: &str, id: ConnectionId) {
        let mut state = self.lock();
        if state.by_address.get(address).is_some_and(|(known, _)| *known == id) {
            state.by_address.remove(address);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn connect(address: String, tls: ClientTls) -> Result<Channel, CallError> {
    let not_sent = |e: &dyn std::fmt::Display| CallError::NotSent(format!("{address}: {e}"));
    let endpoint = endpoint(&address, tls).map_err(|e| not_sent(&e))?;
    let connected = tokio::time::timeout(HANDSHAKE_TIMEOUT, endpoint.connect()).await;
    connected.map_err(|_| not_sent(&"the TLS handshake took too long"))?.map_err(|e| {
        let cause = e.source().map_or_else(|| e.to_string(), ToString::to_string);
        if is_unknown_ca(&e) { CallError::UnknownCa(format!("{address}: {cause}")) } else { not_sent(&cause) }
    })
}

fn endpoint(address: &str, tls: ClientTls) -> Result<Endpoint, TlsError> {
    let endpoint = Endpoint::from_shared(format!("https://{address}"))?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true);
    tls.apply(endpoint)
}

/// Whether a connection failed because this replica does not trust the CA of the server.
fn is_unknown_ca(error: &(dyn Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        // `Error::source` skips the error that an `io::Error` wraps, so extract the wrapped error explicitly.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let tls = wrapped.and_then(|wrapped| wrapped.downcast_ref()).or_else(|| error.downcast_ref());
        if let Some(rustls::Error::InvalidCertificate(fault)) = tls {
            // Treat every certificate error as an unknown CA, except for errors about the validity period. If two CAs
            // have the same name, rustls reports a bad signature or algorithm instead of an unknown issuer.
            return !matches!(
                fault,
                CertificateError::Expired
                    | CertificateError::ExpiredContext { .. }
                    | CertificateError::NotValidYet
                    | CertificateError::NotValidYetContext { .. }
            );
        }
        cause = error.source();
    }
    false
}
