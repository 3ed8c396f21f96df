//! What tests of all crates share: waiting for a condition, the length of a run, and reports of skipped tests.

mod length;
mod programs;
mod skip;
mod wait;

pub use length::short_or_long;
pub use programs::has_program;
pub use skip::{skip, skip_optional};
pub use wait::{WAIT_TIMEOUT, eventually, poll, poll_blocking, until};
