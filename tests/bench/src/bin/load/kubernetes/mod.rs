//! The production mesh on a real API server. There are no kubelets, and no webhooks are registered.

mod cluster;
mod meter;
mod phases;

pub(crate) use cluster::{Cluster, run_all};
pub(crate) use phases::{Flags, run, until_stored};
