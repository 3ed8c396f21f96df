//! Tells which changes have nothing to do with a problem, and which problems nothing with a request.

use api_types::checks::codes;
use api_types::{RecentChange, RequestExplanation, TrafficProblem};
use policy::selection::{Selection, select};
use policy::{Policy, ProxySubject};

use super::facts::TrafficFacts;
use super::problems::CallProblem;

/// The label of a detail that says why the configuration refuses a failed call.
pub(super) const CONFIGURATION: &str = "Configuration";

impl TrafficFacts<'_> {
    /// Whether a change is of a policy for servers that selects no endpoint of the problem, neither now nor before.
    pub(super) fn is_for_other_servers(&self, problem: &CallProblem<'_>, change: &RecentChange) -> bool {
        let stored = change.resource.key().and_then(|key| self.directory.access_policies.get(&key));
        let Some(Ok(policy)) = stored.filter(|_| change.keeps_target).map(Policy::read) else { return false };
        let dataplanes = problem.endpoints.keys().filter_map(|it| self.directory.find_dataplane(&it.zone, &it.name));
        let mut servers = dataplanes.filter_map(|it| ProxySubject::read(it).ok()).peekable();
        servers.peek().is_some() && servers.all(|server| select(&policy, &server) == Selection::None)
    }
}

/// Whether the failed calls are refused by a rule that does not refuse the explained request.
pub fn is_about_other_requests(problem: &TrafficProblem, explanation: &RequestExplanation) -> bool {
    let groups = explanation.routes.iter().flat_map(|route| &route.backends).flat_map(|backend| &backend.endpoints);
    let of_routes = explanation.routes.iter().map(|route| &route.message);
    let own = Vec::from_iter(groups.map(|it| &it.message).chain(of_routes).chain([&explanation.scope.message]));
    let mut reasons = problem.details.iter().filter(|detail| detail.label == CONFIGURATION).peekable();
    [codes::CALLS_DENIED, codes::CALLS_NEWLY_DENIED, codes::GATEWAY_DENIED, codes::NO_ROUTE]
        .iter()
        .any(|code| code.name == problem.code)
        && reasons.peek().is_some()
        && reasons.all(|reason| !own.contains(&&reason.text))
}
