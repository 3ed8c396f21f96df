//! What control planes of one group tell each other, in addition to the reports of their replicas.

use std::time::Duration;

use actors::ControlPlane;
use api_types::Latency;
use model::version::VERSION;
use raft::RaftStore;
use serde::{Deserialize, Serialize};

/// How often the payload is updated.
const INTERVAL: Duration = Duration::from_secs(2);

/// The payload of one control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GossipPayload {
    /// Its instance ID, which is new at each start.
    pub(crate) instance: String,
    /// Its version.
    pub(crate) version: String,
    /// The number of connected proxies; `None` if it serves no proxies.
    pub(crate) proxies: Option<usize>,
    /// The time from a commit until a proxy has acknowledged the change.
    pub(crate) propagation: Latency,
}

impl GossipPayload {
    fn new(instance: &str, proxies: Option<&ControlPlane>) -> Self {
        let recent = proxies.map(ControlPlane::propagation_latency).unwrap_or_default();
        Self {
            instance: instance.to_owned(),
            version: VERSION.to_owned(),
            proxies: proxies.map(ControlPlane::proxy_count),
            propagation: Latency::new(recent.p50, recent.p99),
        }
    }

    /// Reads the payload of another control plane. Missing fields are empty.
    pub(crate) fn read(payload: &serde_json::Value) -> Self {
        Self::deserialize(payload).unwrap_or_default()
    }
}

/// Keeps the payload up to date. Never returns.
pub(crate) async fn run(replica: RaftStore, instance: String, proxies: Option<ControlPlane>) {
    loop {
        match serde_json::to_value(GossipPayload::new(&instance, proxies.as_ref())) {
            Ok(payload) => replica.set_note(payload),
            Err(error) => {
                tracing::warn!(%error, "could not encode the status that this replica shares with the other replicas")
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
