//! Finds the policy behind a problem, by explaining one of its calls.

use std::collections::BTreeSet;

use api_types::checks::codes;
use api_types::{AccessReason, EffectiveValue, ProblemDetail, RequestExplanation, RequestVerdict, TrafficProblem};
use call_stats::FailureCause::*;
use call_stats::{PASSTHROUGH, SeriesSubject, Symptom};
use model::defaults::NO_LIMIT;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK, MESH_RATE_LIMIT};

use super::facts::{TrafficFacts, ZoneSeries};
use super::problems::{CallProblem, is_denial};
use super::wording::LISTED_MAX;
use crate::explain::SampleRequest;

/// The label of a detail that says why the configuration refuses a failed call.
const CONFIGURATION: &str = "Configuration";
/// The fields that limit the time of a request, each with a word of Envoy's details.
const TIMEOUTS: [(&str, &str); 5] = [
    ("requestTimeout", "response"),
    ("perTryTimeout", "per try"),
    ("streamIdleTimeout", "idle"),
    ("maxStreamDuration", "duration"),
    ("requestHeadersTimeout", "header"),
];

/// A call whose explanation may name the policy behind a problem.
#[derive(Debug)]
pub struct ProblemRequest {
    /// Whether a policy is the usual reason for such a problem.
    pub is_likely: bool,
    pub from: String,
    pub to: String,
    pub request: SampleRequest,
}

