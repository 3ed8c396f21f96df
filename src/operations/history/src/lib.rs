//! The history of changes. It records who changed which resource, and builds the writes that roll a change back.
//!
//! The crate knows neither HTTP nor permissions. Its caller decides what a user may see, and merges the pages of zones.
//!
//! | module | what it contains |
//! |---|---|
//! | `version` | one version of a resource as the history keeps it: without secrets, and with a bounded size |
//! | `record` | the stored format of one write |
//! | `recording` | [`commit`] stores a write together with its record |
//! | `retention` | the limits of the history, and [`prune`], the leader's loop that enforces them |
//! | `filter` | which entries a request selects |
//! | `reader` | [`HistoryReader`] lists entries, and shows one write with both versions |
//! | `rollback` | the write that restores a version |

mod filter;
mod reader;
mod record;
mod recording;
mod retention;
mod rollback;
#[cfg(test)]
mod tests;
mod version;

pub use filter::HistoryFilter;
pub use reader::HistoryReader;
pub use record::{HistoryRecord, WriteOrigin, has_history, is_recorded};
pub use recording::{RecordedCommitError, commit, predict_changes, record_revision};
pub use retention::{AGE_MAX_DAYS, PER_RESOURCE_MAX, prune};
pub use version::render_manifest;
