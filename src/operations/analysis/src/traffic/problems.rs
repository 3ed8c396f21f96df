//! Turns the symptoms of series into problems: one for each port and cause.
//!
//! What callers see comes first, and the symptoms of endpoints say where it happens. A symptom that only endpoints have is a
//! problem of its own: one of a hundred instances fails, or the callers have no proxy. The same holds for routes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::checks::{CheckCode, CheckSeverity, codes};
use api_types::{EndpointRole, ProblemDetail, RecentChange};
use call_stats::FailureCause::{
    ConnectionReset, Denied, NoConnection, NoInstance, NoResponse, NoRoute, ProxyError, RateLimit, Timeout,
};
use call_stats::{CURRENT_S, Episode, ReportedPort, SeriesSubject, Symptom, Timeline};
use model::registry::MESH_EXTERNAL_SERVICE;

use super::chains;
use super::directory::CalledEndpoint;
use super::facts::{PortFacts, TrafficFacts, ZoneSeries};
use super::severity::has_worked;

/// A problem keeps the baselines of so many of its series, which bounds the size of its stored finding.
const BASELINES_MAX: usize = 6;
/// For this long, failures at instances that have stopped are part of a deployment.
const DEPARTURE_S: u32 = 20;

/// A gateway that refuses this share of its requests for their form is reported.
const REFUSED_SHARE: f64 = 0.1;

/// Calls to a port that fail, hang or are slow.
#[derive(Clone, Debug)]
pub struct CallProblem<'a> {
    pub code: CheckCode,
    pub port: &'a ReportedPort,
    /// The revision and the resource of a write whose rollback has repaired the calls in a trial, and done no harm.
    pub safe_rollback: Option<(u64, model::Key)>,
    /// The sum of the episodes of `series`.
    pub(super) episode: Episode,
    /// The series that have the symptom: of callers, or else of endpoints, or else of routes.
    pub(super) series: Vec<&'a ZoneSeries>,
    /// The endpoints that get calls, and whether they have the symptom.
    pub(super) endpoints: BTreeMap<CalledEndpoint, bool>,
    /// The same for routes.
    pub(super) routes: BTreeMap<Arc<str>, bool>,
    pub(super) baselines: Vec<(SeriesSubject, Timeline)>,
    /// The service whose failure causes this one.
    pub(super) root: Option<&'a str>,
    /// Whether it makes other services fail.
    pub(super) has_effects: bool,
    /// What the configuration says about it.
    pub(super) policies: Vec<ProblemDetail>,
    /// The kinds of the policies behind it.
    pub(super) policy_kinds: BTreeSet<String>,
    /// How many of its callers a `deny` names.
    pub(super) intended_denials: usize,
    /// How many of its denied callers are allowed by now.
    pub(super) lifted_denials: usize,
}

impl CallProblem<'_> {
    /// Whether it can affect the calls of this workload.
    pub(super) fn affects(&self, zone: &str, caller: &str) -> bool {
        self.series.iter().any(|it| it.subject.workload().is_none_or(|own| own.name == caller && *it.zone == *zone))
    }
}

pub(super) type Symptoms<'a> = Vec<(&'a ZoneSeries, Episode)>;

pub(super) fn is_denial(symptom: Symptom) -> bool {
    matches!(symptom, Symptom::Failing(cause) if cause.is_denial())
}

/// Whether a problem with the first symptom makes one with the second needless.
fn covers(reported: Symptom, other: Symptom) -> bool {
    is_denial(reported) == is_denial(other) && (matches!(reported, Symptom::Failing(_)) || reported <= other)
}

