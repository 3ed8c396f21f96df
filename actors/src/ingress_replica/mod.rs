//! The non-voting replica that runs on the host of a zone ingress. The module `ingress_feed` contains the replication protocol
//! and the control plane's side of that protocol.
//!
//! ```text
//! control plane                                 machine of the ingress
//! DataplaneActor -> feed --- LogEntry ------->  follower -> log_file
//!                        <-- ProgressReport --           -> DataplaneActor <- xDS -> Envoy
//! ```
//!
//! The machine of an ingress is exposed to outside traffic, so the replica does not speak the Raft protocol and has none of the
//! Raft group's credentials. The replica opens a single stream, which the control plane admits like the stream of any proxy.
//! The replica receives committed changes, and can only report the responses of its Envoy.

mod follower;
mod log_file;
mod state;

pub use follower::{GroupDialer, IngressReplica, IngressReplicaError};
