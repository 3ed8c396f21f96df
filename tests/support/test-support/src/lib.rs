//! Helpers that the tests of all crates share.
//!
//! - `wait` polls for a condition. On a timeout, it reports what was awaited and the last value.
//! - `length` decides how much work a randomized test does.
//! - `programs` checks that a program which a test needs is installed.
//! - `skip` reports tests that cannot run on this machine, so that they are not counted as passed.

mod length;
mod programs;
mod skip;
mod wait;

pub use length::short_or_long;
pub use programs::has_program;
pub use skip::{skip, skip_optional};
pub use wait::{WAIT_TIMEOUT, eventually, poll, poll_blocking, until};
