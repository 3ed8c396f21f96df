//! Reports that are derived from the two collectors, or from the store.

pub(crate) mod callers;
pub(crate) mod charts;
pub(crate) mod identity;
pub(crate) mod ingress_replicas;
pub(crate) mod monitors;
pub(crate) mod readiness;
pub(crate) mod redundancy;
pub(crate) mod stage;
pub(crate) mod traffic;
pub(crate) mod verdicts;
