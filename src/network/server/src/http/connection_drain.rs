//! Closes one connection, so that its client opens a new one, maybe to another server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

/// Closes one connection. It is in the extensions of each request; clones share it.
#[derive(Clone, Debug, Default)]
pub struct ConnectionDrain {
    token: CancellationToken,
    has_stream: Arc<AtomicBool>,
    is_aborted: Arc<AtomicBool>,
    target: Arc<OnceLock<String>>,
}

impl ConnectionDrain {
    /// Closes the connection: it takes no new requests, and its long-lived streams end.
    pub(crate) fn close(&self) {
        self.token.cancel();
    }

    /// Closes the connection, and names the `host:port` to which its client should connect next.
    pub fn redirect(&self, target: &str) {
        self.target.get_or_init(|| target.to_owned());
        self.close();
    }

    /// The address that [`Self::redirect`] has named.
    pub fn target(&self) -> Option<&str> {
        self.target.get().map(String::as_str)
    }

    /// Closes the connection without waiting for its requests.
    pub(crate) fn abort(&self) {
        self.is_aborted.store(true, Ordering::Release);
        self.close();
    }

    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted.load(Ordering::Acquire)
    }

    /// Resolves when the connection must be closed.
    pub async fn closed(&self) {
        self.token.cancelled().await;
    }

    /// Whether the connection has a long-lived stream and is not being closed.
    pub fn has_stream(&self) -> bool {
        self.has_stream.load(Ordering::Relaxed) && !self.token.is_cancelled()
    }

    /// Records that the connection has a long-lived stream. The stream must end when the returned token is cancelled.
    pub fn begin_stream(&self) -> CancellationToken {
        self.has_stream.store(true, Ordering::Relaxed);
        self.token.clone()
    }
}
