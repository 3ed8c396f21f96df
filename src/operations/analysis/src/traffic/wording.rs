//! Says what a problem is: which calls, where, by which policy, and after which change.

use std::collections::BTreeSet;

use api_types::checks::{CheckCode, codes};
use api_types::{
    AccessReason, EffectiveValue, EndpointRole, ProblemDetail, RecentChange, RequestExplanation, RequestVerdict,
    TrafficProblem,
};
use call_stats::FailureCause::{self, *};
use call_stats::{FailureSample, PASSTHROUGH, SeriesSubject, Symptom};
use model::Kind;
use model::defaults::NO_LIMIT;
use model::registry::{
    KINDS, MESH_CIRCUIT_BREAKER, MESH_EXTERNAL_AUTHORIZATION, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK,
    MESH_PASSTHROUGH, MESH_RATE_LIMIT, MESH_SCOPE, MESH_TIMEOUT, MESH_TRAFFIC_PERMISSION, ROUTES,
};

use super::directory::CalledEndpoint;
use super::facts::{TrafficFacts, ZoneSeries};
use super::problems::{CallProblem, is_denial};
use super::relevance::CONFIGURATION;
use crate::explain::SampleRequest;

/// A list in a message has at most this many items.
const LISTED_MAX: usize = 3;
/// The changes that are shown, by the seconds from them to the start of a problem. That start is only known roughly.
const CHANGES_S: std::ops::RangeInclusive<i64> = -5..=300;
/// The fields that limit the time of a request, each with a word of Envoy's details.
const TIMEOUTS: [(&str, &str); 5] = [
    ("requestTimeout", "response"),
    ("perTryTimeout", "per try"),
    ("streamIdleTimeout", "idle"),
    ("maxStreamDuration", "duration"),
    ("requestHeadersTimeout", "header"),
];

