//! Reports that are derived from the two collectors, or from the store.

pub(crate) mod callers;
mod identity;
pub(crate) mod ingress_replicas;
pub(crate) mod monitors;
pub(crate) mod proxy_health;
pub(crate) mod readiness;
mod redundancy;
pub(crate) mod stage;
pub(crate) mod traffic;