impl TrafficFacts<'_> {
    /// The problems of all ports: errors first, and of those the causes of others. `changes` are the writes in the mesh.
    pub fn find_problems(&self, changes: &[RecentChange]) -> Vec<CallProblem<'_>> {
        let symptoms = self.ports.iter().map(|(port, facts)| (&**port, self.find_symptoms(port, facts, changes)));
        let search = Search { facts: self, symptoms: symptoms.collect() };
        let mut problems: Vec<_> = search.symptoms.keys().flat_map(|port| search.find_at_callers(port)).collect();
        let mut reported = BTreeMap::<_, Vec<_>>::new();
        for problem in &problems {
            for (port, _) in self.list_serving(problem.port) {
                reported.entry(port).or_default().push((problem.code, problem.episode.symptom));
            }
        }
        for port in search.symptoms.keys() {
            let mut reported = reported.remove(port).unwrap_or_default();
            let at_endpoints = search.find_at_endpoints(port, &reported);
            reported.extend(at_endpoints.iter().map(|problem| (problem.code, problem.episode.symptom)));
            problems.extend(at_endpoints.into_iter().chain(search.find_at_routes(port, &reported)));
        }
        let mut problems = chains::order(self, problems);
        problems.retain(|problem| problem.has_effects || !search.is_departure(problem));
        let of_gateways = search.symptoms.keys().filter(|port| self.directory.is_gateway(&port.service));
        let of_gateways = Vec::from_iter(of_gateways.flat_map(|port| {
            search.find_at_authorizer(port, &problems).into_iter().chain(search.find_at_gateway(port))
        }));
        problems.extend(of_gateways);
        problems.sort_by_key(|problem| problem.code.severity);
        problems
    }

    /// Turns the errors of the services with these names into warnings. A name may belong to another mesh.
    pub fn tolerate(&self, names: &[String], problems: &mut [CallProblem<'_>]) {
        let services: BTreeSet<_> =
            names.iter().flat_map(|name| self.directory.find_services(name)).flatten().collect();
        let errors = problems.iter_mut().filter(|problem| problem.code.severity == CheckSeverity::Error);
        errors.filter(|it| services.contains(&it.port.service)).for_each(|it| it.code = codes::FAILURES_TOLERATED);
    }

    /// For each series its denials, and the worst of its other symptoms.
    fn find_symptoms<'a>(&self, port: &ReportedPort, facts: &'a PortFacts, changes: &[RecentChange]) -> Symptoms<'a> {
        let timelines = Vec::from_iter(facts.series.iter().map(ZoneSeries::with_baseline));
        let series =
            Vec::from_iter(facts.series.iter().zip(&timelines).map(|(it, timeline)| (&it.subject, &**timeline)));
        let mut found = self.thresholds.find_symptoms(&series, self.clock.now);
        let callers = facts.series.iter().enumerate().filter(|(_, it)| matches!(it.subject, SeriesSubject::Caller(..)));
        for (index, series) in callers {
            let changes = self.list_stopping_changes(port, series, changes);
            found.extend(series.timeline.find_stop(&changes, self.clock.now).map(|episode| (index, episode)));
        }
        found.sort_by_key(|(index, episode)| (*index, is_denial(episode.symptom), episode.symptom));
        found.dedup_by(|(index, lesser), (same, worst)| {
            let is_silence = matches!(
                worst.symptom,
                Symptom::Waiting | Symptom::Failing(NoConnection | NoResponse | Timeout | ConnectionReset)
            );
            // Behind a firewall, calls on open connections hang first. Only new connections show why.
            if index == same && is_silence && matches!(lesser.symptom, Symptom::Waiting | Symptom::Unreachable) {
                worst.since = worst.since.min(lesser.since);
                if lesser.symptom == Symptom::Unreachable {
                    worst.symptom = Symptom::Failing(NoConnection);
                }
            }
            index == same && !is_denial(lesser.symptom)
        });
        found.into_iter().map(|(index, episode)| (&facts.series[index], episode)).collect()
    }
}

/// The symptoms of all ports.
pub(super) struct Search<'a> {
    pub(super) facts: &'a TrafficFacts<'a>,
    pub(super) symptoms: BTreeMap<&'a ReportedPort, Symptoms<'a>>,
}

