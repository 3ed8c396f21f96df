//! Keeps the connections to a service open when its port is renamed, or when it is created again with another address.
//!
//! Envoy closes the connections of a listener that gets another name or address, and refuses two listeners at one address. So
//! Envoy keeps the listener that it has, and this module translates the names. The control plane and the cache see only their own.
//!
//! | change | what Envoy gets |
//! |---|---|
//! | a port has another name | the filters and routes of the new listener, under the names of the old one |
//! | it also differs otherwise | the new listener, as an update of the old one |
//! | a Kubernetes Service has another address or lacks a port | the old listener stays until the workload has no connection to it |
//!
//! `listeners` decides which listeners Envoy has, `parts` translates their filters and routes, and `shell` reads and renames the
//! resources. They do no I/O. `streams` passes the messages through them.

mod listeners;
mod parts;
mod shell;
mod streams;
#[cfg(test)]
mod tests;

pub(crate) use streams::keep_listeners;
