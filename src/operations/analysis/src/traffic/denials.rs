//! Whether denials are intended, and which changes were made to end them.

use api_types::checks::codes;
use api_types::{AccessReason, RecentChange, RequestExplanation, RequestVerdict};
use call_stats::{FailureCause, REPORT_INTERVAL_MAX_S, Symptom};
use model::Timestamp;
use model::registry::MESH_TRAFFIC_PERMISSION;

use super::problems::{CallProblem, is_denial};

impl CallProblem<'_> {
    /// Corrects the code by the explanation of a call of one of its callers.
    pub(super) fn judge_denial(&mut self, explanation: &RequestExplanation) {
        let symptom = self.episode.symptom;
        let is_of_gateway = !explanation.gateway.is_empty();
        let is_lifted =
            symptom == Symptom::Failing(FailureCause::Denied) && explanation.verdict == RequestVerdict::Allowed;
        self.lifted_denials += usize::from(is_lifted);
        if self.code == codes::GATEWAY_DENIED {
            return;
        }
        let groups = explanation.routes.iter().flat_map(|route| &route.backends).flat_map(|backend| &backend.endpoints);
        let decisions = Vec::from_iter(groups.filter_map(|it| it.access.as_ref()));
        let is_explicit = decisions.iter().any(|it| it.reason == AccessReason::Denied);
        // The clients of a gateway choose their paths and tokens, so some of their requests are always denied.
        let is_of_clients = is_of_gateway
            && decisions.iter().any(|it| {
                it.depends_on_request()
                    || matches!(it.reason, AccessReason::MissingToken | AccessReason::RequestNotPermitted)
            });
        self.intended_denials += usize::from(is_denial(symptom) && (is_explicit || is_of_clients));
        if self.intended_denials == self.series.len() && !self.has_effects {
            self.code = codes::CALLS_DENIED;
        } else if (symptom == Symptom::Unanswered || is_denial(symptom) && is_of_gateway)
            && explanation.verdict == RequestVerdict::Denied
            && !is_explicit
        {
            self.code = codes::CALLS_NEWLY_DENIED;
        }
    }

    /// Removes the changes that came after the first denial, which was reported at `since`.
    pub(super) fn remove_fixes(&self, changes: &mut Vec<&RecentChange>, since: Timestamp) {
        let lead_s = |change: &RecentChange| since.as_second() - change.time.as_second();
        // Reports are late, so a quick fix can be older than the first one.
        let permissions = changes.iter().filter(|it| it.resource.kind == MESH_TRAFFIC_PERMISSION.name);
        let recent =
            permissions.filter(|it| it.revert_time.is_none() && lead_s(it) <= i64::from(REPORT_INTERVAL_MAX_S));
        let fixed = recent.map(|it| it.time).max().filter(|_| self.lifted_denials > 0);
        // Both times are rounded to seconds.
        changes.retain(|it| !is_denial(self.episode.symptom) || lead_s(it) >= -1 && Some(it.time) != fixed);
    }
}
