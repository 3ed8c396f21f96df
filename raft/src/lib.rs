//! The control plane's built-in replicated store, which needs no external database.
//!
//! [`RaftStore`] implements [`::store::Store`]. Each control plane process runs one *replica*, and the replicas form a
//! *group* that agrees on a log of transactions with the [Raft](https://raft.github.io) consensus algorithm. Every
//! replica keeps all resources in memory, and stores the log and a snapshot in its data directory. The group accepts
//! writes while a majority of its voters is reachable. A single replica is a group of one.
//!
//! openraft implements the algorithm. This crate adds the storage, the network, the election timers, and the
//! operator's commands. No other crate uses openraft, sled and bincode.
//!
//! # The path of a write
//!
//! 1. A client calls [`::store::Store::commit`] on any replica. That replica encodes the transaction, encrypts the
//!    secrets in it, and forwards it to the leader (`consensus/forward.rs`).
//! 2. The leader batches all waiting transactions into one log entry (`consensus/proposer.rs`).
//! 3. The leader appends the entry to its log (`storage/log.rs`), and sends it to the followers while its own disk is
//!    still syncing (`pipeline.rs`). The entry is committed when a majority of the voters has synced it.
//! 4. Every replica applies the entry to its [`::store::State`], and publishes the changes to its watchers
//!    (`consensus/state_machine.rs`). A transaction whose preconditions do not hold fails here, on all replicas alike.
//! 5. The replica that the client called waits until it has applied the entry itself, and then returns the new
//!    revision. The client can therefore read its own write on that replica.
//!
//! [`::store::Store::snapshot`] and watches read the local state, which may lag behind the leader's.
//! [`::store::Store::consistent`] first asks the leader for a read index, and waits until this replica has applied the
//! log up to that index.
//!
//! # Where things are
//!
//! Start with `store.rs`, which defines [`RaftStore`], and `open.rs`, which starts a replica and its background tasks.
//! Elections, `membership/` and the rotation of secrets do not know [`RaftStore`]: they get a `GroupClient` (`rpc/group_client.rs`)
//! and whatever else they need. Writes, reports and the operator's commands are methods of [`RaftStore`].
//!
//! | path | what it contains |
//! |---|---|
//! | `admin/` | the operator's commands: change members, rotate keys and the CA, back up, restore, recover a lost group |
//! | `membership/` | how a group is created, and how replicas join it, change their address, and leave it |
//! | `consensus/` | the path of a write: forward to the leader, propose, replicate, apply; and log compaction |
//! | `election/` | election timeouts, pre-vote, stepping down without a quorum, and leadership transfer |
//! | `rpc/` | gRPC with mutual TLS between replicas: messages, client, server, and the periodic exchange of reports |
//! | `security/` | the group's certificate authority (CA), the join token, and the file with the sealing keys |
//! | `storage/` | the data directory: the log, the vote, snapshots, and the IDs of this replica and of removed ones |
//! | `format/` | the encoding of records on disk and on the wire, and the encryption of secrets |
//! | `sim/` | tests only: a simulated group with random faults of its network and disks, and a checker for all responses to the simulated clients |
//! | `handler.rs` | passes each request and report of another replica to the code that handles it |
//! | `load.rs` | reads the data directory, for a start or an offline recovery |
//! | `pipeline.rs` | connects the log to the network, so that the leader and its followers sync an entry in parallel |
//! | `status.rs`, `health.rs`, `latency.rs` | what a replica reports about itself |
//! | `settings.rs`, `errors.rs`, `runtime.rs` | the settings, the shared error types, and the async runtime for openraft |
//!
//! # Terms
//!
//! - A *voter* counts towards the majority (the *quorum*). A *learner* only receives the log. A new replica joins as a
//!   learner, and is normally promoted when it has caught up.
//! - The *leader lease* is the time after a heartbeat during which a follower rejects all candidates.
//! - The *replica listener* is the port on which a replica serves the other replicas.
//! - The *join token* is the secret with which a new replica joins a group.
//! - To *seal* a secret is to encrypt it with a *sealing key*, which all replicas share.
//! - A *report* ([`ReplicaReport`]) is the status that each replica sends to all others every two seconds.

mod admin;
mod consensus;
mod election;
mod errors;
mod format;
mod handler;
mod health;
mod latency;
mod load;
mod membership;
mod open;
mod pipeline;
mod rpc;
mod runtime;
mod security;
mod settings;
#[cfg(test)]
mod sim;
mod status;
mod storage;
mod store;

pub use crate::store::RaftStore;
pub use admin::backup_file::BackupLosses;
pub use admin::membership_change::ChangeError;
pub use admin::offline_recovery::{RestoredDirectory, import, recover_alone, restore};
pub use admin::restore::{RestoreError, Restored};
pub use errors::{BackupError, OpenError};
pub use format::raft_types::ReplicaId;
pub use health::ReplicaProblem;
pub use latency::Percentiles;
pub use rpc::app_message::{AppHandler, AppMessageError, AppReply};
pub use rpc::client::CallError;
pub use rpc::gossip::{MemberReport, ReplicaReport};
pub use rpc::message::is_request;
pub use security::trust::CaStatus;
pub use settings::{Join, Peers, RaftSettings, StartCheck};
pub use status::{Member, Role, Status};
pub use storage::data_dir::is_member;
