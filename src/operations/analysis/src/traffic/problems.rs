//! Turns the symptoms of series into problems: one for each port and cause.
//!
//! What callers see comes first, and the symptoms of endpoints say where it happens. A symptom that only endpoints have is a
//! problem of its own: one of a hundred instances fails, or the callers have no proxy.

use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::{CheckCode, CheckSeverity, codes};
use api_types::{EndpointRole, ProblemDetail};
use call_stats::FailureCause::{
    ConnectionReset, Denied, NoConnection, NoInstance, NoResponse, NoRoute, ProxyError, RateLimit, Timeout, Tls,
    WrongProtocol,
};
use call_stats::{CURRENT_S, CallTally, Episode, PASSTHROUGH, ReportedPort, SeriesSubject, Symptom};
use model::registry::MESH_EXTERNAL_SERVICE;

use super::directory::CalledEndpoint;
use super::facts::{PortFacts, TrafficFacts, ZoneSeries};
use super::{chains, wording};

/// Calls have worked before if this share of them succeeded.
const WORKED_SHARE: f64 = 0.1;
/// With fewer earlier responses, a port may be one for streams.
const ANSWERED_MIN: f64 = 20.0;
/// For this long, failures at instances that have stopped are part of a deployment.
const DEPARTURE_S: u32 = 20;
/// The failures of an instance are hidden if callers have retried this share of them.
const RETRIED_SHARE: f64 = 0.8;

/// A backend must deny all requests of a gateway for this long. A shorter burst may come from a scanner.
const CUT_OFF_S: u32 = 10;

/// Calls to a port that fail, hang or are slow.
#[derive(Clone, Debug)]
pub struct CallProblem<'a> {
    pub code: CheckCode,
    pub port: &'a ReportedPort,
    /// The sum of the episodes of `series`.
    pub(super) episode: Episode,
    /// The series that have the symptom: of callers, or else of endpoints.
    pub(super) series: Vec<&'a ZoneSeries>,
    /// The endpoints that get calls, and whether they have the symptom.
    pub(super) endpoints: BTreeMap<CalledEndpoint, bool>,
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
    pub fn affects(&self, zone: &str, caller: &str) -> bool {
        self.series.iter().any(|it| it.subject.workload().is_none_or(|own| own.name == caller && *it.zone == *zone))
    }
}

type Symptoms<'a> = Vec<(&'a ZoneSeries, Episode)>;

pub(super) fn is_denial(symptom: Symptom) -> bool {
    matches!(symptom, Symptom::Failing(cause) if cause.is_denial())
}

/// Whether a problem with the first symptom makes one with the second needless.
fn covers(reported: Symptom, other: Symptom) -> bool {
    is_denial(reported) == is_denial(other) && (matches!(reported, Symptom::Failing(_)) || reported <= other)
}

fn has_worked(episode: &Episode) -> bool {
    episode.before.calls() * (1.0 - WORKED_SHARE) > episode.before.failed(|_| true)
}

impl TrafficFacts<'_> {
    /// The problems of all ports: errors first, and of those the causes of others.
    pub fn find_problems(&self) -> Vec<CallProblem<'_>> {
        let symptoms = self.ports.iter().map(|(port, facts)| (&**port, self.find_symptoms(facts)));
        let search = Search { facts: self, symptoms: symptoms.collect() };
        let mut problems: Vec<_> = search.symptoms.keys().flat_map(|port| search.find_at_callers(port)).collect();
        let mut reported = BTreeMap::<_, Vec<_>>::new();
        for problem in &problems {
            for (port, _) in self.list_serving(problem.port) {
                reported.entry(port).or_default().push(problem.episode.symptom);
            }
        }
        for port in search.symptoms.keys() {
            problems.extend(search.find_at_endpoints(port, &reported.remove(port).unwrap_or_default()));
        }
        let mut problems = chains::order(self.directory, problems);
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
    fn find_symptoms<'a>(&self, facts: &'a PortFacts) -> Symptoms<'a> {
        let series: Vec<_> = facts.series.iter().map(|it| (&it.subject, &it.timeline)).collect();
        let mut found = self.thresholds.find_symptoms(&series, self.clock.now);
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

