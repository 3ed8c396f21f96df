//! The protocol between a control plane and an ingress replica, and the control plane's side of it. The module `ingress_replica`
//! has the other side, and an overview.

mod entry;
mod feed;
mod report;

pub(crate) use entry::{LogEntry, REPLICATE, ReplicatedResource, UnreadableEntry, WireEntry, fingerprint};
pub(crate) use feed::ReplicaFeed;
pub(crate) use report::{EnvoyStream, EnvoyStreams, ProgressReport};
