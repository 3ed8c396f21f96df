//! Where calls go when a zone fails or is drained.
//!
//! Only the zone of a caller knows its plan, and only the zone of a server knows its permissions. So each zone first lists the
//! paths of its callers (`paths`). The zones at the ends of these paths then decide about the calls, and `assessment` combines the
//! answers.

mod assessment;
mod paths;
mod remaining;
#[cfg(test)]
mod tests;

pub use assessment::{BrokenPath, DrainFacts, PathFault, UnmatchedDrain};
pub use paths::{CallPath, DrainChange, SeenCalls, ZonePaths, list_drain_paths, list_standby_paths};
pub use remaining::sum_remaining_calls;