impl<'a> Search<'a> {
    /// Single proxies and the total count only if no workload shows the same.
    fn find_at_callers(&self, port: &'a ReportedPort) -> Vec<CallProblem<'a>> {
        let levels: [fn(&SeriesSubject) -> bool; 3] = [
            |it| matches!(it, SeriesSubject::Caller(..)),
            |it| matches!(it, SeriesSubject::FailingCaller(..)),
            |it| matches!(it, SeriesSubject::Sent),
        ];
        let mut problems = Vec::<CallProblem<'a>>::new();
        for is_of_level in levels {
            let found = self.symptoms[port].iter().filter(|(series, episode)| {
                let is_new = !problems.iter().any(|known| covers(known.episode.symptom, episode.symptom));
                is_of_level(&series.subject) && episode.symptom != Symptom::Unreachable && is_new
            });
            let found = self.group(port, found.map(|found| (self.judge_caller(port, found.0, &found.1), found)));
            problems.extend(found);
        }
        problems
    }

    /// Anybody can cause these refusals, so they are only a warning.
    fn find_at_gateway(&self, port: &'a ReportedPort) -> Vec<CallProblem<'a>> {
        let found = self.symptoms[port].iter().filter(|(series, episode)| {
            let is_majority = has_worked(episode) && 2.0 * episode.recent.failed(|_| true) > episode.recent.calls();
            series.subject == SeriesSubject::Received
                && match episode.symptom {
                    Symptom::Failing(NoRoute | Denied | RateLimit) => is_majority,
                    // These are malformed or too large, which is rarer for a scanner than for an application that does not work.
                    Symptom::Failing(ProxyError) => {
                        episode.recent.failed(|cause| cause == ProxyError) > REFUSED_SHARE * episode.recent.calls()
                    }
                    _ => false,
                }
        });
        self.group(port, found.map(|found| (codes::GATEWAY_REFUSES_REQUESTS, found)))
    }

    /// The port of a gateway also counts the failures of its backends' authorization services, which are `known`.
    fn find_at_authorizer(&self, port: &'a ReportedPort, known: &[CallProblem<'_>]) -> Vec<CallProblem<'a>> {
        let TrafficFacts { ports, thresholds, clock, .. } = self.facts;
        let found = Vec::from_iter(ports[port].series.iter().filter_map(|series| {
            let episode = thresholds.find_failing_authorizer(&series.subject, &series.timeline, clock.now)?;
            let alike = known.iter().filter(|it| it.episode.symptom == episode.symptom).flat_map(|it| &it.series);
            let is_known = alike.filter_map(|it| it.subject.workload()).any(|it| it.services.contains(&port.service));
            (!is_known).then_some((series, episode))
        }));
        self.group(port, found.iter().map(|found| (self.judge_symptom(port, found.0, &found.1), found)))
    }

    /// Whether only the last calls of stopped instances have failed, such as their streams, and other instances work.
    fn is_departure(&self, CallProblem { port, episode, endpoints, .. }: &CallProblem<'_>) -> bool {
        let (bad, good): (Vec<_>, Vec<_>) = endpoints.iter().partition(|(_, has_symptom)| **has_symptom);
        self.facts.clock.now.saturating_sub(episode.since) < DEPARTURE_S
            && !(bad.is_empty() || good.is_empty() || bad.iter().any(|(endpoint, _)| self.is_in_use(port, endpoint)))
    }

