//! The way of a write: forwarded to the leader, proposed, replicated, applied.

pub(crate) mod compaction;
pub(crate) mod forward;
#[cfg(test)]
mod openraft_suite;
pub(crate) mod proposer;
pub(crate) mod raft_network;
pub(crate) mod state_machine;
