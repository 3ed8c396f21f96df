//! [`RaftStore`]: a [`::store::Store`] that a group of replicas keeps in agreement with Raft.
//!
//! Only this crate uses openraft, sled and bincode. The way of a write: [`::store::Store::commit`] encodes
//! the transaction, the leader proposes it together with other waiting ones, a majority stores it, and
//! every replica applies it to its [`::store::State`].
//!
//! | directory | what it contains |
//! |---|---|
//! | `consensus` | the steps of a write: forward to the leader, propose, replicate, apply |
//! | `election` | when a follower stands for election, and when a leader steps down |
//! | `membership` | how a group is created, and how replicas join, move and leave |
//! | `admin` | commands of the operator: change members, rotate secrets and the certificate authority, back up and restore |
//! | `rpc` | calls between replicas: messages, client, server, gossip |
//! | `security` | certificate authority, join token, sealing keys |
//! | `storage` | the log, the vote, snapshots and the data directory |
//! | `format` | encoding of records, and encryption of secrets |
//! | `sim` | tests: a simulated group with random faults, which checks every answer that clients got |

mod admin;
mod consensus;
mod election;
mod errors;
mod format;
mod health;
mod latency;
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
pub use admin::membership_change::ChangeError;
pub use admin::offline_recovery::{import, recover_alone, restore};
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
