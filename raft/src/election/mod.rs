//! Leader election: when a follower starts an election, and when a leader steps down.

pub(crate) mod election_timeout;
pub(crate) mod leadership;
pub(crate) mod pre_vote;
pub(crate) mod reelection;
mod silent_leader;
pub(crate) mod step_down;
pub(crate) mod timeouts;
pub(crate) mod transfer;
