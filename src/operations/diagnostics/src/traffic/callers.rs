//! Collects the callers that servers have accepted, for generated permissions and for audit mode.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use analysis::observed::{
    CallerReporting, FailoverCallers, ZoneCallers, generate_permissions, has_audit_rules, list_audited, review_callers,
    sort_recent_first,
};
use api_types::{Excerpt, ObservedPermissions, SeenCall, TrafficReport, UnreachablePeer};
use call_stats::CallerHistory;
use model::Key;
use model::labels::Site;
use model::registry::{DATAPLANE, MESH_TRAFFIC_PERMISSION};
use serde::{Deserialize, Serialize};
use status::{CallReader, Gathered, ONLY_GLOBAL, PeerClient, Question, run_blocking};
use store::{State, Store};
use xds::MeshView;

use crate::config::read_metadata;
use crate::views::MeshViews;

/// Asks a zone for the callers in a mesh.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CallersQuestion {
    mesh: String,
    failover: FailoverCallers,
}

impl Question for CallersQuestion {
    type Answer = ZoneCallers;
    const NAME: &'static str = "callers";
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// Asks a zone for the callers that only `allowWithShadowDeny` allows, and for its replicas that did not answer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AuditQuestion {
    mesh: String,
    /// Identifiers; `None` for all ports.
    services: Option<BTreeSet<String>>,
}

type AuditAnswer = (Excerpt<SeenCall>, Vec<UnreachablePeer>);

impl Question for AuditQuestion {
    type Answer = AuditAnswer;
    const NAME: &'static str = "audit";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

/// Compares the callers that servers have accepted with the permissions and the TLS mode of their ports.
#[derive(Clone)]
pub struct CallerReviewer {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) calls: CallReader,
    pub(crate) views: MeshViews,
}

impl CallerReviewer {
    /// The permissions for the calls that were seen in a mesh, in this zone or in all.
    pub async fn generate_permissions(&self, state: &State, mesh: &str) -> ObservedPermissions {
        let site = &self.site;
        let mut question = CallersQuestion { mesh: mesh.to_owned(), failover: FailoverCallers::default() };
        let Gathered { mut answers, mut unreachable } =
            self.peers.ask_zones(self.peers.zone_names(state), &question).await;
        if let Some(failover) = FailoverCallers::collect(answers.values()) {
            question.failover = failover;
            let second = self.peers.ask_zones(Vec::from_iter(answers.into_keys()), &question).await;
            answers = second.answers;
            unreachable.extend(second.unreachable);
        }
        if let Some(zone) = site.zone() {
            answers.insert(zone.to_owned(), self.review_own_callers(question).await);
        }
        let mut report = generate_permissions(site, &answers);
        report.gaps.extend(unreachable.iter().map(describe_missing));
        report.gaps.extend(site.is_federated_zone().then(|| format!("The other zones are missing: {ONLY_GLOBAL}.")));
        report
    }

    pub(crate) async fn review_own_callers(&self, CallersQuestion { mesh, failover }: CallersQuestion) -> ZoneCallers {
        let lag = self.store.caught_up().await.err();
        let review = move |state: &State, view: &MeshView, history| {
            review_callers(view, history, &failover, |name| {
                let key = Key::new(DATAPLANE, view.mesh(), name);
                match read_metadata(state, &key) {
                    _ if !state.is_proxy_online(&key) => CallerReporting::Offline,
                    Ok(metadata) if metadata.reports_calls() => CallerReporting::Active,
                    _ => CallerReporting::Unsupported,
                }
            })
        };
        let (mut zone, unreachable) = self.examine_callers(mesh, review).await;
        zone.gaps.extend(unreachable.iter().map(describe_missing));
        zone.gaps.extend(lag.map(|error| format!("The stored callers may be outdated: {error}.")));
        zone
    }

    /// Adds the callers that would be denied to a report, if the mesh is in audit mode.
    pub(super) async fn add_audit(
        &self,
        state: &State,
        mesh: &str,
        services: Option<BTreeSet<String>>,
        mut report: TrafficReport,
    ) -> TrafficReport {
        if !state.in_mesh(MESH_TRAFFIC_PERMISSION, mesh).any(|it| has_audit_rules(it)) {
            return report;
        }
        let question = AuditQuestion { mesh: mesh.to_owned(), services };
        let mut zones = self.peers.zone_names(state);
        // The report already names these, and they would only delay it.
        zones.retain(|zone| !report.unknown.iter().any(|peer| peer.is_cut_off(zone)));
        let Gathered { mut answers, mut unreachable } = self.peers.ask_zones(zones, &question).await;
        if self.site.zone().is_some() {
            answers.insert(String::new(), self.audit_own_callers(question).await);
        }
        report.would_be_denied = Some(sort_recent_first(answers.into_iter().map(|(zone, (calls, replicas))| {
            unreachable.extend(replicas.into_iter().map(|replica| replica.in_zone(&zone)));
            calls
        })));
        unreachable.retain(|peer| !report.unknown.contains(peer));
        report.partial |= !unreachable.is_empty();
        report.notes.extend(unreachable.iter().map(describe_missing));
        report.unknown.extend(unreachable);
        report
    }

    pub(crate) async fn audit_own_callers(&self, AuditQuestion { mesh, services }: AuditQuestion) -> AuditAnswer {
        let zone = self.site.zone().filter(|_| self.site.is_federated_zone()).map(str::to_owned);
        self.examine_callers(mesh, move |_, view, history| {
            list_audited(view, history, services.as_ref(), zone.as_deref())
        })
        .await
    }

    /// Computes with all callers of this zone on a blocking thread. Also returns the replicas that did not answer.
    pub(super) async fn examine_callers<T: Send + 'static>(
        &self,
        mesh: String,
        compute: impl FnOnce(&State, &MeshView, CallerHistory) -> T + Send + 'static,
    ) -> (T, Vec<UnreachablePeer>) {
        let (mut history, unreachable) = self.calls.ask_for_recent_callers(&mesh).await;
        let reviewer = self.clone();
        let result = run_blocking(move || {
            let state = reviewer.store.snapshot();
            history.merge(reviewer.calls.read_callers(&mesh, &|_| true));
            compute(&state, &reviewer.views.mesh_view(&state, &mesh), history)
        });
        (result.await, unreachable)
    }
}

fn describe_missing(peer: &UnreachablePeer) -> String {
    match peer {
        UnreachablePeer::Zone { zone, why, .. } => format!("The callers in zone {zone} are missing: {why}."),
        UnreachablePeer::Replica { address, why, .. } => {
            format!("The recent callers at replica {address} are missing: {why}.")
        }
    }
}
