//! Runs the checks for the monitor of the crate `findings`, and lists the findings of all zones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::checks::Finding;
use api_types::{FindingList, RecordedFinding};
use findings::{Evaluator, Ledger, PeerMonitor, ZoneFindings, confine_to_zone};
use model::registry::DATAPLANE;
use oidc::OidcAuthenticator;
use rbac::MeshFilter;
use serde::{Deserialize, Serialize};
use status::{Gathered, MonitorQuestion, Question, run_blocking};
use store::State;
use tokio::runtime::Handle;

use super::run::CheckRequest;
use crate::inspector::Inspector;

/// A replica or zone that hangs must not delay the evaluation of the others for long.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks a zone for its stored findings.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FindingsQuestion {
    with_ended: bool,
}

impl Question for FindingsQuestion {
    type Answer = ZoneFindings;
    const NAME: &'static str = "findings";
    const TIMEOUT: Duration = PEER_TIMEOUT;
}

impl Inspector {
    /// The stored findings of this control plane and of its zones. It needs no leader.
    pub async fn list_findings(&self, state: &State, with_ended: bool) -> FindingList {
        let question = FindingsQuestion { with_ended };
        let Gathered { answers, unreachable } = self.status.ask_zones(self.status.zone_names(state), &question).await;
        let mut items = self.list_own_findings(state, with_ended);
        for (zone, answer) in answers {
            items.extend(answer.items.into_iter().map(|finding| confine_to_zone(&zone, finding)));
        }
        Ledger::sort_for_readers(&mut items);
        FindingList { items, unknown: unreachable }
    }

    pub(crate) fn report_findings_to_global(&self, question: &FindingsQuestion) -> ZoneFindings {
        let items = self.list_own_findings(&self.status.store.snapshot(), question.with_ended);
        ZoneFindings { items, has_receivers: self.status.has_receivers }
    }

    fn list_own_findings(&self, state: &State, with_ended: bool) -> Vec<RecordedFinding> {
        let ledger = self.ledger.read(state);
        let ended = ledger.list_ended(self.status.site.zone().unwrap_or_default()).filter(|_| with_ended);
        ledger.list_open().chain(ended).cloned().collect()
    }
}

/// The checks of `kumactl check`, as far as they concern this control plane. Each zone evaluates its own calls and proxies.
#[derive(Clone)]
pub struct OwnChecks {
    pub inspector: Arc<Inspector>,
    pub oidc: Arc<OidcAuthenticator>,
}

impl OwnChecks {
    /// Checks compute for long between their requests, so they are polled on a blocking thread.
    async fn run_check<T: Send + 'static>(&self, check: impl AsyncFnOnce(&Self, &State) -> T + Send + 'static) -> T {
        let checks = self.clone();
        let runtime = Handle::current();
        run_blocking(move || runtime.block_on(check(&checks, &checks.inspector.status.store.snapshot()))).await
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
        let result = Box::pin(self.inspector.check_status(&request)).await;
        let (mut findings, _) =
            result.inspect_err(|error| tracing::warn!(%error, "could not evaluate the findings")).ok()?;
        if self.inspector.status.site.zone().is_none() {
            findings.retain(|Finding { subject, .. }| {
                subject.zone.is_empty() && subject.origins.iter().all(|it| it.kind != DATAPLANE.name)
            });
        }
        Some(findings)
    }
}

impl Evaluator for OwnChecks {
    async fn evaluate_calls(&self) -> Option<Vec<Finding>> {
        self.inspector.status.site.zone()?;
        self.run_check(async |checks, state| Box::pin(checks.inspector.check_reported_traffic(state)).await).await
    }

    async fn evaluate_status(&self) -> Option<Vec<Finding>> {
        self.run_check(async |checks, state| checks.check_status(state).await).await
    }

    async fn list_peers(&self) -> Vec<PeerMonitor> {
        let status = &self.inspector.status;
        let mut members = status.peers.iter().flat_map(|peers| peers.members());
        let own_id = members.find(|member| member.is_own).map_or(u64::MAX, |member| member.id);
        let answers = status.ask_replicas(&MonitorQuestion).await.answers.into_iter();
        answers
            .map(|((id, _), role)| PeerMonitor {
                leads: role.leads,
                has_receivers: role.has_receivers,
                precedes: id < own_id,
            })
            .collect()
    }

    async fn list_zone_findings(&self) -> BTreeMap<String, Option<ZoneFindings>> {
        let status = &self.inspector.status;
        let zones = status.zone_names(&status.store.snapshot());
        let mut answers = status.ask_zones(zones.clone(), &FindingsQuestion { with_ended: false }).await.answers;
        zones.into_iter().map(|zone| (zone.clone(), answers.remove(&zone))).collect()
    }
}
