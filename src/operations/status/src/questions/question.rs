//! A question, the type of its answer, and who gave none.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::UnreachablePeer;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// What a replica asks another, or a global control plane a zone. The one who asks has checked the permissions of the user.
///
/// Control planes of different releases exchange questions, so the name and the JSON of the question and its answer are fixed.
pub trait Question: Serialize + DeserializeOwned + Send + Sync + 'static {
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Identifies the question in a message.
    const NAME: &'static str;

    /// After this time, a replica or zone counts as unreachable.
    const TIMEOUT: Duration;

    /// How long the question asks its receiver to wait. It is added to the timeout.
    fn wait(&self) -> Duration {
        Duration::ZERO
    }
}

/// The answers of several zones or replicas, by name or by [`crate::ReplicaAddress`].
#[derive(Debug)]
pub struct Gathered<A, Sender = String> {
    pub answers: BTreeMap<Sender, A>,
    /// Those that gave none. A response must list them, because nothing is known about their proxies.
    pub unreachable: Vec<UnreachablePeer>,
}

impl<A, Sender> Default for Gathered<A, Sender> {
    fn default() -> Self {
        Self { answers: BTreeMap::new(), unreachable: Vec::new() }
    }
}

/// Why a replica or zone did not answer. The texts are shown to users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// There is no connection to it.
    #[error("{0}")]
    Offline(String),
    /// It is connected, but has refused the question, was too slow, or has sent something else than an answer.
    #[error("{0}")]
    Failed(String),
    /// The peer is connected, but does not know the question: it runs Kuma, or an earlier release.
    #[error("{0}")]
    Unsupported(String),
}

impl NoAnswer {
    /// The item with which responses list a replica of this control plane.
    pub(crate) fn for_replica(&self, id: u64, address: String) -> UnreachablePeer {
        UnreachablePeer::Replica { zone: String::new(), id, address, why: self.to_string() }
    }

    /// The item with which responses list the zone.
    pub fn for_zone(&self, zone: &str) -> UnreachablePeer {
        let unsupported = matches!(self, Self::Unsupported(_));
        UnreachablePeer::Zone { zone: zone.to_owned(), why: self.to_string(), unsupported }
    }
}
