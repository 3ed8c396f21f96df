//! What others ask about health on this machine: whether the proxy is ready, and probes of the application.

mod allowed_probes;
pub(crate) mod commands;
mod envoy_state;
mod http_probe;
mod probe_connection;
pub(crate) mod probes;
pub(crate) mod readiness;
pub(crate) mod server;
pub(crate) mod service_probes;
