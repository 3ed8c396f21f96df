//! What others ask about health on this machine: whether the proxy is ready, and probes of the application.

mod probe_connection;
pub(crate) mod probes;
pub(crate) mod readiness;
pub(crate) mod server;
