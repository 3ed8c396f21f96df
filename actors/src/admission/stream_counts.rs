//! The limits against which an admitted stream counts.

use server::limits::AuthenticatedStream;

use super::header_token::HeaderToken;
use crate::permits::Permit;

/// Counts an admitted stream against the limits of its token and its connection, until this value is dropped.
pub(crate) struct StreamCounts {
    /// The permit that limits how many proxies start at once. The actor releases the permit when the proxy has ACKed or NACKed
    /// its first configuration.
    pub(crate) start_permit: Option<Permit>,
    _token: HeaderToken,
    _authenticated: AuthenticatedStream,
}

impl StreamCounts {
    pub(crate) fn new(start_permit: Option<Permit>, token: HeaderToken, authenticated: AuthenticatedStream) -> Self {
        Self { start_permit, _token: token, _authenticated: authenticated }
    }
}
