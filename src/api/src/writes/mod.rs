//! Several writes at once. They are checked on a draft of the store, and then previewed, committed, or rolled out in stages.

pub(crate) mod apply;
mod apply_set;
mod draft;
pub(crate) mod preview;
pub(crate) mod rollout;
mod unchanged;
