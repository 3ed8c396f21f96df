//! What the load tool and its workers exchange, as lines of JSON: a [`Setup`], and then numbered orders and replies.

use std::time::SystemTime;

use envoy_model::Type;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::goal::Goal;
use crate::mesh::Mesh;

#[derive(Serialize, Deserialize)]
pub(crate) struct Setup {
    pub(crate) mesh: Mesh,
    pub(crate) behavior: Behavior,
    /// The number of the worker.
    pub(crate) index: u8,
}

/// How proxies connect.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Behavior {
    /// How many may wait for their first response at a time.
    pub(crate) handshakes: Option<usize>,
    /// Whether they send HTTP/2 pings, and leave a replica that does not answer.
    pub(crate) pings: bool,
}

/// Orders take effect in sequence. Those that wait are answered later.
#[derive(Serialize, Deserialize)]
pub(crate) enum Order {
    /// The ports of the replicas, for all later connections.
    SetPorts(Vec<u16>),
    /// Whether proxies report calls.
    SetBusy(bool),
    Start(Vec<Launch>),
    Stop(usize),
    /// Returns when the goal was reached, or nothing if it concerns no proxy of the worker.
    Track(Goal),
    /// Returns when the proxy of a Pod had all its services, their endpoints and its certificate.
    AwaitConfigured(usize),
    ReadProgress,
    TakeTraffic,
    /// Returns the size of each sample, in bytes.
    CheckSamples,
}

pub(crate) type Reply = Result<Value, String>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) pod: usize,
    pub(crate) role: Role,
    pub(crate) token: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    /// It registers its Dataplane. Those of the other roles are stored.
    Registering,
    Stored,
    /// No figure or goal counts it.
    Unmeasured,
    /// It has no services, and its Dataplane sets its redirect ports.
    Probe,
}

/// Counters that are never reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) responses: usize,
    /// Proxies that have got all their services.
    pub(crate) configured: usize,
    /// Proxies whose current stream has had answers for clusters and listeners. They come even if nothing has changed.
    pub(crate) served: usize,
    /// How often a stream got these answers.
    pub(crate) served_streams: usize,
    /// Pairs of a proxy and a service of which it lacks an instance.
    pub(crate) incomplete_services: usize,
}

/// What proxies have received since the previous [`Order::TakeTraffic`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Traffic {
    pub(crate) bytes_by_type: [usize; Type::ALL.len()],
    pub(crate) responses: usize,
    pub(crate) affected_proxies: usize,
    pub(crate) last_ack: Option<SystemTime>,
    pub(crate) last_configured: Option<SystemTime>,
    /// Streams that ended or could not be opened.
    pub(crate) failed_streams: usize,
    /// How often a proxy lost an instance of a service of which it had all.
    pub(crate) removals: usize,
}

impl Progress {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            responses: self.responses + other.responses,
            configured: self.configured + other.configured,
            served: self.served + other.served,
            served_streams: self.served_streams + other.served_streams,
            incomplete_services: self.incomplete_services + other.incomplete_services,
        }
    }
}

impl Traffic {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            bytes_by_type: std::array::from_fn(|ty| self.bytes_by_type[ty] + other.bytes_by_type[ty]),
            responses: self.responses + other.responses,
            affected_proxies: self.affected_proxies + other.affected_proxies,
            last_ack: self.last_ack.max(other.last_ack),
            last_configured: self.last_configured.max(other.last_configured),
            failed_streams: self.failed_streams + other.failed_streams,
            removals: self.removals + other.removals,
        }
    }

    pub(crate) fn kb(&self) -> f64 {
        self.bytes_by_type.iter().sum::<usize>() as f64 / 1000.0
    }
}
