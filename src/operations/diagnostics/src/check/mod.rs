//! Everything that is wrong: on request for `kumactl check`, and continuously for recorded findings.
//!
//! - `run` is the list of the checks.
//! - `catalog` is the list of their codes.
//! - `limit` limits a check to one mesh or service.
//! - `monitoring` runs the checks for the crate `findings`, and `recorded` lists the findings that it has stored.
//! - `control_plane` collects the state of replicas, zones and proxies for the checks that read it.
//!
//! Each other file has some codes, the function that finds them, and its tests.

pub(crate) mod catalog;
mod connections;
mod control_plane;
pub(crate) mod limit;
pub(crate) mod monitoring;
pub(crate) mod proxies;
pub(crate) mod recorded;
mod replicas;
mod resources;
pub(crate) mod run;
mod sign_in;
#[cfg(test)]
mod tests;
mod unreachable;
pub(crate) mod versions;
