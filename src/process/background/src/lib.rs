//! What background tasks share: a name in the log, and growing pauses between attempts.

mod backoff;
mod task;

pub use backoff::Backoff;
pub use task::named;
