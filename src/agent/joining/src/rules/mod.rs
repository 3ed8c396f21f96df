//! The iptables rules of a joined machine, which only root can change. The proxy's side is in `crate::redirection`.
//!
//! The rules stay while the proxy is stopped: without them, anyone could reach the application.

pub(super) mod containers;
mod envoy_sockets;
pub(super) mod inputs;
mod kernel_changes;
pub(crate) mod watcher;

pub(super) use envoy_sockets::check_kernel;
