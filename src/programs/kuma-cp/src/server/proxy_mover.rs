//! Moves proxies to other replicas: to those that have fewer, and to all of them before this replica stops.
//!
//! The stream of a moved proxy ends with the address of its next replica, which `kuma-dp` tries first. Kuma's `kuma-dp`, and a
//! proxy that cannot reach that address, reconnect to their usual addresses. No proxy is ever refused for the sake of balance.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actors::ControlPlane;
use server::http::OpenConnections;
use settings::keys;
use status::{MoveTarget, ReplicaLoad};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::connection_balancer::{Balancer, distribute};
use super::quorum::QuorumWatch;
use crate::readiness::Readiness;
use crate::settings::Settings;

/// The pause between two comparisons with the other replicas.
const BALANCE_INTERVAL: Duration = Duration::from_secs(2);

/// A replica that stops moves this many proxies at a time, or more if it needs more steps than [`HANDOVER_STEPS_MAX`].
const HANDOVER_STEP_LEN: usize = 50;
const HANDOVER_STEPS_MAX: usize = 50;
const HANDOVER_PAUSE: Duration = Duration::from_millis(100);

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct ProxyMover {
    load: ReplicaLoad,
    proxies: ControlPlane,
    connections: OpenConnections,
    listener: SocketAddr,
    is_enabled: bool,
    stopping: CancellationToken,
}

impl ProxyMover {
    pub(crate) fn new(
        settings: &Settings,
        load: ReplicaLoad,
        proxies: ControlPlane,
        connections: OpenConnections,
    ) -> Self {
        let listener = SocketAddr::new(settings.dp_server.listener.interface, settings.dp_server.listener.port);
        let is_enabled = settings.tree.get(keys::RAFT_SPREAD_PROXIES);
        Self { load, proxies, connections, listener, is_enabled, stopping: CancellationToken::new() }
    }

    /// Offers this replica to the others while it is healthy, and moves its surplus to them. Never returns.
    pub(crate) async fn balance(self, readiness: Arc<Readiness>, quorum: QuorumWatch) {
        let mut balancer = Balancer::default();
        loop {
            let is_healthy =
                readiness.missing().is_empty() && readiness.replica_problem().is_none() && !quorum.is_lost();
            self.load.listener.send_modify(|offered| {
                *offered = (is_healthy && !self.stopping.is_cancelled()).then_some(self.listener);
            });
            if self.is_enabled && !self.stopping.is_cancelled() {
                let targets = self.load.collect_move_targets().await;
                let own = self.proxies.proxy_count();
                let others = count_proxies(&targets);
                let moved = self.send(&targets, &balancer.step(own, &others));
                if moved > 0 {
                    tracing::info!(moved, own, ?others, "moved some proxies to replicas that have fewer");
                }
            }
            sleep(BALANCE_INTERVAL).await;
        }
    }

    /// Moves all proxies to the other replicas, in at most five seconds. Without a healthy one, it returns at once.
    pub(crate) async fn hand_over(&self) {
        self.stopping.cancel();
        self.load.listener.send_replace(None);
        let own = self.proxies.proxy_count();
        if !self.is_enabled || own == 0 {
            return;
        }
        let targets = self.load.collect_move_targets().await;
        let mut others = count_proxies(&targets);
        let Some(share) = (own + others.iter().sum::<usize>()).checked_div(targets.len()) else { return };
        tracing::info!(own, ?others, "moving all proxies to the other replicas");
        let step_len = HANDOVER_STEP_LEN.max(own.div_ceil(HANDOVER_STEPS_MAX));
        for moved in (0..own).step_by(step_len) {
            let counts = distribute(step_len.min(own - moved), &others, share + 1);
            self.send(&targets, &counts);
            others.iter_mut().zip(counts).for_each(|(proxies, added)| *proxies += added);
            sleep(HANDOVER_PAUSE).await;
        }
    }

    /// Sends `counts[i]` proxies to `targets[i]`, and returns how many were sent.
    fn send(&self, targets: &[MoveTarget], counts: &[usize]) -> usize {
        let moves = targets.iter().zip(counts);
        let moved: usize =
            moves.map(|(target, count)| self.connections.redirect_streams(*count, &target.address)).sum();
        metrics::counter!("xds_streams_moved_total").increment(moved as u64);
        moved
    }
}

fn count_proxies(targets: &[MoveTarget]) -> Vec<usize> {
    targets.iter().map(|target| target.proxies).collect()
}
