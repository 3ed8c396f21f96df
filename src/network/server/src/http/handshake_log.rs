//! Logs failed TLS handshakes. The operator is warned of clients that do not accept the certificate of the server, but at
//! most once a minute: such clients try again and again.

use std::net::SocketAddr;

use crate::limits::LogLimit;

/// The log of failed handshakes of one server.
#[derive(Debug)]
pub(crate) struct HandshakeLog(LogLimit);

impl Default for HandshakeLog {
    fn default() -> Self {
        Self(LogLimit::once_a_minute())
    }
}

impl HandshakeLog {
    /// Logs why a TLS handshake failed.
    pub(crate) fn failed(&self, server: &'static str, peer: SocketAddr, error: &std::io::Error) {
        // A client that does not accept the certificate says so. Others are port scanners, or speak no TLS.
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
        if matches!(cause, Some(rustls::Error::AlertReceived(_))) && self.0.allows() {
            tracing::warn!(server, %peer, %error, "a client does not accept the certificate of this server");
        } else {
            tracing::debug!(server, %peer, %error, "TLS handshake failed");
        }
    }
}
