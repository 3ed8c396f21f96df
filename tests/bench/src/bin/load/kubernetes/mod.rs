//! The production mesh on a real API server. There are no kubelets, and no webhooks are registered.

mod cluster;
mod meter;
mod phases;

pub(crate) use phases::{Flags, run};
