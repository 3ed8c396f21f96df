//! Metrics of the control plane as a whole.

pub(crate) mod calls;
pub(crate) mod state;
pub(crate) mod timed_store;
