//! What background tasks share: a name in the log, growing pauses between attempts, and a signal when the clock jumps.

mod backoff;
mod clock_jumps;
mod task;

pub use backoff::Backoff;
pub use clock_jumps::{CLOCK_JUMP_MIN, watch_clock_jumps};
pub use task::named;
