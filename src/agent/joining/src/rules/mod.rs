//! The iptables rules of a joined machine, which only root can change. The proxy's side is the crate `redirection`.
//!
//! The rules stay while the proxy is stopped: without them, anyone could reach the application.

pub(crate) mod containers;
mod envoy_sockets;
pub(crate) mod inputs;
mod kernel_changes;
pub(crate) mod ssh;
pub(crate) mod watcher;

pub(crate) use envoy_sockets::check_kernel;
