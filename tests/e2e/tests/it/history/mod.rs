//! `kumactl history`, `kumactl rollback` and the audit log.

mod access;
mod on_kubernetes;
mod rollback;
