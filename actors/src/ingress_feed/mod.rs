//! The protocol between a control plane and an ingress replica, and the control plane's side of that protocol. See the module
//! `ingress_replica` for the replica's side and for an overview.

mod entry;
mod feed;
mod report;

pub(crate) use entry::{LogEntry, REPLICATE, ReplicatedResource, UnreadableEntry, WireEntry, fingerprint};
pub(crate) use feed::ReplicaFeed;
pub(crate) use report::{EnvoyStream, EnvoyStreams, ProgressReport};
