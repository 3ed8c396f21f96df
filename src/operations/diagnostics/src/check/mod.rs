//! Everything that is wrong: on request for `kumactl check`, and continuously for recorded findings.
//!
//! - `run` is the list of the checks.
//! - `catalog` is the list of their codes.
//! - `limit` limits a check to one mesh or service.
//! - `monitoring` runs the checks for the crate `findings`, and lists the recorded findings of all zones.
//! - `sign_in` checks the providers for single sign-on.

pub(crate) mod catalog;
pub(crate) mod limit;
pub(crate) mod monitoring;
pub(crate) mod run;
mod sign_in;
