//! Redirects the traffic of Pods into their sidecars without giving them rights: a plugin of the container network
//! interface (CNI), which the container runtime of each node calls for each new Pod, and the program that puts it there.

pub mod installer;
pub mod plugin;
mod plugin_log;
