//! The write path: a transaction is forwarded to the leader, proposed, replicated, and applied.

pub(crate) mod compaction;
pub(crate) mod forward;
#[cfg(test)]
mod openraft_suite;
pub(crate) mod proposer;
pub(crate) mod raft_network;
pub(crate) mod state_machine;
