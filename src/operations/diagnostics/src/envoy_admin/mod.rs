//! Envoy's admin API, called by the control plane.

pub(crate) mod client;
mod connections;
pub(crate) mod direct_admin;
pub(crate) mod pages;
pub(crate) mod proxy_clocks;
pub(crate) mod redaction;
