//! Envoy's admin API, called by the control plane.

pub(crate) mod direct_admin;
pub(crate) mod pages;
mod redaction;