struct Search<'a> {
    facts: &'a TrafficFacts<'a>,
    symptoms: BTreeMap<&'a ReportedPort, Symptoms<'a>>,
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
            let found = self.group(port, found.map(|found| (self.judge_caller(port, found), found)));
            problems.extend(found);
        }
        problems
    }

    /// Anybody can cause these refusals, so they are only a warning.
    fn find_at_gateway(&self, port: &'a ReportedPort) -> Vec<CallProblem<'a>> {
        let found = self.symptoms[port].iter().filter(|(series, episode)| {
            series.subject == SeriesSubject::Received
                && matches!(episode.symptom, Symptom::Failing(NoRoute | Denied | RateLimit))
                && has_worked(episode)
                && 2.0 * episode.recent.failed(|_| true) > episode.recent.calls()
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
        self.group(port, found.iter().map(|found| (judge_symptom(&found.1), found)))
    }

    /// Whether the caller is a gateway, and the server has denied all its latest requests.
    fn is_cut_off_gateway(&self, ZoneSeries { subject, timeline, .. }: &ZoneSeries) -> bool {
        let SeriesSubject::Caller(workload, _) = subject else { return false };
        let busy = timeline.0.iter().rev().filter(|it| it.tally.calls() > 0.0);
        let denied = Vec::from_iter(busy.take_while(|it| it.tally.failed(|cause| cause == Denied) >= it.tally.calls()));
        workload.services.iter().any(|service| self.facts.directory.is_gateway(service))
            && matches!(denied[..], [newest, .., oldest] if newest.start.saturating_sub(oldest.start) >= CUT_OFF_S)
    }

    /// Whether only the last calls of stopped instances have failed, such as their streams, and other instances work.
    fn is_departure(&self, CallProblem { port, episode, endpoints, .. }: &CallProblem<'_>) -> bool {
        let (bad, good): (Vec<_>, Vec<_>) = endpoints.iter().partition(|(_, has_symptom)| **has_symptom);
        self.facts.clock.now.saturating_sub(episode.since) < DEPARTURE_S
            && !(bad.is_empty() || good.is_empty() || bad.iter().any(|(endpoint, _)| self.is_in_use(port, endpoint)))
    }

    fn judge_caller(&self, port: &ReportedPort, (series, episode): &(&ZoneSeries, Episode)) -> CheckCode {
        let (is_outside, recent) = (port.service == PASSTHROUGH, &episode.recent);
        // Only a whole workload has a past. Outside the mesh, its calls that worked may have gone to other addresses.
        let has_broken = matches!(series.subject, SeriesSubject::Caller(..))
            && has_worked(episode)
            && (!is_outside || 2.0 * recent.failed(|_| true) > recent.calls());
        let is_unready = |series: &ZoneSeries| {
            self.identify(port, series).and_then(|it| self.facts.directory.is_ready(&it)) == Some(false)
        };
        match episode.symptom {
            Symptom::Failing(Denied) if self.is_cut_off_gateway(series) => codes::GATEWAY_DENIED,
            Symptom::Failing(cause) if cause.is_denial() && !has_broken => codes::CALLS_DENIED,
            Symptom::Failing(_) if is_outside && !has_broken => codes::PASSTHROUGH_FAILING,
            Symptom::Failing(NoInstance) if self.facts.ports[port].series.iter().any(is_unready) => {
                codes::HEALTH_CHECK_FAILED
            }
            _ => judge_symptom(episode),
        }
    }

    fn find_at_endpoints(&self, port: &'a ReportedPort, reported: &[Symptom]) -> Vec<CallProblem<'a>> {
        let mut worst = BTreeMap::new();
        for found @ (series, episode) in &self.symptoms[port] {
            let Some(endpoint) = self.identify(port, series).filter(|it| self.is_in_use(port, it)) else { continue };
            if !reported.iter().any(|symptom| covers(*symptom, episode.symptom)) {
                let code = self.judge_endpoint(port, series, episode);
                let known = worst.entry((endpoint, is_denial(episode.symptom))).or_insert((code, found));
                if (code.severity, episode.symptom) < (known.0.severity, known.1.1.symptom) {
                    *known = (code, found);
                }
            }
        }
        self.group(port, worst.into_values())
    }

    /// The last calls of an instance that has stopped are no problem any more.
    fn is_in_use(&self, port: &ReportedPort, endpoint: &CalledEndpoint) -> bool {
        match endpoint.role {
            EndpointRole::Instance | EndpointRole::ZoneEgress => self.facts.directory.is_ready(endpoint) == Some(true),
            EndpointRole::ZoneIngress => true,
            EndpointRole::Address => self.facts.directory.describe(&port.service).kind == MESH_EXTERNAL_SERVICE.name,
        }
    }

    fn judge_endpoint(&self, port: &ReportedPort, series: &ZoneSeries, episode: &Episode) -> CheckCode {
        let is_own_report = matches!(series.subject, SeriesSubject::Instance(_));
        let is_retried =
            || self.count_retries(port) >= RETRIED_SHARE * episode.recent.failed(|cause| !cause.is_denial());
        match episode.symptom {
            Symptom::Failing(cause) if cause.is_denial() => codes::CALLS_DENIED,
            // Anybody who can reach the port can cause these.
            Symptom::Failing(Tls | WrongProtocol | ProxyError) if is_own_report => codes::CLIENTS_REFUSED,
            Symptom::Failing(_) if is_own_report && is_retried() => codes::RETRIES_HIDE_FAILURES,
            _ => judge_symptom(episode),
        }
    }

    fn count_retries(&self, port: &ReportedPort) -> f64 {
        let related = self.facts.directory.with_parents(&port.service);
        let series = related.flat_map(|service| self.facts.ports_of(service)).flat_map(|(_, facts)| &facts.series);
        series.filter(|it| it.subject == SeriesSubject::Sent).map(|it| self.sum_current(it).retries as f64).sum()
    }

    fn sum_current(&self, series: &ZoneSeries) -> CallTally {
        series.timeline.sum_since(self.facts.clock.start_of(CURRENT_S))
    }

    fn identify(&self, port: &ReportedPort, series: &ZoneSeries) -> Option<CalledEndpoint> {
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
            let add = |known: &mut CallProblem<'a>| {
                known.episode.since = known.episode.since.min(episode.since);
                known.episode.recent.add(&episode.recent);
                known.series.push(series);
            };
            problems.entry((code.name, episode.symptom)).and_modify(add).or_insert_with(|| CallProblem {
                code,
                port,
                episode: episode.clone(),
                series: vec![series],
                endpoints: self.locate(port, episode.symptom),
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

    /// Endpoints with too few calls to tell are left out.
    fn locate(&self, port: &ReportedPort, symptom: Symptom) -> BTreeMap<CalledEndpoint, bool> {
        let is_alike = |other| match symptom {
            // An instance does not see the timeout of its caller, only that the caller leaves.
            Symptom::Failing(Timeout | NoResponse) => {
                matches!(other, Symptom::Failing(Timeout | NoResponse) | Symptom::Waiting)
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

fn judge_symptom(Episode { symptom, recent, before, .. }: &Episode) -> CheckCode {
    match symptom {
        Symptom::Failing(cause) => wording::to_code(*cause),
        // A stream may get its first response only with its first message. It is an outage if responses came before.
        Symptom::Waiting if before.responses() >= ANSWERED_MIN && recent.waiting as f64 > recent.responses() => {
            codes::NO_RESPONSE
        }
        Symptom::Waiting => codes::CALLS_WAITING,
        Symptom::Unreachable => codes::RETRIES_HIDE_FAILURES,
        Symptom::Slow => codes::CALLS_SLOW,
        Symptom::Unanswered => codes::CONNECTIONS_UNANSWERED,
        Symptom::ClientErrors => codes::CLIENT_ERRORS,
    }
}
