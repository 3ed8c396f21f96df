//! Examines the paths that calls would take after a failover or a drain, and counts the calls that a drain has left.

mod drains;
mod paths;
mod probes;
pub(crate) mod standbys;

pub(crate) use drains::RemainingCallsQuestion;
pub use paths::FailoverExaminer;
pub(crate) use paths::{PathsQuestion, RefusalsQuestion};
