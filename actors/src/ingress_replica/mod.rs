//! The non-voting replica on the machine of a zone ingress. The module `ingress_feed` has the protocol, and the part of the
//! control plane that feeds the replica.
//!
//! ```text
//! control plane                                 machine of the ingress
//! DataplaneActor -> feed --- LogEntry ------->  follower -> log_file
//!                        <-- ProgressReport --           -> DataplaneActor <- xDS -> Envoy
//! ```
//!
//! The machine of an ingress is exposed, so it does not speak the Raft protocol and has none of the group's credentials.
//! The replica's single stream is admitted like that of any proxy. The replica receives committed changes, and can only
//! report the responses of its Envoy.

mod follower;
mod log_file;
mod state;

pub use follower::{GroupDialer, IngressReplica, IngressReplicaError};