pub(super) const fn to_code(cause: FailureCause) -> CheckCode {
    match cause {
        ProxyError => codes::REFUSED_BY_PROXY,
        ApplicationError => codes::APPLICATION_ERRORS,
        ApplicationDown => codes::APPLICATION_DOWN,
        NoConnection => codes::CANNOT_CONNECT,
        ConnectionReset => codes::CONNECTION_RESET,
        Tls => codes::TLS_HANDSHAKE_FAILED,
        Denied | Blocked => codes::CALLS_NEWLY_DENIED,
        NoRoute => codes::NO_ROUTE,
        NoInstance => codes::NO_INSTANCE,
        CircuitBreaker => codes::CIRCUIT_BREAKER_OPEN,
        RateLimit => codes::RATE_LIMITED,
        Timeout => codes::CALL_TIMEOUT,
        NoResponse => codes::NO_RESPONSE,
        WrongProtocol => codes::WRONG_PROTOCOL,
        InjectedFault => codes::FAULT_INJECTED,
        ProxyOverloaded => codes::PROXY_OVERLOADED,
        AuthorizationUnavailable => codes::AUTHORIZATION_UNAVAILABLE,
        AuthorizationSkipped => codes::AUTHORIZATION_SKIPPED,
    }
}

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
    /// The newest failed call with the cause of the problem, if possible of one of its callers.
    fn find_sample(&self, problem: &CallProblem<'_>) -> Option<&FailureSample> {
        let all = self.list_serving(problem.port).into_iter().flat_map(|(_, facts)| &facts.failures);
        let alike = all.filter(|(_, it)| {
            Symptom::Failing(it.sample.cause()) == problem.episode.symptom && it.time >= problem.episode.since
        });
        let (_, failure) = alike
            .max_by_key(|(zone, it)| (it.caller.as_ref().map(|by| problem.affects(zone, by)) == Some(true), it.time))?;
        Some(&failure.sample)
    }

    /// One request; for new denials one of each caller, because each may be intended. None if no policy can be the reason, or no
    /// caller is known.
    pub fn suggest_requests(&self, problem: &CallProblem<'_>) -> Vec<ProblemRequest> {
        let symptom = problem.episode.symptom;
        if matches!(
            symptom,
            Symptom::Failing(ApplicationError | ApplicationDown | ProxyOverloaded | ProxyError | WrongProtocol)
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
        let (symptom, workload) = (problem.episode.symptom, series.subject.workload()?);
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
        let (symptom, detail) = (problem.episode.symptom, self.find_sample(problem).map_or("", |it| &it.detail));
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

    /// `changes` are the writes in the mesh.
    pub fn describe_problem(&self, problem: &CallProblem<'_>, changes: &[RecentChange]) -> TrafficProblem {
        let (service, since) =
            (self.directory.describe(&problem.port.service), self.clock.to_timestamp(problem.episode.since));
        let cause = problem.root.map(|root| format!("it depends on {}", self.directory.describe(root).display_name));
        let example = self.find_sample(problem).and_then(|sample| describe_sample(sample, service.kri == PASSTHROUGH));
        let mut details: Vec<_> = [("Cause", cause), ("Where", self.describe_place(problem)), ("Example", example)]
            .into_iter()
            .filter_map(|(label, text)| Some(ProblemDetail::new(label, text?)))
            .collect();
        details.extend(problem.policies.iter().cloned());

        let instances = self.list_new_instances(&problem.port.service);
        let mut changes = Vec::from_iter(changes.iter().filter(|it| {
            can_cause(&it.resource.kind, problem.episode.symptom) && !self.is_for_other_servers(problem, it)
        }));
        problem.remove_fixes(&mut changes, since);
        let changes = changes.into_iter().chain(&instances).map(|it| (since.as_second() - it.time.as_second(), it));
        let mut changes: Vec<_> =
            changes.filter(|(before_s, _)| CHANGES_S.contains(before_s) && problem.root.is_none()).collect();
        let is_named = |it: &RecentChange| {
            problem.policy_kinds.contains(&it.resource.kind)
                || list_deciding_kinds(problem.episode.symptom).iter().any(|kind| kind.name == it.resource.kind)
        };
        changes.sort_by_key(|(_, change)| std::cmp::Reverse((is_named(change), change.time)));
        let count = if changes.first().is_some_and(|(_, change)| is_named(change)) { 1 } else { 2 };
        details.extend(changes.iter().take(count).map(|(before_s, change)| {
            let revision = change.revision.map(|revision| format!(" (revision {revision})")).unwrap_or_default();
            let when = if *before_s > 1 { format!("{before_s}s earlier") } else { "at that time".to_owned() };
            ProblemDetail::new("Change", format!("{} {when}{revision}", change.description))
        }));
        TrafficProblem {
            code: problem.code.name.to_owned(),
            severity: problem.code.severity,
            message: self.describe_calls(problem, &service.display_name),
            remedy: problem.code.remedy.to_owned(),
            service,
            details,
            since,
        }
    }

    fn describe_calls(
        &self,
        CallProblem { port, episode, series, code, .. }: &CallProblem<'_>,
        service: &str,
    ) -> String {
        let callers = series.iter().filter_map(|it| match &it.subject {
            SeriesSubject::Caller(workload, _) => Some(self.directory.qualify(&workload.name, &it.zone)),
            SeriesSubject::FailingCaller(_, proxy) => {
                Some(format!("proxy {}", self.directory.qualify(proxy, &it.zone)))
            }
            _ => None,
        });
        let from = join(callers).map(|callers| format!(" from {callers}")).unwrap_or_default();
        let endpoints = series.iter().filter_map(|it| self.directory.identify(&port.service, &it.zone, &it.subject));
        let at =
            join(endpoints.map(|it| self.name_endpoint(&it))).map(|places| format!(" at {places}")).unwrap_or_default();
        let to = if port.service == PASSTHROUGH {
            "addresses that are no service".to_owned()
        } else {
            format!("{service}:{}", port.section)
        };
        let (calls, recent) = (format!("calls{from} to {to}{at}"), &episode.recent);
        match episode.symptom {
            Symptom::Failing(cause) => {
                let failed = recent.failed(|other| other.is_denial() == cause.is_denial());
                let why = match cause {
                    Denied => "the server denies them",
                    Blocked => "the MeshScope or MeshPassthrough of the caller does not allow the destination",
                    _ if *code == codes::HEALTH_CHECK_FAILED => code.meaning,
                    _ => to_code(cause).meaning,
                };
                if failed == 0.0 {
                    return format!("{calls} hang: {why}");
                }
                let all = recent.calls().max(failed);
                let verb = if cause == AuthorizationSkipped { "are not checked" } else { "fail" };
                format!("{:.0}% of the {calls} {verb} ({failed} of the last {all}): {why}", 100.0 * failed / all)
            }
            Symptom::Waiting => {
                format!("{calls} have been waiting for a response for over {}s", call_stats::PENDING_INTERVAL_S)
            }
            Symptom::Unreachable => format!("{calls} are retried: {}", codes::CANNOT_CONNECT.meaning),
            Symptom::Unanswered => format!("most {calls} now end without a byte from the server"),
            Symptom::ClientErrors => format!("most {calls} now get a client error from the application"),
            Symptom::Slow => {
                let [now, usual] = [recent.latency_ms(0.9), episode.usual_ms].map(|ms| ms.unwrap_or_default().ceil());
                format!("{calls} are slow: p90 is {now}ms instead of {usual}ms")
            }
        }
    }

    fn name_endpoint(&self, CalledEndpoint { role, zone, name }: &CalledEndpoint) -> String {
        match role {
            EndpointRole::Instance => format!("instance {}", self.directory.qualify(name, zone)),
            EndpointRole::ZoneEgress => format!("zone egress {}", self.directory.qualify(name, zone)),
            EndpointRole::ZoneIngress => format!("the ingress {name} of zone {zone}"),
            EndpointRole::Address => name.clone(),
        }
    }

    /// A zone ingress or egress is named only if no server behind it has the symptom.
    fn describe_place(&self, CallProblem { endpoints, episode, .. }: &CallProblem<'_>) -> Option<String> {
        let is_server = |it: &CalledEndpoint| matches!(it.role, EndpointRole::Instance | EndpointRole::Address);
        let at_servers = endpoints.iter().any(|(endpoint, has_symptom)| *has_symptom && is_server(endpoint));
        let select = |wanted: bool| {
            let all =
                endpoints.iter().filter(|(it, has_symptom)| **has_symptom == wanted && is_server(it) == at_servers);
            Vec::from_iter(all.map(|(endpoint, _)| endpoint))
        };
        let (bad, good) = (select(true), select(false));
        let names =
            join(bad.iter().map(|endpoint| self.name_endpoint(endpoint))).filter(|_| !is_denial(episode.symptom))?;
        let zone = &bad.first()?.zone;
        let is_whole_zone =
            !zone.is_empty() && bad.iter().all(|it| it.zone == *zone) && good.iter().all(|it| it.zone != *zone);
        Some(match good.len() {
            0 if bad.len() > 1 => format!("everywhere, at {names}"),
            0 => format!("at {names}"),
            _ if is_whole_zone => format!("only in zone {zone}, at {names}"),
            others => format!("only at {names} ({} of {})", bad.len(), bad.len() + others),
        })
    }
}

/// The policies that decide whether a call has the symptom, also by their absence.
fn list_deciding_kinds(symptom: Symptom) -> Vec<Kind> {
    match symptom {
        Symptom::Failing(Denied) => KINDS.iter().copied().filter(|kind| kind.fails_closed).collect(),
        Symptom::Failing(AuthorizationUnavailable | AuthorizationSkipped) => vec![MESH_EXTERNAL_AUTHORIZATION],
        Symptom::Failing(Blocked) => vec![MESH_SCOPE, MESH_PASSTHROUGH],
        Symptom::Failing(NoRoute) => ROUTES.to_vec(),
        _ => Vec::new(),
    }
}

/// Whether a change of this kind of resource can have the symptom. Some policies fail calls only in their own way.
fn can_cause(kind: &str, symptom: Symptom) -> bool {
    let causes: [(Kind, &[FailureCause]); 5] = [
        (MESH_TRAFFIC_PERMISSION, &[Denied, Blocked, Tls]),
        (MESH_TIMEOUT, &[Timeout, NoConnection, NoResponse, ConnectionReset]),
        (MESH_CIRCUIT_BREAKER, &[CircuitBreaker, NoInstance]),
        (MESH_RATE_LIMIT, &[RateLimit]),
        (MESH_FAULT_INJECTION, &[InjectedFault, Timeout, NoResponse]),
    ];
    let Symptom::Failing(cause) = symptom else { return true };
    causes.iter().all(|(policy, causes)| policy.name != kind || causes.contains(&cause))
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
        Symptom::Failing(NoResponse) | Symptom::Waiting | Symptom::Slow => injects("delay"),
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
        Symptom::Failing(_) | Symptom::Unreachable | Symptom::Unanswered | Symptom::ClientErrors => false,
    }
}

fn describe_limit(EffectiveValue { field, value, policy, .. }: &EffectiveValue) -> Option<ProblemDetail> {
    let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    policy.as_ref().map(|policy| {
        ProblemDetail::new("Policy", format!("{} {} sets {field} to {value:.100}", policy.kind, policy.name))
    })
}

fn describe_sample(
    FailureSample { address, method, path, status, detail, .. }: &FailureSample,
    with_address: bool,
) -> Option<String> {
    let parts = [
        with_address.then(|| format!("to {address}")),
        (!method.is_empty()).then(|| format!("{method} {path}")),
        (*status > 0).then(|| format!("status {status}")),
        (!detail.is_empty()).then(|| detail.clone()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// The first few of some names; `None` without any.
fn join(names: impl Iterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(BTreeSet::from_iter(names));
    let (first, more) = names.split_at(names.len().min(LISTED_MAX));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    (!first.is_empty()).then(|| first.join(", ") + &more)
}
