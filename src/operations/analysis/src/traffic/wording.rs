//! Says what a problem is: which calls, where, by which policy, and after which change.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::checks::codes;
use api_types::{EndpointRole, ProblemDetail, ProblemScope, RecentChange, TrafficProblem, TrafficService};
use call_stats::FailureCause::{AuthorizationSkipped, Blocked, ClientError, Denied, NoConnection, Tls};
use call_stats::{
    FailureSample, PASSTHROUGH, PENDING_INTERVAL_S, REPORT_INTERVAL_MAX_S, SeriesSubject, StatusClass, Symptom,
    UnixSeconds,
};
use model::Kri;
use model::registry::MESH_MULTI_ZONE_SERVICE;

use super::changes::CitedChange;
use super::directory::{CalledEndpoint, MeshDirectory};
use super::facts::TrafficFacts;
use super::problems::{CallProblem, is_denial};
use super::severity::to_code;

/// A list in a message has at most this many items.
pub(super) const LISTED_MAX: usize = 3;

impl TrafficFacts<'_> {
    /// The newest failed call with the cause of the problem, if possible of one of its callers.
    pub(super) fn find_sample(&self, problem: &CallProblem<'_>) -> Option<&FailureSample> {
        let all = self.list_serving(problem.port).into_iter().flat_map(|(_, facts)| &facts.failures);
        let cause = match problem.episode.symptom {
            Symptom::Failing(cause) => cause,
            Symptom::ClientErrors => ClientError,
            _ => return None,
        };
        let alike = all.filter(|(_, it)| it.sample.cause() == cause && it.time >= problem.episode.since);
        let (_, failure) = alike
            .max_by_key(|(zone, it)| (it.caller.as_ref().map(|by| problem.affects(zone, by)) == Some(true), it.time))?;
        Some(&failure.sample)
    }

    /// `changes` are the writes in the mesh.
    pub fn describe_problem(&self, problem: &CallProblem<'_>, changes: &[RecentChange]) -> TrafficProblem {
        let service = self.directory.describe(&problem.port.service);
        let root_cause = problem.root.map(|root| self.directory.describe(root));
        let hosts = self.directory.list_external_hosts(&service.kri);
        // The message of a problem that only routes have names them.
        let shows_routes = problem.routes.values().any(|has_symptom| !has_symptom)
            && problem.series.iter().all(|it| it.subject.route().is_none());
        let facts = [
            ("Cause", root_cause.as_ref().map(|root| format!("it depends on {}", root.display_name))),
            ("Caller", self.describe_isolated_callers(problem)),
            ("Where", self.describe_place(problem)),
            ("Host", join(hosts.into_iter()).filter(|_| problem.code == codes::NAME_NOT_RESOLVED)),
            ("Routes", join(list_failing_routes(problem).map(ToString::to_string)).filter(|_| shows_routes)),
            ("Example", self.find_sample(problem).and_then(|it| describe_sample(it, service.kri == PASSTHROUGH))),
        ];
        let mut details =
            Vec::from_iter(facts.into_iter().filter_map(|(label, text)| Some(ProblemDetail::new(label, text?))));
        details.extend(problem.policies.iter().cloned());
        let mut scope = describe_scope(self.directory, problem, self.clock.now);
        if root_cause.is_none() {
            let cited = self.cite_changes(problem, changes);
            scope.cause = cited.first().filter(|it| it.is_decisive).map(|it| it.change.resource.clone());
            details.extend(cited.iter().map(describe_change));
            let undone = cited.first().filter(|_| problem.safe_rollback.is_some()).map(|it| &it.change);
            details.extend(suggest_command(&problem.port.mesh, &service, undone));
        }
        TrafficProblem {
            code: problem.code.name.to_owned(),
            severity: problem.code.severity,
            message: self.describe_calls(problem, &service.display_name),
            remedy: problem.code.remedy.to_owned(),
            service,
            details,
            since: self.clock.to_timestamp(problem.episode.since),
            root_cause,
            scope: Some(Arc::new(scope)),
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
        let to = match (port.service == PASSTHROUGH, &*port.section) {
            (true, "") => "addresses that are no service".to_owned(),
            (true, host) => host.to_owned(),
            (false, section) => format!("{service}:{section}"),
        };
        let routes = series.iter().filter_map(|it| Some(it.subject.route()?.to_string()));
        let on = join(routes).map(|routes| format!(" for {routes}")).unwrap_or_default();
        let calls = format!("calls{from} to {to}{at}{on}");
        let recent = &episode.recent;
        match episode.symptom {
            Symptom::Failing(cause) => {
                let failed = recent.failed(|other| other.is_denial() == cause.is_denial());
                let why = match cause {
                    Denied => "the server denies them",
                    Blocked => "the MeshScope or MeshPassthrough of the caller does not allow the destination",
                    _ if [codes::HEALTH_CHECK_FAILED, codes::NAME_NOT_RESOLVED].contains(code) => code.meaning,
                    _ => to_code(cause).meaning,
                };
                if failed == 0.0 {
                    return format!("{calls} hang: {why}");
                }
                let all = recent.calls().max(failed);
                let verb = if cause == AuthorizationSkipped { "are not checked" } else { "fail" };
                format!("{:.0}% of the {calls} {verb} ({failed} of the last {all}): {why}", 100.0 * failed / all)
            }
            Symptom::Waiting => format!("{calls} have been waiting for a response for over {PENDING_INTERVAL_S}s"),
            Symptom::Cancelled => format!("most {calls} are now cancelled by their clients before the response"),
            Symptom::Stalled => format!("{calls} have had no byte from the server for over {PENDING_INTERVAL_S}s"),
            Symptom::Stopped => {
                let per_minute = 60.0 * episode.before.activity() / f64::from(episode.before_s.max(1));
                format!("{calls} have stopped after a change; there were {per_minute:.0} a minute")
            }
            Symptom::Unreachable => format!("{calls} are retried: {}", codes::CANNOT_CONNECT.meaning),
            Symptom::Unanswered => format!("most {calls} now end without a byte from the server"),
            Symptom::ClientErrors => {
                let percent = 100.0 * episode.count(recent).share();
                let status = recent.main_status(StatusClass::ClientError);
                let status = status.map_or_else(|| "a client error".to_owned(), |it| format!("the status {it}"));
                format!("{percent:.0}% of the {calls} now get {status} from the application")
            }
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

    /// Names the proxies that cannot reach a service which still gets other calls, unless they are all proxies of their workloads.
    fn describe_isolated_callers(&self, CallProblem { port, episode, series, .. }: &CallProblem<'_>) -> Option<String> {
        if !matches!(episode.symptom, Symptom::Failing(NoConnection | Tls)) {
            return None;
        }
        // The first report after the start can still have calls from before it.
        let start = episode.since + REPORT_INTERVAL_MAX_S;
        let all = self.list_serving(port).into_iter().flat_map(|(_, facts)| &facts.series);
        let is_served = all.filter(|it| it.subject == SeriesSubject::Received).any(|it| {
            let received = it.timeline.sum_since(start);
            received.activity() > received.failed(|_| true)
        });
        let workloads = BTreeSet::from_iter(series.iter().filter_map(|it| Some((&*it.zone, it.subject.workload()?))));
        let failing = Vec::from_iter(self.ports[*port].series.iter().filter_map(|it| {
            let SeriesSubject::FailingCaller(workload, proxy) = &it.subject else { return None };
            workloads.contains(&(&*it.zone, &**workload)).then(|| self.directory.qualify(proxy, &it.zone))
        }));
        let count = failing.len();
        let total: usize = workloads.iter().map(|(zone, it)| self.directory.list_workload(zone, &it.name).len()).sum();
        let names = join(failing.into_iter()).filter(|_| is_served && count < total)?;
        Some(format!("only {names} ({count} of {total}); the service still gets other calls"))
    }

    /// A zone ingress or egress is named only if no server behind it has the symptom.
    fn describe_place(&self, CallProblem { port, endpoints, episode, .. }: &CallProblem<'_>) -> Option<String> {
        let is_server = |it: &CalledEndpoint| matches!(it.role, EndpointRole::Instance | EndpointRole::Address);
        let at_servers = endpoints.iter().any(|(endpoint, has_symptom)| *has_symptom && is_server(endpoint));
        let select = |wanted: bool| {
            let all =
                endpoints.iter().filter(|(it, has_symptom)| **has_symptom == wanted && is_server(it) == at_servers);
            Vec::from_iter(all.map(|(endpoint, _)| endpoint))
        };
        let bad = select(true);
        let good = select(false);
        let names =
            join(bad.iter().map(|endpoint| self.name_endpoint(endpoint))).filter(|_| !is_denial(episode.symptom))?;
        let zone = &bad.first()?.zone;
        let is_whole_zone =
            !zone.is_empty() && bad.iter().all(|it| it.zone == *zone) && good.iter().all(|it| it.zone != *zone);
        let is_multi_zone = Kri::parse(&port.service).is_some_and(|service| service.kind == MESH_MULTI_ZONE_SERVICE);
        Some(match good.len() {
            0 if is_whole_zone && is_multi_zone => format!("in zone {zone}, which gets all calls, at {names}"),
            0 if bad.len() > 1 => format!("everywhere, at {names}"),
            0 => format!("at {names}"),
            _ if is_whole_zone => format!("only in zone {zone}, at {names}"),
            others => format!("only at {names} ({} of {})", bad.len(), bad.len() + others),
        })
    }
}

fn list_failing_routes<'a>(problem: &'a CallProblem<'_>) -> impl Iterator<Item = &'a Arc<str>> {
    problem.routes.iter().filter(|(_, has_symptom)| **has_symptom).map(|(route, _)| route)
}

fn describe_change(CitedChange { change, lead_s, .. }: &CitedChange) -> ProblemDetail {
    let revision = change.revision.map(|revision| format!(" (revision {revision})")).unwrap_or_default();
    let when = if *lead_s > 1 { format!("{lead_s}s earlier") } else { "at that time".to_owned() };
    ProblemDetail::new("Change", format!("{} {when}{revision}", change.description))
}

/// The command that undoes a change, or else the one that shows the failed calls.
fn suggest_command(mesh: &str, service: &TrafficService, undone: Option<&RecentChange>) -> Option<ProblemDetail> {
    let undone =
        undone.and_then(|it| Some((it.resource.kind.to_lowercase(), &it.resource.name, it.revision?.to_string())));
    let mut words = match &undone {
        Some((kind, name, revision)) => vec!["kumactl", "rollback", kind, name, "--before", revision],
        None => vec!["kumactl", "top", "service", &service.display_name, "--errors"],
    };
    if mesh != "default" {
        words.extend(["--mesh", mesh]);
    }
    let is_safe = words.iter().all(|word| ProblemDetail::is_safe_argument(word));
    is_safe.then(|| ProblemDetail::new(ProblemDetail::COMMAND, words.join(" ")))
}

fn describe_scope(directory: &MeshDirectory, problem: &CallProblem<'_>, now: UnixSeconds) -> ProblemScope {
    let is_denial = is_denial(problem.episode.symptom);
    let callers = problem.series.iter().map(|series| match &series.subject {
        SeriesSubject::Caller(workload, _) | SeriesSubject::FailingCaller(workload, _) => {
            Some((Arc::clone(&series.zone), Arc::clone(workload)))
        }
        _ => None,
    });
    let endpoints = problem.endpoints.iter().filter(|(_, has_symptom)| **has_symptom && !is_denial);
    let endpoints = Vec::from_iter(endpoints.map(|(endpoint, _)| endpoint));
    let dataplanes = endpoints.iter().filter_map(|it| directory.find_dataplane(&it.zone, &it.name));
    let services = directory
        .with_members(&problem.port.service)
        .filter(|id| *id == problem.port.service || endpoints.iter().any(|it| it.zone == directory.describe(id).zone));
    let buckets = problem.series.iter().flat_map(|series| &series.timeline.0);
    let latest = buckets.filter(|it| problem.episode.count(&it.tally).bad > 0.0).map(|it| it.start).max();
    ProblemScope {
        duration_s: latest.unwrap_or(now).saturating_sub(problem.episode.since),
        port: problem.port.clone(),
        is_denial,
        root_cause: problem.root.map(str::to_owned),
        callers: callers.collect::<Option<_>>().unwrap_or_default(),
        endpoints: endpoints.iter().map(|endpoint| (endpoint.zone.clone(), endpoint.name.clone())).collect(),
        dataplanes: dataplanes.map(|dataplane| Arc::clone(&dataplane.key.name)).collect(),
        services: services.map(str::to_owned).collect(),
        routes: list_failing_routes(problem).cloned().collect(),
        cause: None,
        baselines: problem.baselines.clone(),
    }
}

fn describe_sample(
    FailureSample { address, method, path, status, detail, .. }: &FailureSample,
    with_address: bool,
) -> Option<String> {
    let parts = [
        (with_address && !address.is_empty()).then(|| format!("to {address}")),
        (!method.is_empty()).then(|| format!("{method} {path}")),
        (*status > 0).then(|| format!("status {status}")),
        (!detail.is_empty()).then(|| detail.clone()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// The first few of some names; `None` without any.
fn join(names: impl Iterator<Item = String>) -> Option<String> {
    let names = BTreeSet::from_iter(names);
    (!names.is_empty()).then(|| model::names::list_first(names, LISTED_MAX))
}