    fn find_at_endpoints(&self, port: &'a ReportedPort, reported: &[(CheckCode, Symptom)]) -> Vec<CallProblem<'a>> {
        let mut worst = BTreeMap::new();
        for found @ (series, episode) in &self.symptoms[port] {
            let Some(endpoint) = self.identify(port, series).filter(|it| self.is_in_use(port, it)) else { continue };
            if !reported.iter().any(|(_, symptom)| covers(*symptom, episode.symptom)) {
                let code = self.judge_endpoint(port, series, episode);
                let known = worst.entry((endpoint, is_denial(episode.symptom))).or_insert((code, found));
                if (code.severity, episode.symptom) < (known.0.severity, known.1.1.symptom) {
                    *known = (code, found);
                }
            }
        }
        self.group(port, worst.into_values())
    }

    /// A route that fails may be too small a part of its port to show there. The backends of a gateway report its routes too.
    fn find_at_routes(&self, port: &'a ReportedPort, reported: &[(CheckCode, Symptom)]) -> Vec<CallProblem<'a>> {
        let is_reported = |symptom| {
            let mut covering = reported.iter().filter(|(_, known)| covers(*known, symptom));
            covering.any(|(code, known)| code.severity == CheckSeverity::Error || *known == symptom)
        };
        let is_gateway = self.facts.directory.is_gateway(&port.service);
        let found = self.symptoms[port].iter().filter(|(series, episode)| {
            series.subject.route().is_some() && !is_gateway && !is_reported(episode.symptom)
        });
        self.group(port, found.filter_map(|found| Some((self.judge_route(port, found.0, &found.1)?, found))))
    }

    /// The last calls of an instance that has stopped are no problem any more.
    fn is_in_use(&self, port: &ReportedPort, endpoint: &CalledEndpoint) -> bool {
        match endpoint.role {
            EndpointRole::Instance | EndpointRole::ZoneEgress => self.facts.directory.is_ready(endpoint) == Some(true),
            EndpointRole::ZoneIngress => true,
            EndpointRole::Address => self.facts.directory.describe(&port.service).kind == MESH_EXTERNAL_SERVICE.name,
        }
    }

    pub(super) fn identify(&self, port: &ReportedPort, series: &ZoneSeries) -> Option<CalledEndpoint> {
        self.facts.directory.identify(&port.service, &series.zone, &series.subject)
    }

    /// One problem for each code and symptom.
    fn group<'b>(
        &self,
        port: &'a ReportedPort,
        found: impl Iterator<Item = (CheckCode, &'b (&'a ZoneSeries, Episode))>,
    ) -> Vec<CallProblem<'a>>
    where
        'a: 'b,
    {
        let mut problems = BTreeMap::new();
        for (code, (series, episode)) in found {
            let baseline = || (series.subject.clone(), episode.to_baseline());
            let add = |known: &mut CallProblem<'a>| {
                known.episode.since = known.episode.since.min(episode.since);
                known.episode.recent.add(&episode.recent);
                known.series.push(series);
                if known.baselines.len() < BASELINES_MAX {
                    known.baselines.push(baseline());
                }
            };
            problems.entry((code.name, episode.symptom)).and_modify(add).or_insert_with(|| CallProblem {
                code,
                port,
                safe_rollback: None,
                episode: episode.clone(),
                series: vec![series],
                endpoints: self.locate(port, episode.symptom),
                routes: self.list_routes(port, episode.symptom),
                baselines: vec![baseline()],
                root: None,
                has_effects: false,
                policies: Vec::new(),
                policy_kinds: BTreeSet::new(),
                intended_denials: 0,
                lifted_denials: 0,
            });
        }
        problems.into_values().collect()
    }

    /// The routes that get requests, and whether they have the symptom.
    fn list_routes(&self, port: &ReportedPort, symptom: Symptom) -> BTreeMap<Arc<str>, bool> {
        let mut routes = BTreeMap::new();
        for (port, facts) in self.facts.list_serving(port) {
            for series in &facts.series {
                let Some(route) = series.subject.route() else { continue };
                let has_symptom =
                    self.symptoms[port].iter().any(|(own, it)| std::ptr::eq(*own, series) && it.symptom == symptom);
                if has_symptom || self.facts.sum_current(series).calls() > 0.0 {
                    *routes.entry(Arc::clone(route)).or_default() |= has_symptom;
                }
            }
        }
        routes
    }

    /// Endpoints with too few calls to tell are left out.
    fn locate(&self, port: &ReportedPort, symptom: Symptom) -> BTreeMap<CalledEndpoint, bool> {
        let is_alike = |other| match symptom {
            // An instance does not see the timeout of its caller, only that the caller leaves.
            Symptom::Failing(Timeout | NoResponse) => {
                matches!(other, Symptom::Failing(Timeout | NoResponse) | Symptom::Waiting | Symptom::Cancelled)
            }
            Symptom::Failing(NoConnection) => other == symptom || other == Symptom::Unreachable,
            _ => other == symptom,
        };
        let mut endpoints = BTreeMap::new();
        for (port, facts) in self.facts.list_serving(port) {
            for series in &facts.series {
                let Some(endpoint) = self.identify(port, series) else { continue };
                let has_symptom = if symptom == Symptom::Failing(NoInstance) {
                    self.facts.directory.is_ready(&endpoint) == Some(false)
                } else {
                    self.symptoms[port].iter().any(|(own, it)| std::ptr::eq(*own, series) && is_alike(it.symptom))
                };
                let can_work = symptom != Symptom::Failing(NoInstance);
                let newest = series.timeline.since(self.facts.clock.start_of(CURRENT_S)).last().map(|it| &it.tally);
                if has_symptom
                    || can_work && newest.is_some_and(|it| it.calls() + it.streaming as f64 > 2.0 * it.failed(|_| true))
                {
                    *endpoints.entry(endpoint).or_default() |= has_symptom;
                }
            }
        }
        endpoints
    }
}
