//! `kumactl history`, `kumactl rollback` and the audit log.

pub(crate) mod access;
mod on_kubernetes;
mod rollback;
