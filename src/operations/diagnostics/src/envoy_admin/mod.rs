//! Envoy's admin API, called by the control plane.

pub(crate) mod client;
pub(crate) mod direct_admin;
pub(crate) mod redaction;
