//! Answers the questions about health that others ask on this machine.
//!
//! | who asks | about | module |
//! |---|---|---|
//! | the kubelet, systemd, `kuma-dp wait` | whether the proxy is ready | [`readiness`] |
//! | the kubelet | the application, which it cannot reach past the proxy | [`probes`] |
//! | Envoy, for the control plane | the inbounds and roles of the application | [`ServiceProbes`] |

mod allowed_probes;
mod commands;
mod envoy_state;
mod http_probe;
mod probe_connection;
pub mod probes;
pub mod readiness;
mod server;
mod service_probes;

pub use commands::ProbeCommands;
pub use service_probes::ServiceProbes;
