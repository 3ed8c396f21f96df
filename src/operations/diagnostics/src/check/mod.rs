//! Everything that is wrong: on request for `kumactl check`, and continuously for findings.
//!
//! - `run` is the list of the checks.
//! - `limit` limits a check to one mesh or service.
//! - `monitoring` runs the checks for the crate `findings`, and lists the findings of all zones.

pub(crate) mod limit;
pub(crate) mod monitoring;
pub(crate) mod run;
