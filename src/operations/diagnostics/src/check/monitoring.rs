//! Runs the checks for the monitor of the crate `findings`.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::checks::Finding;
use findings::{Evaluator, PeerMonitor, ZoneFindings};
use model::registry::DATAPLANE;
use oidc::OidcAuthenticator;
use rbac::MeshFilter;
use status::{MonitorQuestion, PeerClient, run_blocking};
use store::State;
use tokio::runtime::Handle;

use super::recorded::PEER_TIMEOUT;
use super::run::{CheckRequest, Checker};

/// The checks of `kumactl check`, as far as they concern this control plane. Each zone evaluates its own calls and proxies.
#[derive(Clone)]
pub struct OwnChecks {
    pub checker: Arc<Checker>,
    pub peers: PeerClient,
    pub oidc: Arc<OidcAuthenticator>,
}

impl OwnChecks {
    /// Checks compute for long between their requests, so they are polled on a blocking thread.
    async fn run_check<T: Send + 'static>(&self, check: impl AsyncFnOnce(&Self, &State) -> T + Send + 'static) -> T {
        let checks = self.clone();
        let runtime = Handle::current();
        run_blocking(move || runtime.block_on(check(&checks, &checks.checker.store.snapshot()))).await
    }

    async fn check_status(&self, state: &State) -> Option<Vec<Finding>> {
        let request = CheckRequest {
            state,
            meshes: MeshFilter::All,
            meshes_with_calls: MeshFilter::All,
            settings: None,
            oidc: &self.oidc,
            limit: None,
            timeout: Some(PEER_TIMEOUT),
        };
        let result = Box::pin(self.checker.check_status(&request)).await;
        let (mut findings, _) =
            result.inspect_err(|error| tracing::warn!(%error, "could not evaluate the findings")).ok()?;
        if self.checker.site.zone().is_none() {
            findings.retain(|Finding { subject, .. }| {
                subject.zone.is_empty() && subject.origins.iter().all(|it| it.kind != DATAPLANE.name)
            });
        }
        Some(findings)
    }
}

impl Evaluator for OwnChecks {
    async fn evaluate_calls(&self) -> Option<Vec<Finding>> {
        self.checker.site.zone()?;
        self.run_check(async |checks, state| Box::pin(checks.checker.traffic.check_reported_traffic(state)).await).await
    }

    async fn evaluate_status(&self) -> Option<Vec<Finding>> {
        self.run_check(async |checks, state| checks.check_status(state).await).await
    }

    async fn list_peers(&self) -> Vec<PeerMonitor> {
        let mut members = self.peers.replicas.iter().flat_map(|replicas| replicas.members());
        let own_id = members.find(|member| member.is_own).map_or(u64::MAX, |member| member.id);
        let answers = self.peers.ask_replicas(&MonitorQuestion).await.answers.into_iter();
        answers
            .map(|((id, _), role)| PeerMonitor {
                leads: role.leads,
                has_receivers: role.has_receivers,
                precedes: id < own_id,
            })
            .collect()
    }

    async fn list_zone_findings(&self) -> BTreeMap<String, Option<ZoneFindings>> {
        self.checker.findings.list_zone_findings().await
    }
}
