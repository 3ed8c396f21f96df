//! Completes problems with the policies behind them, and the changes before them.

use std::cmp::Reverse;
use std::time::Duration;

use analysis::traffic::{CallProblem, ProblemRequest, TrafficFacts};
use api_types::checks::{CheckCode, codes};
use api_types::{HistoryAction, HistoryEntry, NamedResource, RecentChange, TrafficProblem};
use futures::stream::{self, StreamExt};
use history::HistoryFilter;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPhase, RolloutStatus};
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::{Resource, Timestamp, registry};
use store::State;
use tokio::time::{Instant, timeout_at};

use crate::history_questions::HistoryQuestion;
use crate::inspector::Inspector;

/// Each explanation generates the configuration of a proxy. Further problems, and those that take longer, name no policy.
/// New denials have only the time limit, because they are errors unless their explanation shows a `deny`.
const EXPLAINED_MAX: usize = 20;
const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The newest writes of each control plane.
const CHANGES_MAX: usize = 100;

impl Inspector {
    /// `changes` is the result of [`Self::list_changes`], if the caller has it.
    pub(super) async fn diagnose(
        &self,
        state: &State,
        mesh: &str,
        facts: &TrafficFacts<'_>,
        mut problems: Vec<CallProblem<'_>>,
        changes: Option<Vec<RecentChange>>,
    ) -> Vec<(CheckCode, TrafficProblem)> {
        if problems.is_empty() {
            return Vec::new();
        }
        let mut requests = Vec::new();
        for (index, problem) in problems.iter().enumerate() {
            requests.extend(facts.suggest_requests(problem).into_iter().enumerate().map(|it| (index, it)));
        }
        requests.sort_by_key(|(_, (caller, request))| (*caller > 0, !request.is_likely));
        let (deadline, mut asked) = (Instant::now() + EXPLAIN_TIMEOUT, Vec::new());
        for (index, (_, ProblemRequest { from, to, request, .. })) in requests {
            if asked.len() < EXPLAINED_MAX || problems[index].code == codes::CALLS_NEWLY_DENIED {
                asked.push(async move {
                    // No timeout interrupts an explanation that this process computes.
                    let explaining =
                        (Instant::now() < deadline).then(|| self.explain_request(state, mesh, &from, to, request))?;
                    Some((index, timeout_at(deadline, explaining).await.ok()?.ok()?))
                });
            }
        }
        let changes = async { if let Some(known) = changes { known } else { self.list_changes(state, mesh).await } };
        let (changes, explanations) =
            futures::join!(changes, stream::iter(asked).buffer_unordered(EXPLAINED_MAX).collect::<Vec<_>>());
        for (index, explanation) in explanations.into_iter().flatten() {
            facts.add_explanation(&mut problems[index], &explanation);
        }
        facts.tolerate(&self.tolerated_services, &mut problems);
        problems.iter().map(|problem| (problem.code, facts.describe_problem(problem, &changes))).collect()
    }

    /// The writes in a mesh during the last hour, newest first. They name no author, and no Secret.
    pub(super) async fn list_changes(&self, state: &State, mesh: &str) -> Vec<RecentChange> {
        let filter = HistoryFilter { mesh: Some(mesh.to_owned()), count: CHANGES_MAX, ..HistoryFilter::default() };
        let mut changes =
            Vec::from_iter(self.history.page(state, &filter).items.into_iter().map(|it| to_change(it, None)));
        changes.retain(|it| it.resource.kind != registry::MESH_ROLLOUT.name);
        changes.extend(state.in_mesh(registry::MESH_ROLLOUT, mesh).filter_map(|it| list_staged(it)).flatten());
        for (zone, page) in self.status.ask_zones(self.status.zone_names(state), &HistoryQuestion(filter)).await.answers
        {
            changes.extend(page.items.into_iter().take(CHANGES_MAX).map(|entry| to_change(entry, Some(&zone))));
        }
        // The history of a zone lacks the writes at its global control plane.
        let kinds = registry::KINDS.iter().filter(|kind| kind.is_policy && self.status.site.is_federated_zone());
        let copies =
            kinds.flat_map(|kind| state.in_mesh(*kind, mesh)).filter(|it| it.label(ORIGIN) == Some(ORIGIN_GLOBAL));
        changes.extend(copies.map(|copy| RecentChange {
            time: copy.meta.modification_time,
            description: format!(
                "{} {} came from the global control plane",
                copy.key.kind,
                model::kri::display_name(copy)
            ),
            resource: (&copy.key).into(),
            is_reverted: false,
            keeps_target: copy.meta.creation_time == copy.meta.modification_time,
            revision: None,
            zone: None,
        }));
        let oldest = Timestamp::now().as_second() - i64::from(call_stats::RETENTION_S);
        changes.retain(|change| change.time.as_second() >= oldest);
        changes.sort_by_key(|change| Reverse(change.time));
        changes
    }
}

/// The policies of a rollout, at the start of each stage.
fn list_staged(rollout: &Resource) -> Option<Vec<RecentChange>> {
    let (spec, status) = (rollout.spec::<MeshRollout>()?, rollout.status::<RolloutStatus>()?);
    let is_reverted = status.phase.has_ended() && status.phase != RolloutPhase::Completed;
    let (name, state) = (model::kri::display_name(rollout), if is_reverted { "the now reverted " } else { "" });
    let mut changes = Vec::new();
    for (number, stage) in (1..).zip(&status.stages) {
        changes.extend(spec.policies.iter().map(|policy| RecentChange {
            time: stage.start_time,
            description: format!("{} {} reached stage {number} of {state}rollout {name}", policy.kind, policy.name),
            resource: NamedResource { kind: policy.kind.clone(), name: policy.name.clone(), ..(&rollout.key).into() },
            keeps_target: false,
            is_reverted,
            revision: None,
            zone: None,
        }));
    }
    Some(changes)
}

fn to_change(
    HistoryEntry { time, action, resource, revision, fields, .. }: HistoryEntry,
    zone: Option<&str>,
) -> RecentChange {
    let verb = match action {
        HistoryAction::Created => "created",
        HistoryAction::Updated | HistoryAction::Unknown => "updated",
        HistoryAction::Deleted => "deleted",
    };
    let place = zone.map(|zone| format!(" in zone {zone}")).unwrap_or_default();
    let description = format!("{} {} was {verb}{place}", resource.kind, resource.name);
    // An entry lists only the first fields of a larger change.
    let changes_only_rules = (1..5).contains(&fields.len()) && fields.iter().all(|it| it.starts_with("spec.rules"));
    let keeps_target = zone.is_none() && (action == HistoryAction::Created || changes_only_rules);
    RecentChange {
        time,
        description,
        resource,
        is_reverted: false,
        keeps_target,
        revision: Some(revision),
        zone: zone.map(str::to_owned),
    }
}
