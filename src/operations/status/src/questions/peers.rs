//! The connections to other replicas and to zones.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::ZoneVitals;
use futures::future::BoxFuture;
use model::Change;
use serde_json::Value;

use super::question::NoAnswer;
use super::wire::{ZoneReply, ZoneRequest};

/// The other replicas of this control plane. They answer with [`crate::StatusService::answer_replica`].
pub trait ReplicaPeers: Send + Sync + 'static {
    /// Sends a message to each of them. The replies arrive independently, at the latest after `timeout`.
    fn ask(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>>;

    /// All replicas. This one is missing until it has joined.
    fn members(&self) -> Vec<PeerReplica>;

    /// Whether a change of the store adds or removes a replica. A Raft group keeps its members outside the resources.
    fn changes_members(&self, _change: &Change) -> bool {
        false
    }
}

/// A replica of this control plane, with any store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerReplica {
    pub id: u64,
    /// `host:port` for other replicas; empty if it does not listen for them.
    pub address: String,
    /// Whether it is this process.
    pub is_own: bool,
}

/// The ID of a replica, and its `host:port` for other replicas.
pub type ReplicaAddress = (u64, String);

/// The answer of another replica, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReply<A> {
    pub id: u64,
    pub address: String,
    pub answer: Result<A, NoAnswer>,
}

/// The zones that are connected to this replica of a global control plane.
pub trait ZoneConnections: Send + Sync + 'static {
    /// Sends a request to a zone, without a timeout.
    fn ask(&self, zone: &str, request: ZoneRequest) -> BoxFuture<'static, ZoneReply>;

    /// The state of the connected zones, by name.
    fn vitals(&self) -> BTreeMap<String, ZoneVitals>;
}
