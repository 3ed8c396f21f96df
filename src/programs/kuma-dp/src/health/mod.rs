//! What others ask about health on this machine: whether the proxy is ready, and probes of the application.

mod allowed_probes;
mod envoy_state;
mod http_probe;
pub(crate) mod probe_connection;
pub(crate) mod probes;
pub(crate) mod readiness;
pub(crate) mod server;
