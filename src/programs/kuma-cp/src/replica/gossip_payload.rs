//! What control planes of one group tell each other, in addition to the reports of their replicas.

use std::time::Duration;

use actors::ControlPlane;
use api_types::Latency;
use model::version::VERSION;
use raft::RaftStore;
use serde::{Deserialize, Serialize};
use server::http::OpenConnections;

use crate::server::connection_balancer::{self, Balancer};

/// How often the payload is updated and the balance of proxies is checked.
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

/// Updates the payload, and with `spreads` moves proxies to replicas that have fewer. Never returns.
pub(crate) async fn run(
    replica: RaftStore,
    instance: String,
    proxies: Option<ControlPlane>,
    connections: OpenConnections,
    spreads: bool,
) {
    let mut ticks = tokio::time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut balancer = Balancer::default();
    loop {
        ticks.tick().await;
        let payload = GossipPayload::new(&instance, proxies.as_ref());
        let own = payload.proxies;
        match serde_json::to_value(&payload) {
            Ok(payload) => replica.set_note(payload),
            Err(error) => {
                tracing::warn!(%error, "could not encode the status that this replica shares with the other replicas")
            }
        }
        let Some(own) = own.filter(|own| spreads && *own > connection_balancer::NEVER_FEWER) else { continue };
        let id = replica.report().id;
        let members = replica.member_reports().await;
        let answers = members.iter().filter(|member| member.id != id).filter_map(|member| member.report.as_ref().ok());
        let healthy = answers.filter(|report| report.problem.is_none());
        let others: Vec<_> = healthy.filter_map(|report| GossipPayload::read(&report.note).proxies).collect();
        let closed = connections.close_streaming(balancer.step(own, &others));
        if closed > 0 {
            tracing::info!(
                closed,
                own,
                ?others,
                "disconnected some proxies, so that they move to replicas with fewer proxies"
            );
            metrics::counter!("xds_streams_moved_total").increment(closed as u64);
        }
    }
}
