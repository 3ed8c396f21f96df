//! The CNI (Container Network Interface) plugin, which redirects the traffic of Pods to their sidecars, so that the Pods need
//! no privileges for that. The container runtime of each node calls the plugin for each new Pod.
//!
//! - `plugin` is the plugin `kuma-cni`.
//! - `installer` is the program `install-cni`, which installs the plugin on its node and keeps it installed.
//! - `plugin_log` sends the plugin's log lines to `install-cni`, where `kubectl logs` shows them.

pub mod installer;
pub mod plugin;
mod plugin_log;
