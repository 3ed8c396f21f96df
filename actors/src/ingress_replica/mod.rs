//! The non-voting replica on the machine of a zone ingress, and the part of the control plane that feeds it.
//!
//! ```text
//! member of the group                           machine of the ingress
//! DataplaneActor -> feed --- LogEntry ------->  follower -> log_file
//!                        <-- ProgressReport --           -> DataplaneActor <- xDS -> Envoy
//! ```
//!
//! The machine is exposed, so it does not speak the protocol of the members and has none of their credentials. Its one stream
//! is admitted like that of any proxy. It receives committed changes, and can only report what its Envoy has answered.

mod follower;
mod log_file;
mod state;

pub use follower::{GroupDialer, IngressReplica, IngressReplicaError};
