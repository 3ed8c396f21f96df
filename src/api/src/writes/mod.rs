//! Several writes at once. They are checked on a draft of the store, and then previewed, committed, or rolled out in stages.
//! `drain` writes one Dataplane, depending on the other instances of its services.

pub(crate) mod apply;
mod apply_set;
mod draft;
pub(crate) mod drain;
pub(crate) mod preview;
pub(crate) mod rollout;
mod unchanged;
