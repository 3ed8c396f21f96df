//! Building blocks for long-running background tasks.
//!
//! - `task` gives a task a name that appears in the log.
//! - `backoff` computes growing pauses between attempts.
//! - `clock_jumps` detects that the system clock was set or the machine was suspended, which timers do not notice.

mod backoff;
mod clock_jumps;
mod task;

pub use backoff::{Backoff, scale_pause};
pub use clock_jumps::{CLOCK_JUMP_MIN, watch_clock_jumps};
pub use task::named;