impl TrafficFacts<'_> {
    /// One request; for new denials one of each caller, because each may be intended. None if no policy can be the reason, or no
    /// caller is known.
    pub fn suggest_requests(&self, problem: &CallProblem<'_>) -> Vec<ProblemRequest> {
        let symptom = problem.episode.symptom;
        if matches!(
            symptom,
            Symptom::Failing(
                ApplicationError | ApplicationDown | ProxyOverloaded | ProxyError | WrongProtocol | NameNotResolved
            ) | Symptom::Stalled
                | Symptom::Stopped
                | Symptom::Unreachable
                | Symptom::ClientErrors
        ) {
            return Vec::new();
        }
        let others = self.ports[problem.port].series.iter().filter(|_| !is_denial(symptom));
        let requests = problem.series.iter().copied().chain(others).filter_map(|it| self.build_request(problem, it));
        requests.take(if problem.code == codes::CALLS_NEWLY_DENIED { usize::MAX } else { 1 }).collect()
    }

    fn build_request(&self, problem: &CallProblem<'_>, series: &ZoneSeries) -> Option<ProblemRequest> {
        let symptom = problem.episode.symptom;
        let workload = series.subject.workload()?;
        let (from, port) = match &series.subject {
            SeriesSubject::Caller(_, Some(called)) => (&*workload.name, &**called),
            SeriesSubject::FailingCaller(_, proxy) => (&**proxy, problem.port),
            _ => (&*workload.name, problem.port),
        };
        let sample = self.find_sample(problem);
        let request = sample.and_then(|it| SampleRequest::new(&it.method, &it.path, []).ok());
        Some(ProblemRequest {
            is_likely: !matches!(
                symptom,
                Symptom::Failing(NoConnection | NoResponse | ConnectionReset | Tls) | Symptom::Waiting
            ),
            from: self.directory.qualify(from, &series.zone),
            to: if port.service == PASSTHROUGH {
                sample?.address.clone()
            } else {
                format!("{}:{}", port.service, port.section)
            },
            request: request.or_else(|| SampleRequest::new("GET", "/", []).ok())?,
        })
    }

    /// Adds what the explanation of one of [`Self::suggest_requests`] says. That can change the code.
    pub fn add_explanation(&self, problem: &mut CallProblem<'_>, explanation: &RequestExplanation) {
        let backends = || explanation.routes.iter().flat_map(|route| &route.backends);
        let groups = || backends().flat_map(|backend| &backend.endpoints);
        let values = explanation.routes.iter().flat_map(|route| &route.values);
        let values = values.chain(backends().flat_map(|it| &it.values)).chain(groups().flat_map(|it| &it.values));
        let symptom = problem.episode.symptom;
        let detail = self.find_sample(problem).map_or("", |it| &it.detail);
        let mut limits: Vec<_> = values.filter(|value| is_limit(symptom, detail, value)).collect();
        if symptom == Symptom::Failing(NoInstance) {
            // The control plane knows instances, so the caller itself has found them unhealthy.
            limits.truncate(groups().any(|group| group.total > 0).into());
            if !limits.is_empty() && problem.root.is_none() {
                problem.code = codes::HEALTH_CHECK_FAILED;
            }
        }
        problem.judge_denial(explanation);
        let fails = |verdict| matches!(verdict, RequestVerdict::Denied | RequestVerdict::Failed);
        let of_routes = explanation.routes.iter().filter(|it| it.verdict.is_some_and(fails)).map(|it| &it.message);
        // Reports have no tokens, so the explained request can be denied although the real ones pass.
        let may_pass = |reason| {
            !is_denial(symptom) && matches!(reason, AccessReason::MissingToken | AccessReason::RequestNotPermitted)
        };
        let of_groups = groups().filter(|it| fails(it.verdict) && !it.standby);
        let of_groups = of_groups.filter(|it| !it.access.iter().any(|it| may_pass(it.reason))).map(|it| &it.message);
        let asking = groups().filter(|it| it.access.iter().any(|access| !access.authorizers.is_empty()));
        let asking = asking
            .filter(|_| matches!(symptom, Symptom::Failing(Denied | AuthorizationUnavailable | AuthorizationSkipped)));
        let of_groups = of_groups.chain(asking.map(|it| &it.message));
        let of_scope = explanation.scope.address.is_none().then_some(&explanation.scope.message);
        let reasons =
            of_routes.chain(of_groups).chain(of_scope).map(|message| ProblemDetail::new(CONFIGURATION, message));
        problem.policy_kinds.extend(limits.iter().filter(|it| it.policy.is_some()).map(|it| it.kind.clone()));
        let lines: BTreeSet<_> =
            limits.into_iter().filter_map(describe_limit).chain(reasons).chain(problem.policies.drain(..)).collect();
        problem.policies = lines.into_iter().take(LISTED_MAX).collect();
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

/// Whether a value can cause the symptom. `detail` is that of a sample.
fn is_limit(symptom: Symptom, detail: &str, EffectiveValue { kind, field, value, .. }: &EffectiveValue) -> bool {
    let injects =
        |fault: &str| kind == MESH_FAULT_INJECTION.name && (field.contains(fault) || value.to_string().contains(fault));
    match symptom {
        Symptom::Failing(Timeout) => {
            let has_expired =
                |(name, word): &(&str, &str)| field.ends_with(name) && (detail.is_empty() || detail.contains(word));
            injects("delay") || (value != "0s" && TIMEOUTS.iter().any(has_expired))
        }
        Symptom::Failing(NoResponse) | Symptom::Waiting | Symptom::Cancelled | Symptom::Slow => injects("delay"),
        Symptom::Failing(InjectedFault) => injects("abort"),
        Symptom::Failing(RateLimit) => kind == MESH_RATE_LIMIT.name && !field.contains("onRateLimit"),
        Symptom::Failing(CircuitBreaker) => {
            let is_lifted = value.as_i64() >= Some(NO_LIMIT.into());
            kind == MESH_CIRCUIT_BREAKER.name
                && field.starts_with("connectionLimits")
                && !field.ends_with("Retries")
                && !is_lifted
        }
        Symptom::Failing(NoInstance) => kind == MESH_HEALTH_CHECK.name && field == "failTrafficOnPanic",
        // Only a very short one is a likely cause.
        Symptom::Failing(NoConnection) => {
            field == "connectionTimeout" && value.as_str().is_some_and(|it| it.ends_with("ms"))
        }
        _ => false,
    }
}

fn describe_limit(EffectiveValue { field, value, policy, .. }: &EffectiveValue) -> Option<ProblemDetail> {
    let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    policy.as_ref().map(|policy| {
        ProblemDetail::new("Policy", format!("{} {} sets {field} to {value:.100}", policy.kind, policy.name))
    })
}
